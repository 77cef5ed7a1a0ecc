-- KEYS: a key that does not exist, so that no command changes anything.
-- Returns the name and the error of each command that fails.
local key, failures = KEYS[1], {}
for _, command in ipairs({
  {'GET', key},
  {'SET', key, '', 'XX'},
  {'DEL', key},
  {'PEXPIRE', key, '1'},
  {'XADD', key, 'NOMKSTREAM', '*', 'v', '1'},
  {'XRANGE', key, '(0-1', '+'},
  {'XREVRANGE', key, '+', '-'},
  {'TIME'},
  {'INFO', 'replication'},
}) do
  local reply = redis.pcall(unpack(command))
  if type(reply) == 'table' and reply.err then
    failures[#failures + 1] = command[1]
    failures[#failures + 1] = reply.err
  end
end
return failures

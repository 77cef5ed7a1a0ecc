-- KEYS: the log, then for struct keys the epoch key of the other caches, then values to delete.
-- ARGV: the TTL of the log in milliseconds, its length, the entries' version, then one or more keys to announce.
-- Returns 1 if it deleted that epoch key.

-- A write comes first, which lets the script go on when the memory is full.
local exists = redis.call('PEXPIRE', KEYS[1], ARGV[1]) == 1
local version, deleted, head, otherShape = ARGV[3], 0
if version ~= '1' then
  deleted = redis.call('DEL', KEYS[2])
  head, otherShape = lastEntry(version)
end
if #KEYS > 1 then
  redis.call('DEL', unpack(KEYS, 2))
end
-- Without a log, the next reader begins a new epoch, which invalidates everything.
if otherShape then
  beginEpoch(head)
elseif exists then
  for i = 4, #ARGV - 1 do
    redis.call('XADD', KEYS[1], '*', 'v', version, 'key', ARGV[i])
  end
  redis.call('XADD', KEYS[1], 'MAXLEN', '~', ARGV[2], '*', 'v', version, 'key', ARGV[#ARGV]) -- trims for all
end
return deleted

-- KEYS: the log, then values to delete.
-- ARGV: the TTL of the log in milliseconds, its length, then one or more keys to announce.

-- A write comes first, which lets the script go on when the memory is full.
local exists = redis.call('PEXPIRE', KEYS[1], ARGV[1]) == 1
if #KEYS > 1 then
  redis.call('DEL', unpack(KEYS, 2))
end
-- Without a log, the next reader begins a new epoch, which invalidates everything.
if exists then
  for i = 3, #ARGV - 1 do
    redis.call('XADD', KEYS[1], '*', 'v', '1', 'key', ARGV[i])
  end
  redis.call('XADD', KEYS[1], 'MAXLEN', '~', ARGV[2], '*', 'v', '1', 'key', ARGV[#ARGV]) -- trims for all
end
return 0

-- Takes, renews and frees the slots of a key.
--
-- The key is a sorted set of the ids of its slots. A score is the time at which the slot expires, in
-- milliseconds by the clock of this server, so the slots of a dead process end one by one, however busy
-- the key is.
--
-- A negative score marks a revoked id until that time. A command that would add the id may still be on
-- its way, on another connection, and must then do nothing.
--
--   KEYS[1]  the key
--   ARGV[1]  acquire, renew, release or revoke
--   ARGV[2]  the TTL of a slot in milliseconds
--   ARGV[3]  the number of slots of the key; only acquire reads it
--   then     the ids; acquire takes one
--   returns  for acquire, the number of slots that were in use before; otherwise 0
local call, key, action = redis.call, KEYS[1], ARGV[1]
if action == 'release' then
  for at = 4, #ARGV do
    call('ZREM', key, ARGV[at])
  end
  return 0
end

local time = call('TIME')
local now = time[1] * 1000 + math.floor(time[2] / 1000)
local present, expiry = string.format('%.0f', now), string.format('%.0f', now + ARGV[2])
call('ZREMRANGEBYSCORE', key, '-' .. present, present)

local used = 0
if action == 'acquire' then
  used = call('ZCOUNT', key, '0', '+inf')
  if used >= tonumber(ARGV[3]) then
    return used
  end
  call('ZADD', key, 'NX', expiry, ARGV[4])
else
  for at = 4, #ARGV do
    if action == 'revoke' then
      call('ZADD', key, '-' .. expiry, ARGV[at])
    elseif tonumber(call('ZSCORE', key, ARGV[at]) or 0) >= 0 then
      call('ZADD', key, expiry, ARGV[at]) -- also if the key is full: the work is running
    end
  end
end

-- Another server may have a longer TTL.
if call('PTTL', key) < tonumber(ARGV[2]) then
  call('PEXPIRE', key, ARGV[2])
end
return used

-- KEYS: the values of one or more loads, load after load.
-- ARGV: for each load the epoch, a token, and the duration of a lease in milliseconds.
-- The last argument is the number of keys of the first load, the argument before it that of the second, and so on.
-- Returns for each key its state without the stamp: "v" and a value, "a" if the store has none,
-- "l" and the token of the load in progress, or "" if the memory is too full for a lease.
local current, states = history(), {}
for n = 1, #ARGV / 4 do
  local stamp, lease = ARGV[3 * n - 2] .. ' ' .. current .. ' ', 'l' .. ARGV[3 * n - 1]
  for i = #states + 1, #states + tonumber(ARGV[#ARGV + 1 - n]) do
    local stored = redis.call('GET', KEYS[i])
    if stored and string.sub(stored, 1, #stamp) == stamp then
      states[i] = string.sub(stored, #stamp + 1)
    else
      local set = redis.pcall('SET', KEYS[i], stamp .. lease, 'PX', ARGV[3 * n])
      states[i] = type(set) == 'table' and set.err and '' or lease
    end
  end
end
return states

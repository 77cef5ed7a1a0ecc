-- KEYS: values. ARGV: for each key the epoch, a token, and the duration of a lease in milliseconds.
-- Returns for each key its state without the stamp: "v" and a value, "a" if the store has none,
-- "l" and the token of the load in progress, or "" if the memory is too full for a lease.
local current, states = history(), {}
for i, key in ipairs(KEYS) do
  local stamp, lease = ARGV[3 * i - 2] .. ' ' .. current .. ' ', 'l' .. ARGV[3 * i - 1]
  local stored = redis.call('GET', key)
  if stored and string.sub(stored, 1, #stamp) == stamp then
    states[i] = string.sub(stored, #stamp + 1)
  else
    local set = redis.pcall('SET', key, stamp .. lease, 'PX', ARGV[3 * i])
    states[i] = type(set) == 'table' and set.err and '' or lease
  end
end
return states

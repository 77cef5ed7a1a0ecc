-- KEYS: values. ARGV: for each key a token, its new state and its TTL in milliseconds.
-- Ends the leases that the tokens still hold. An empty state stores nothing. The stamp stays that
-- of the lease, so the value is void if a new epoch or history began during its load.
for i, key in ipairs(KEYS) do
  local lease, state = ' l' .. ARGV[3 * i - 2], ARGV[3 * i - 1]
  local stored = redis.call('GET', key)
  if stored and string.sub(stored, -#lease) == lease then
    local stamp = string.sub(stored, 1, #stored - #lease + 1)
    local set = state ~= '' and redis.pcall('SET', key, stamp .. state, 'PX', ARGV[3 * i])
    if not set or type(set) == 'table' and set.err then -- the memory is full
      redis.call('DEL', key)
    end
  end
end
return {}

-- KEYS: the values of one or more loads, load after load.
-- ARGV: for each load a token, and then for each key its new state and its TTL in milliseconds.
-- The last argument is the number of keys of the first load, the argument before it that of the second, and so on.
-- Ends the leases that the tokens still hold. An empty state stores nothing. The stamp stays that
-- of the lease, so the value is void if a new epoch or history began during its load.
local at, countAt, done = 1, #ARGV, 0
while done < #KEYS do
  local lease, count = ' l' .. ARGV[at], tonumber(ARGV[countAt])
  for i = 1, count do
    local key, state, ttl = KEYS[done + i], ARGV[at + 2 * i - 1], ARGV[at + 2 * i]
    local stored = redis.call('GET', key)
    if stored and string.sub(stored, -#lease) == lease then
      local stamp = string.sub(stored, 1, #stored - #lease + 1)
      local set = state ~= '' and redis.pcall('SET', key, stamp .. state, 'PX', ttl)
      if not set or type(set) == 'table' and set.err then -- the memory is full
        redis.call('DEL', key)
      end
    end
  end
  at = at + 1 + 2 * count
  countAt = countAt - 1
  done = done + count
end
return {}

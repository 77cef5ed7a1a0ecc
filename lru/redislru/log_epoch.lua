-- lastEntry returns the ID of the last entry in the log, KEYS[1], and whether a cache with this version
-- must begin a new epoch because of it. Only struct keys must. An epoch's first entry has no shape.
local function lastEntry(version)
  local last = redis.call('XREVRANGE', KEYS[1], '+', '-', 'COUNT', 1)[1]
  return last and last[1], last and version ~= '1' and last[2][2] ~= version and not string.find(last[1], '%-0$')
end
-- beginEpoch replaces the log, which ends at head if it exists, and returns the new head.
local function beginEpoch(head)
  -- An epoch is a time in microseconds. Redis takes it for milliseconds in the far future, and
  -- so numbers the entries that follow 1, 2, 3.
  local time = redis.call('TIME')
  local epoch = tonumber(time[1]) * 1000000 + tonumber(time[2])
  if head then
    epoch = math.max(epoch, tonumber(string.match(head, '%d+')) + 1)
  end
  head = string.format('%.0f-0', epoch)
  redis.call('XADD', KEYS[1], 'MAXLEN', 1, head, 'v', '1')
  return head
end

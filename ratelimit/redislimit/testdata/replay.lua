-- Replays calls of the bucket scripts against a fake clock and store, so that a server compiles each
-- script only once. The test prepends a table named scripts, of functions that take redis, KEYS and
-- ARGV. Keys never expire.
--
-- Each argument is a call, with tab-separated fields: the script, the key, the seconds and
-- microseconds of the time, and the script's arguments. The reply has one string per call, with the
-- script's reply and any value and TTL that it wrote. Spaces in it are replaced with underscores.
local values, expiries, outcomes = {}, {}, {}
local time, written

local fakeRedis = {call = function(command, key, value, _, ttl)
  if command == 'TIME' then
    return time
  elseif command == 'GET' then
    return values[key] or false
  elseif command == 'PTTL' then
    return math.max(1, math.floor(expiries[key] - time[1] * 1000))
  end
  assert(command == 'SET', command)
  values[key], expiries[key] = value, time[1] * 1000 + ttl
  written = ',value=' .. value .. ',ttl=' .. ttl
end}

local function formatReply(reply)
  if type(reply) == 'number' then -- a debt without a part
    reply = {reply, 0}
  end
  local words = {reply.err}
  for i, number in ipairs(reply) do
    assert(not math.type or math.type(number) == 'integer', 'the reply has a float') -- in Lua 5.4
    words[i] = string.format('%.17g', number)
  end
  return 'reply=' .. table.concat(words, ' ')
end

for i, call in ipairs(ARGV) do
  local fields = {}
  for field in string.gmatch(call .. '\t', '([^\t]*)\t') do
    fields[#fields + 1] = field
  end
  local args = {}
  for at = 5, #fields do
    args[at - 4] = fields[at]
  end
  time = {fields[3], fields[4]}
  written = ''
  local reply = scripts[fields[1]](fakeRedis, {fields[2]}, args)
  outcomes[i] = string.gsub(formatReply(reply) .. written, ' ', '_')
end
return outcomes

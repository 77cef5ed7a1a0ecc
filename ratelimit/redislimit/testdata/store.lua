-- A store for the scripts in plain Lua, which tests run with lua5.4.
--
-- Each line of the input is a call: the time in microseconds, the script, the key and the arguments,
-- each in hexadecimal. The answer is a line with a word for each value: i, f, s or e for an integer, a
-- float, a string or an error, followed by the value. A list begins with the word l.
local values, now = {}, 0

-- sortedSet implements the commands that rolling.lua uses. A set is a list of entries in score order.
local sortedSet = {}

local function removeIf(set, matches)
  for i = #set, 1, -1 do
    if matches(set[i]) then
      table.remove(set, i)
    end
  end
end

local function integer(text)
  assert(text:match('^-?%d+$'), text .. ' is not an integer')
  return tonumber(text)
end

function sortedSet.ZREM(set, member)
  removeIf(set, function(e) return e.member == member end)
end

function sortedSet.ZREMRANGEBYSCORE(set, from, to)
  removeIf(set, function(e) return integer(from) <= e.score and e.score <= integer(to) end)
end

function sortedSet.ZADD(set, score, member)
  sortedSet.ZREM(set, member)
  set[#set + 1] = {score = integer(score), member = member}
  table.sort(set, function(a, b) return a.score < b.score end)
end

function sortedSet.ZCOUNT(set, _, to) -- from -inf
  local count, last = 0, integer(to)
  while set[count + 1] and set[count + 1].score <= last do
    count = count + 1
  end
  return count
end

function sortedSet.ZRANGE(set, first, last) -- with scores
  local function index(rank) return rank == '-1' and #set or integer(rank) + 1 end
  local found = {}
  for i = math.max(1, index(first)), math.min(#set, index(last)) do
    found[#found + 1] = set[i].member
    found[#found + 1] = tostring(set[i].score)
  end
  return found
end

redis = {call = function(command, key, value, ...)
  if sortedSet[command] then
    values[key] = values[key] or {}
    return sortedSet[command](values[key], value, ...)
  elseif command == 'PEXPIRE' then
    return 1
  elseif command == 'TIME' then
    return {tostring(now // 1000000), tostring(now % 1000000)}
  elseif command == 'GET' then
    return values[key] or false
  elseif command == 'PTTL' then
    return 1000
  end
  values[key] = value -- SET or DEL
  return 1
end}

local function word(v)
  if type(v) == 'table' then
    local words = {'l'}
    for i, element in ipairs(v) do
      words[i + 1] = word(element)
    end
    return table.concat(words, ' ')
  end
  return (math.type(v) or 's'):sub(1, 1) .. tostring(v)
end

for line in io.lines() do
  local fields = {}
  for field in line:gmatch('(%x*) ') do
    fields[#fields + 1] = field:gsub('%x%x', function(byte) return string.char(tonumber(byte, 16)) end)
  end
  now, KEYS, ARGV = tonumber(fields[1]), {fields[3]}, {table.unpack(fields, 4)}
  local ok, reply = pcall(assert(load(fields[2])))
  print(ok and word(reply) or 'e' .. reply:gsub('%s', '_'))
  io.stdout:flush()
end

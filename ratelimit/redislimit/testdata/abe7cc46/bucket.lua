-- Charges or refunds the token buckets of one key, which has one bucket per limit.
--
-- All times are in microseconds, by the Redis clock. A bucket's debt is the time until it is full
-- again, and its fill time is the debt of an empty bucket. A larger debt is an overdraft. A charge
-- is a request for some events, and its cost is the debt that they add.
--
-- A debt, cost or fill time is whole + part/unit microseconds, where unit is a per-limit
-- denominator, as in rate.go. The Go client does the divisions, so charging a bucket only adds
-- integers below 2^53, which is exact. The client repeats these additions on the reply to learn
-- which charges were allowed.
--
--   KEYS[1]  the key
--   ARGV[1]  the number of limits or "short", optionally followed by a mode:
--              !  skip the remaining charges if the first is rejected
--              =  apply the only charge even if it overdraws the buckets
--              -  refund the only charge
--   ARGV[2]  the limits as they are stored: ";period burst fill ...;"
--   ARGV[3]  "plan" for a Plan, or a Limiter's initial limits in the format of ARGV[2]
--   then     per limit: the unit, and the whole and part of the fill time
--   then     per charge: the number of events and, per limit, the whole and part of the cost
--   returns  per limit: the whole and part of the debt before the charges
--
-- The short form is for one limit whose unit is 1, in any mode but = and -. After ARGV[3], it has
-- only the fill time and each charge's cost. Its reply may be a single number, the debt.
--
-- For the overall flow, start with the last section. A name in square brackets is the Go
-- counterpart: [rate.add] is in this package, and [rule.Change] in ratelimit/internal/rule.
--
-- Redis runs this text from the top on every call, and each function definition allocates. That is
-- why the fast path comes first, and why changeLimits nests its helpers. Adding 0 converts digits
-- to a number faster than tonumber does.

-- A debt that exceeds its fill time (or maxDebt, if it is overdrawn) by more than this means that
-- the clock was set back. The debt is then truncated and saved, even for a rejection, so that it
-- starts to drain.
local CLOCK_JUMP_TOLERANCE = 1000000
-- A key must outlive its debt. Its TTL has one extra millisecond for rounding, and one because
-- Redis counts from the start of the current millisecond.
local TTL_MARGIN_MS = 2
-- A Unix time in microseconds has this many digits from 2001 to 2286.
local TIME_DIGITS = 16

-- Commands take only strings here, because Redis 7.2.0 to 7.2.4 would turn 100000000 into 1e+08.
local call = redis.call
local ARGV = ARGV -- a local is faster, and can be replaced below
local key, limitsText = KEYS[1], ARGV[2]
local time = call('TIME')
local now = time[1] * 1000000 + time[2]
local value = call('GET', key) or ''

---- The fast path ---------------------------------------------------------------------------------
--
-- A short-form call on a new key, or on one with the same limit and no history, needs no tables or
-- functions. It has the same effect as the general path.

local isShort = ARGV[1] == 'short' or ARGV[1] == 'short!'
if isShort and (value == '' or string.sub(value, TIME_DIGITS + 1) == limitsText) then
  local fill = ARGV[4] + 0
  local fullAt = tonumber(string.sub(value, 1, TIME_DIGITS)) or now
  local before = fullAt - now
  local truncated = before > fill + CLOCK_JUMP_TOLERANCE
  if truncated then
    before = fill
  elseif not (before > 0) then -- also true for NaN, from a corrupt value
    before = 0
  end

  local debt = before
  local charged = false
  for at = 5, #ARGV do
    local after = debt + ARGV[at]
    if after <= fill then
      debt = after
      charged = true
    elseif not charged and ARGV[1] == 'short!' then
      break
    end
  end

  if charged or truncated then
    local ttl = math.floor(debt / 1000) + TTL_MARGIN_MS
    local ttlFormat = ttl < 2 ^ 31 and '%d' or '%.0f' -- %d is faster, but may have only 32 bits
    call('SET', key, string.format('%.0f', now + debt) .. limitsText, 'PX', string.format(ttlFormat, ttl))
  end
  return before
end

---- Arguments -------------------------------------------------------------------------------------

local FIRST_REQUIRED, FORCE, REFUND = '!', '=', '-'
local mode = string.sub(ARGV[1], -1) -- a digit or 't' if the call has no mode
local numLimits = isShort and 1 or string.match(ARGV[1], '%d+') + 0
local isPlan = ARGV[3] == 'plan'

if isShort then -- rewrite the arguments in the long form
  local fill = ARGV[4] + 0
  local burst = string.match(limitsText, ' (%d+)') + 0
  local costPerEvent = fill / burst
  local long = {ARGV[1], limitsText, ARGV[3], 1, fill, 0}
  for at = 5, #ARGV do
    local cost = ARGV[at] + 0
    local n = #long
    long[n + 1], long[n + 2], long[n + 3] = cost / costPerEvent, cost, 0
  end
  ARGV = long
end

---- Reading and writing the value -----------------------------------------------------------------
--
-- The value is "buckets;limits;history". All future releases must be able to read it, and window.lua
-- reads its times too; see "Sharing a key with windows".
--
--   buckets  Per limit, the whole and part of the Unix time at which the bucket will be full. A
--            single limit whose unit is 1 has no part. The first release stored only this section.
--   limits   Per limit, "period burst fill", with the fill time rounded down.
--   history  Per earlier limit, newest first, "time period burst fill", where time is when its
--            bucket will be full. An "r" before the time marks it as replaced instead of parked.
--
-- If a bucket or history entry is overdrawn, a write appends "o" and the current time. That
-- distinguishes an overdraft from a clock that was set back.
--
-- In memory, the value is an account [rule.Account]:
--
--   limitsText  the limits that the debts refer to, in the format of ARGV[2]
--   debts       a {whole, part} per limit, where a negative whole means that it has been repaid
--   history     a {role, whole, period, burst, fill} per entry. New events count against a 'parked'
--               entry, whereas a 'replaced' one only drains. Neither can reject a charge.
--   overdrawn   whether a debt may exceed its fill time
--   dirty       whether the account must be saved even if nothing is charged
--
-- Charges apply to buckets, which newBucket creates from the debts.

-- anyDebt reports whether any of the debts or history entries has not been repaid.
local function anyDebt(debts)
  for i = 1, #debts do
    if debts[i].whole > 0 then
      return true
    end
  end
  return false
end

-- pruneHistory returns the entries that have not been repaid. While a key is active, meaning that
-- it has any debt, a plan also keeps repaid parked entries, so that they go on counting.
local function pruneHistory(entries, active)
  local kept = {}
  for i = 1, #entries do
    local entry = entries[i]
    if entry.whole > 0 or (active and isPlan and entry.role == 'parked') then
      kept[#kept + 1] = entry
    end
  end
  return kept
end

-- parseHistory returns the entries in text, with their debts at the time asOf.
local function parseHistory(text, asOf)
  local entries = {}
  for marker, fullAt, period, burst, fill in string.gmatch(text, '(r?)(%d+) (%d+) (%d+) (%d+)') do
    entries[#entries + 1] = {
      role = (marker == 'r' and isPlan) and 'replaced' or 'parked', -- a Limiter parks every limit
      whole = fullAt - asOf,
      period = period + 0,
      burst = math.max(1, burst + 0), -- both are used as divisors
      fill = math.max(1, fill + 0),
    }
  end
  return entries
end

-- parseAccount returns the account that text stores. If text has no limits, it uses assumedLimits.
local function parseAccount(text, assumedLimits)
  local account = {limitsText = assumedLimits, debts = {}, history = {}, overdrawn = false, dirty = false}
  if text == '' then
    return account
  end
  local buckets, limits, history = string.match(text, '^([^;]*)(;[^;]*;)(.*)')
  if limits then
    account.limitsText = limits
  else
    buckets, history = text, ''
  end

  local asOf = now
  local markerAt = history ~= '' and string.find(history, 'o%d+$')
  if markerAt then
    local writtenAt = string.sub(history, markerAt + 1) + 0
    history = string.sub(history, 1, markerAt - 1)
    account.overdrawn = true
    if writtenAt > now + CLOCK_JUMP_TOLERANCE then -- the clock was set back, so assume no time has passed
      asOf = writtenAt
      account.dirty = true
    end
  end

  for fullAt, part in string.gmatch(buckets, '(%d+) ?(%d*)') do
    account.debts[#account.debts + 1] = {whole = fullAt - asOf, part = tonumber(part) or 0}
  end
  if history ~= '' then
    local entries = parseHistory(history, asOf)
    account.history = pruneHistory(entries, anyDebt(account.debts) or anyDebt(entries))
  end
  return account
end

-- formatAccount returns the value that stores account, with buckets in place of its debts. It also
-- returns the longest debt in that value.
local function formatAccount(account, buckets)
  local longest = 0
  local exceedsFill = false

  local bucketTexts = {}
  for i = 1, #buckets do
    local bucket = buckets[i]
    local hasPart = #buckets > 1 or bucket.unit > 1
    bucketTexts[i] = string.format(hasPart and '%.0f %.0f' or '%.0f', now + bucket.whole, bucket.part)
    longest = math.max(longest, bucket.whole)
    exceedsFill = exceedsFill or bucket.whole > bucket.fill
  end

  local entryTexts = {}
  local entries = pruneHistory(account.history, true) -- an inactive key is about to expire anyway
  for i = 1, #entries do
    local entry = entries[i]
    local marker = entry.role == 'replaced' and 'r' or ''
    local fullAt = math.max(0, now + entry.whole)
    entryTexts[i] = string.format('%s%.0f %.0f %.0f %.0f', marker, fullAt, entry.period, entry.burst, entry.fill)
    longest = math.max(longest, entry.whole)
    exceedsFill = exceedsFill or entry.whole > entry.fill
  end
  if account.overdrawn and exceedsFill then
    entryTexts[#entryTexts + 1] = string.format('o%.0f', now)
  end
  return table.concat(bucketTexts, ' ') .. account.limitsText .. table.concat(entryTexts, ' '), longest
end

---- Applying charges ------------------------------------------------------------------------------
--
-- A charge is passed as at, its position in ARGV. ARGV[at] is its number of events, and its cost
-- under the i-th limit is ARGV[at + 2 * i - 1] (whole) and ARGV[at + 2 * i] (part).

-- An overdraft is capped at this time or the fill time, whichever is longer.
local MAX_OVERDRAFT = 24 * 3600 * 1000000

-- maxDebt returns the largest debt of an overdrawn bucket. [rate.maxDebt]
local function maxDebt(fill)
  return fill + math.max(fill, MAX_OVERDRAFT)
end

-- newBucket returns the bucket for the call's i-th limit, with the account's debt for that limit.
-- If it has to truncate the debt, it marks the account as dirty.
local function newBucket(account, i)
  local unit, fill, fillPart = ARGV[3 * i + 1] + 0, ARGV[3 * i + 2] + 0, ARGV[3 * i + 3] + 0
  local debt = account.debts[i] -- nil for a new key
  local cap = account.overdrawn and maxDebt(fill) or fill
  local whole, part = 0, 0
  if debt and debt.whole > cap + CLOCK_JUMP_TOLERANCE then
    whole, part = cap, fillPart
    account.dirty = true
  elseif debt and debt.whole >= 0 then
    whole, part = debt.whole, math.min(debt.part, unit - 1) -- the writer's unit may have been larger
  end
  return {whole = whole, part = part, unit = unit, fill = fill, fillPart = fillPart}
end

-- add returns the bucket's debt plus a cost, which may be negative. [rate.add, rate.sub]
local function add(bucket, costWhole, costPart)
  local whole, part = bucket.whole + costWhole, bucket.part + costPart
  if part >= bucket.unit then
    return whole + 1, part - bucket.unit
  elseif part < 0 then
    return whole - 1, part + bucket.unit
  end
  return whole, part
end

-- chargeParked counts events against the parked entries. Unless mayOverdraw is set, it neither
-- starts nor changes an overdraft. The cost is rounded down, so that a limit that resumes does
-- not lose an event.
local function chargeParked(account, events, mayOverdraw)
  for i = 1, #account.history do
    local entry = account.history[i]
    local isOverdrawn = account.overdrawn and entry.whole > entry.fill
    if entry.role == 'parked' and (mayOverdraw or not isOverdrawn) then
      local cost = math.floor(entry.fill * (events / entry.burst))
      local cap = mayOverdraw and maxDebt(entry.fill) or entry.fill
      entry.whole = math.min(math.max(0, entry.whole) + cost, cap)
    end
  end
end

-- tryCharge applies a charge if every bucket allows it, and reports whether it did.
-- [rules.charge, rule.Account.Apply]
local function tryCharge(account, buckets, at)
  for i = 1, #buckets do
    local bucket = buckets[i]
    local whole, part = add(bucket, ARGV[at + 2 * i - 1], ARGV[at + 2 * i])
    if whole > bucket.fill or (whole == bucket.fill and part > bucket.fillPart) then
      return false
    end
    bucket.nextWhole, bucket.nextPart = whole, part
  end
  for i = 1, #buckets do
    local bucket = buckets[i]
    bucket.whole, bucket.part = bucket.nextWhole, bucket.nextPart
  end
  if #account.history > 0 then
    chargeParked(account, ARGV[at], false)
  end
  return true
end

-- force applies a charge unconditionally. A plan's overdraft extends to its parked limits, because
-- switching back to one of them would otherwise erase it. [rate.force, rule.Account.Charge]
local function force(account, buckets, at)
  local overdraws = false
  for i = 1, #buckets do
    local bucket = buckets[i]
    local cap = maxDebt(bucket.fill)
    bucket.whole, bucket.part = add(bucket, ARGV[at + 2 * i - 1], ARGV[at + 2 * i])
    if bucket.whole >= cap then
      bucket.whole, bucket.part = cap, bucket.fillPart
    end
    overdraws = overdraws or bucket.whole > bucket.fill
  end
  account.overdrawn = true -- formatAccount checks whether any debt really exceeds its fill time
  chargeParked(account, ARGV[at], overdraws and isPlan)
end

-- refund subtracts a charge from the buckets and the parked entries. [rule.Account.Refund]
local function refund(account, buckets, at)
  for i = 1, #buckets do
    local bucket = buckets[i]
    bucket.whole, bucket.part = add(bucket, -ARGV[at + 2 * i - 1], -ARGV[at + 2 * i])
    if bucket.whole < 0 then
      bucket.whole, bucket.part = 0, 0
    end
  end
  for i = 1, #account.history do
    local entry = account.history[i]
    if entry.role == 'parked' then
      local cost = math.ceil(entry.fill * (ARGV[at] / entry.burst))
      entry.whole = math.max(0, entry.whole - cost)
    end
  end
end

---- Converting usage when the limits change -------------------------------------------------------
--
-- ratelimit/internal/rule/limit_history.go explains each step. A plan follows the Go code to within
-- one event (TestPlanChangesMatchLocal). A Limiter differs: it parks every old limit and resumes it
-- if it returns, keeps the usage under a larger limit or a new period, and skips applyHistory.
--
-- A limit is {period, burst, fill}. An old debt [rule.Debt] is {role, whole, part, period, burst,
-- fill}, so it can be passed as a limit. It is either a history entry or, with the role 'inForce',
-- a stored limit together with its debt. It also has these fields:
--
--   used       its usage in events, up to the burst
--   overdraft  its usage in events beyond the burst
--   matched    whether it is already the predecessor of a new limit

-- changeLimits converts the account's debts and history to the limits in newText. [rule.Change]
local function changeLimits(account, newText)
  -- Unlike rule.maxHistory, this does not grow with the number of limits.
  local MAX_HISTORY = 8
  -- Debts are rounded to microseconds, so an event count within this of the next integer rounds up.
  local EVENT_TOLERANCE = 1e-4
  -- A debt is scaled by this before math.ceil, so that floating-point error cannot add a
  -- microsecond, which would cost a whole event.
  local JUST_BELOW_ONE = 1 - 1e-9

  local function parseLimits(text)
    local limits = {}
    for period, burst, fill in string.gmatch(text, '(%d+) (%d+) (%d+)') do
      limits[#limits + 1] = {period = period + 0, burst = burst + 0, fill = fill + 0}
    end
    return limits
  end

  local function sameLimit(a, b)
    return a.period == b.period and a.burst == b.burst and a.fill == b.fill
  end

  -- outpaces reports whether limit a has a higher rate than b. Adding 1 keeps a rounded-down fill
  -- time from making an equal rate look higher. The products are floats, because integers would
  -- overflow in Lua 5.4. [rule.Rule.outpaces]
  local function outpaces(a, b)
    return 1.0 * a.burst * b.fill > 1.0 * b.burst * (a.fill + 1)
  end

  -- oldDebts returns the debts under the stored limits, followed by the history entries. It updates
  -- the entries in place, because applyHistory reads their usage.
  local function oldDebts(storedLimits)
    local old = {}
    for i, limit in ipairs(storedLimits) do
      -- A value from the first release may have fewer debts than there are assumed limits.
      local debt = account.debts[i] or {whole = 0, part = 0}
      old[i] = {
        role = 'inForce',
        whole = debt.whole,
        part = debt.part,
        period = limit.period,
        burst = math.max(1, limit.burst),
        fill = math.max(1, limit.fill),
      }
    end
    for _, entry in ipairs(account.history) do
      entry.part = 0
      old[#old + 1] = entry
    end
    for _, debt in ipairs(old) do
      local excess = account.overdrawn and math.max(0, debt.whole - debt.fill) or 0
      debt.used = debt.burst * math.min(1, math.max(0, debt.whole) / debt.fill)
      debt.overdraft = debt.burst * (excess / debt.fill)
    end
    return old
  end

  -- predecessor returns the old debt that limit inherits from, or nil. [rule.Rule.predecessor]
  -- Replaced and matched debts do not qualify. In order of preference, the predecessor is:
  --
  --  1. the debt with the same limit
  --  2. the first debt with the same period that is in force or has not been repaid
  --  3. sole, which is nil unless a plan's only limit replaces another plan's only limit
  local function predecessor(limit, old, sole)
    local samePeriod
    for _, debt in ipairs(old) do
      if not debt.matched and debt.role ~= 'replaced' and debt.period == limit.period then
        if sameLimit(debt, limit) then
          return debt
        elseif not samePeriod and (debt.role == 'inForce' or debt.whole > 0) then
          samePeriod = debt
        end
      end
    end
    return samePeriod or sole
  end

  -- maxUsed returns the highest usage among the debts in force and the parked debts that limit does
  -- not outpace. [rule.Rule.maxUsed]
  local function maxUsed(limit, old)
    local used = 0
    for _, debt in ipairs(old) do
      if debt.role == 'inForce' or (debt.role == 'parked' and not outpaces(limit, debt)) then
        used = math.max(used, debt.used)
      end
    end
    return used
  end

  -- capRemaining returns used plus just enough whole events that limit has at most the given number
  -- remaining. [rule.Rule.capRemaining]
  local function capRemaining(limit, used, remaining)
    local available = math.floor(limit.burst - used + EVENT_TOLERANCE)
    local allowed = math.max(0, math.floor(remaining + EVENT_TOLERANCE))
    return used + math.max(0, available - allowed)
  end

  -- inheritedUsage returns limit's initial usage, which comes from maxUsed if its predecessor, from,
  -- is nil. A successor starts full if from is full. Otherwise, it keeps the remaining events, up to
  -- its burst, except that a Limiter's larger limit keeps the usage. [rule.Rule.Convert]
  local function inheritedUsage(limit, from, old)
    if not from then
      local used = maxUsed(limit, old)
      return isPlan and capRemaining(limit, 0, limit.burst - used) or used
    end
    local owed = from.used + from.overdraft
    local keepingTokens = owed > 0 and math.max(0, limit.burst - from.burst + owed) or 0
    return isPlan and keepingTokens or math.min(keepingTokens, owed)
  end

  -- applyHistory returns used, raised to count the history entries that limit does not outpace. An
  -- entry never leaves fewer events than its own limit would. [rule.Rule.ApplyHistory]
  local function applyHistory(limit, used)
    for _, entry in ipairs(account.history) do
      if not outpaces(limit, entry) then
        used = capRemaining(limit, used, math.max(limit.burst, entry.burst) - entry.used)
      end
    end
    return used
  end

  -- newDebt returns the debt that limit starts with. from is its predecessor or nil.
  local function newDebt(limit, from, old)
    if from and sameLimit(from, limit) then -- it has already counted every event
      return {whole = from.whole, part = from.part}
    end
    local used = inheritedUsage(limit, from, old)
    if isPlan then
      used = applyHistory(limit, used)
    end
    local maxBursts = 1
    if from and from.overdraft > 0 then -- allow up to maxDebt [rule.Rule.CapOverdraft]
      maxBursts = 1 + math.max(1, MAX_OVERDRAFT / math.max(1, limit.fill))
    end
    local bursts = math.min(maxBursts, used / limit.burst)
    return {whole = math.ceil(limit.fill * bursts * JUST_BELOW_ONE), part = 0}
  end

  -- has reports whether the old debt's limit is one of the new limits. [rule.Set.has]
  local function has(new, debt)
    for _, limit in ipairs(new) do
      if sameLimit(limit, debt) then
        return true
      end
    end
    return false
  end

  -- covers reports whether the old debt has a successor among the new limits that is at least as
  -- large and as fast. [rule.Set.covers]
  local function covers(new, debt, sole)
    for _, limit in ipairs(new) do
      local succeeds = debt == sole or debt.period == limit.period
      if succeeds and limit.burst >= debt.burst and not outpaces(debt, limit) then
        return true
      end
    end
    return false
  end

  -- firstToExpire returns the index of the entry with the smallest debt. Ties go to the oldest.
  -- [rule.firstToExpire]
  local function firstToExpire(history)
    local first = 1
    for i, entry in ipairs(history) do
      if entry.whole <= history[first].whole then
        first = i
      end
    end
    return first
  end

  -- newHistory turns the old debts that are still needed into history entries, and returns them.
  local function newHistory(old, new, sole)
    local active = anyDebt(account.debts) or anyDebt(account.history)
    local history = {}
    for _, debt in ipairs(old) do
      if not has(new, debt) then
        if debt.role == 'inForce' then
          debt.role = (isPlan and covers(new, debt, sole)) and 'replaced' or 'parked'
        end
        history[#history + 1] = debt
      end
    end
    history = pruneHistory(history, active)
    for _, entry in ipairs(history) do
      -- An entry stores no part. A Limiter rounds it up, and a plan rounds it down.
      local roundUp = (entry.part > 0 and not isPlan) and 1 or 0
      local cap = account.overdrawn and maxDebt(entry.fill) or entry.fill
      entry.whole = math.min(entry.whole + roundUp, cap)
    end
    while #history > MAX_HISTORY do -- a Limiter drops the oldest entry
      table.remove(history, isPlan and firstToExpire(history) or #history)
    end
    return history
  end

  local stored, new = parseLimits(account.limitsText), parseLimits(newText)
  local old = oldDebts(stored)
  local sole = (isPlan and #stored == 1 and #new == 1) and old[1] or nil
  local debts = {}
  for i, limit in ipairs(new) do
    local from = predecessor(limit, old, sole)
    if from then
      from.matched = true
    end
    debts[i] = newDebt(limit, from, old)
  end
  account.history = newHistory(old, new, sole) -- reads the old account.debts
  account.debts = debts
  account.limitsText = newText
  account.dirty = true
end

---- Sharing a key with windows --------------------------------------------------------------------
--
-- A window limiter can have the same prefix, as during a deploy that changes the algorithm. While
-- both have usage, the key holds this script's value, a "|", and window.lua's value. Each script
-- copies the other's part until it expires. The windows have commas instead of spaces there, so that
-- earlier versions of this script do not take them for history.

-- A window's period in milliseconds has at most this many digits, so it cannot be a Unix time.
local PERIOD_DIGITS = 13

local windows -- window.lua's part, or nil
local windowsTTL = 0 -- in milliseconds, or 0 if that part is no longer needed
if string.find(value, '|', 1, true) then
  -- Assign separately, because miniredis would change value before it computes windows.
  windows = string.match(value, '|(.*)')
  value = string.match(value, '^[^|]*')
elseif value ~= '' and not string.find(value, ';', 1, true) then
  -- The first release's buckets have no semicolon either, but they start with a time.
  local spaceAt = string.find(value, ' ', 1, true)
  if spaceAt and spaceAt <= PERIOD_DIGITS + 1 then
    windows = string.gsub(value, ' ', ',')
    value = ''
  end
end
if windows then
  for period, index in string.gmatch(windows, '(%d+),(%d+),%d+,%d+') do
    if #period > PERIOD_DIGITS then -- an earlier window.lua has misread a bucket
      windowsTTL = 0
      break
    end
    -- A sliding window counts until the next one ends. The float avoids overflow in Lua 5.4.
    local remaining = (index + 2.0) * period - math.floor(now / 1000)
    windowsTTL = math.max(windowsTTL, math.min(remaining, 2 * period) + TTL_MARGIN_MS)
  end
end

---- The general path ------------------------------------------------------------------------------

-- A value from the first release does not record its limits. A Limiter assumes its initial ones,
-- and a plan its own. A new key has no limits to convert.
local assumedLimits = (value == '' or isPlan) and limitsText or ARGV[3]
local account = parseAccount(value, assumedLimits)
if account.limitsText ~= limitsText then
  changeLimits(account, limitsText)
end

local buckets = {}
local reply = {0, 0} -- preallocated for one limit
for i = 1, numLimits do
  local bucket = newBucket(account, i)
  buckets[i] = bucket
  reply[2 * i - 1], reply[2 * i] = bucket.whole, bucket.part
end

local firstCharge = 4 + 3 * numLimits
local charged = false
if mode == FORCE then
  force(account, buckets, firstCharge)
  charged = true
elseif mode == REFUND then
  refund(account, buckets, firstCharge)
  charged = value ~= '' -- a refund does not create a key
else
  for at = firstCharge, #ARGV, 1 + 2 * numLimits do
    if tryCharge(account, buckets, at) then
      charged = true
    elseif not charged and mode == FIRST_REQUIRED then
      break
    end
  end
end

if charged or account.dirty then
  local text, longestDebt = formatAccount(account, buckets)
  local ttl = math.floor(longestDebt / 1000) + TTL_MARGIN_MS
  if windowsTTL > 0 then
    text = text .. '|' .. windows
    ttl = math.max(ttl, windowsTTL)
  end
  call('SET', key, text, 'PX', string.format('%.0f', ttl))
end
return reply

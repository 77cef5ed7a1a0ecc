-- KEYS: the log, and the key that names the history to which its epoch belongs.
-- ARGV: the position of the reader, the history that it expects or '', the most entries to return,
-- the TTL of both keys in milliseconds, and the version of the reader's entries, or '' if it has no cache.
-- Returns the history, the position of the last entry, and the entries after that of the reader.

-- A write comes first: it fails on a master that was replaced, and lets the script go on when the
-- memory is full.
redis.call('PEXPIRE', KEYS[2], ARGV[4])
local head, otherShape = lastEntry(ARGV[5])
local current = history()
-- Each reader that arrives from another history begins an epoch of its own, because its process
-- may have written to the old master after the others had left it.
if not head or otherShape or redis.call('GET', KEYS[2]) ~= current or ARGV[2] ~= '' and ARGV[2] ~= current then
  head = beginEpoch(head)
  if ARGV[5] ~= '' then -- struct writers take the key for a sign of other caches
    redis.call('SET', KEYS[2], current, 'PX', ARGV[4])
  end
end
redis.call('PEXPIRE', KEYS[1], ARGV[4])
if string.match(head, '%d+') ~= string.match(ARGV[1], '%d+') then
  return {current, head, {}}
end
return {current, head, redis.call('XRANGE', KEYS[1], '(' .. ARGV[1], '+', 'COUNT', ARGV[3])}

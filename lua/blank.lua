-- Replaces an entry of events for an erasure. A stream cannot change an entry,
-- so the new one goes into a sorted set, and readers merge the two.
--
-- Keys:
--   1    the partition's events
--   2    its blanked entries
-- Arguments:
--   1    the entry's id in the stream
--   2    its member as it was read; empty if it was read from the stream
--   3    its new member
-- Returns:
--   1 when it was replaced, 0 when it has been replaced or trimmed meanwhile.

local function blank(keys, args)
  local removed
  if args[2] == '' then
    removed = redis.call('XDEL', keys[1], args[1])
  else
    removed = redis.call('ZREM', keys[2], args[2])
  end
  if removed == 1 then
    redis.call('ZADD', keys[2], 0, args[3])
  end
  return removed
end

redis.register_function({ function_name = LIBRARY .. '_blank', callback = blank, flags = { 'allow-oom' } })

-- Replaces the mark of a store that takes part in a move, by compare-and-set.
--
-- Keys:
--   1    the store's description
-- Arguments:
--   1    the expected mark, 2 the new one; empty for none
-- Returns:
--   1 if the store has the new mark now, also when the call is repeated. Otherwise 0.

local function swap_mark(keys, args)
  local mark = redis.call('HGET', keys[1], 'move') or ''
  if redis.call('EXISTS', keys[1]) == 0 or (mark ~= args[1] and mark ~= args[2]) then
    return 0
  end
  if args[2] == '' then
    redis.call('HDEL', keys[1], 'move')
  else
    redis.call('HSET', keys[1], 'move', args[2])
  end
  return 1
end

redis.register_function({ function_name = LIBRARY .. '_swap_mark', callback = swap_mark, flags = { 'allow-oom' } })

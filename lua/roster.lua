-- Reads the unburied nodes with their cards.
--
-- Keys:
--   Those of `nodes_key`.
-- Arguments:
--   1    now or empty for the server's clock
-- Returns:
--   Now as decimal text, the wishes or nothing, and for each node its id, its
--   entry, and its card or nothing.

local function roster(keys, args)
  local found = { decimal(clock(args[1])), redis.call('HGET', keys[9], 'wishes') }
  local nodes = redis.call('HGETALL', nodes_key(keys))
  for at = 1, #nodes, 2 do
    if string.sub(nodes[at + 1], -2) ~= ' 1' then
      found[#found + 1] = nodes[at]
      found[#found + 1] = nodes[at + 1]
      found[#found + 1] = redis.call('HGET', keys[2], nodes[at])
    end
  end
  return found
end

redis.register_function({ function_name = LIBRARY .. '_roster', callback = roster, flags = { 'no-writes' } })

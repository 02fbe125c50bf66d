-- Switches to the newest format, and shuts out older programs as `shut_out` does.
--
-- All nodes move to the key of that format. Those of this program keep their
-- leases, and their next call finds the new key.
--
-- Keys:
--   Those of `nodes_key`.
-- Arguments:
--   Node, expiry, node, expiry, ... of those that count as gone.
-- Returns:
--   Node, entry, ... of all unburied older nodes, if one of them is not gone.
--   Otherwise an empty list, and the store has the newest format.

local function switch(keys, args)
  local format = format_of(keys)
  local from, to = keys[format], keys[NEWEST_FORMAT]
  if from == to then
    return {}
  end
  local nodes, older = redis.call('HKEYS', from), {}
  for _, node in ipairs(nodes) do
    if not redis.call('HGET', to, node) then
      older[#older + 1] = node
    end
  end
  local unburied = holding_back(from, older, args)
  if unburied then
    return unburied
  end
  for _, node in ipairs(older) do
    put_node(from, node, (node_entry(from, node)), true)
    redis.call('HDEL', keys[2], node)
  end
  for _, node in ipairs(nodes) do
    redis.call('HSET', to, node, redis.call('HGET', from, node))
  end
  for each = format, NEWEST_FORMAT - 1 do
    for _, node in ipairs(redis.call('HKEYS', keys[each])) do
      redis.call('HDEL', keys[each], node)
    end
  end
  for each = OLDEST_FORMAT, NEWEST_FORMAT - 1 do
    redis.call('ZADD', keys[each], 0, BARRED)
  end
  redis.call('HSET', keys[1], 'schema', NEWEST_FORMAT, 'oldest_program', NEWEST_FORMAT)
  return {}
end

redis.register_function({ function_name = LIBRARY .. '_switch', callback = switch, flags = { 'allow-oom' } })

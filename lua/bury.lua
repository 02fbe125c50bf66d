-- Marks a node as dead whose lease has lapsed, or that is known to be gone.
--
-- Keys:
--   Those of `nodes_key`.
-- Arguments:
--   1    node, 2 now or empty for the server's clock
--   3    1 when the caller knows that the node is gone, else 0
-- Returns:
--   1 when the node is dead afterwards, 0 otherwise. A node that nobody knows
--   is as dead as can be.

local function bury(keys, args)
  local now, nodes = clock(args[2]), nodes_key(keys)
  local expires_at, dead = node_entry(nodes, args[1])
  if not expires_at or dead then
    return 1
  end
  if args[3] ~= '1' and expires_at > now then
    return 0
  end
  put_node(nodes, args[1], expires_at, true)
  redis.call('HDEL', keys[2], args[1])
  return 1
end

redis.register_function({ function_name = LIBRARY .. '_bury', callback = bury, flags = { 'allow-oom' } })

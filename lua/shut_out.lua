-- Begins the upgrade to format 2 by shutting out older programs.
--
-- An older program brings its own functions, so no code here can refuse it.
-- Its key of nodes therefore becomes a sorted set, on which its hash commands fail.
--
-- Keys:
--   1    the store's description
--   2    the nodes of format 1, 3 the nodes
-- Arguments:
--   Node, expiry, node, expiry, ... of those that count as gone.
-- Returns:
--   Node, entry, ... of all unburied nodes, if one of them is not gone.
--   Otherwise an empty list, and older programs are shut out.
local function shut_out(keys, args)
  if redis.call('HGET', keys[1], 'schema') ~= '1' then
    return {}
  end
  local gone, unburied, lives = {}, {}, false
  for at = 1, #args, 2 do
    gone[args[at]] = tonumber(args[at + 1])
  end
  local nodes = redis.call('HKEYS', keys[2])
  for _, node in ipairs(nodes) do
    local expires_at, dead = node_entry(keys[2], node)
    if not dead then
      lives = lives or gone[node] ~= expires_at
      unburied[#unburied + 1] = node
      unburied[#unburied + 1] = redis.call('HGET', keys[2], node)
    end
  end
  if lives then
    return unburied
  end
  for _, node in ipairs(nodes) do
    put_node(keys[3], node, (node_entry(keys[2], node)), true)
    redis.call('HDEL', keys[2], node)
  end
  redis.call('ZADD', keys[2], 0, 'this store needs a newer program')
  redis.call('HSET', keys[1], 'schema', '2')
  return {}
end

redis.register_function({ function_name = LIBRARY .. '_shut_out', callback = shut_out, flags = { 'allow-oom' } })

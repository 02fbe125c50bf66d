-- Begins the upgrade to format 3 by shutting out older programs.
--
-- An older program brings its own functions, so no code here can refuse it.
-- Its key of nodes therefore becomes a sorted set, on which its hash commands fail.
--
-- Keys:
--   1    the store's description
--   2    the nodes of format 1, 3 those of format 2, 4 the nodes
-- Arguments:
--   Node, expiry, node, expiry, ... of those that count as gone.
-- Returns:
--   Node, entry, ... of all unburied nodes, if one of them is not gone.
--   Otherwise an empty list, and older programs are shut out.
local function shut_out(keys, args)
  local older = ({ ['1'] = keys[2], ['2'] = keys[3] })[redis.call('HGET', keys[1], 'schema')]
  if not older then
    return {}
  end
  local gone, unburied, lives = {}, {}, false
  for at = 1, #args, 2 do
    gone[args[at]] = tonumber(args[at + 1])
  end
  local nodes = redis.call('HKEYS', older)
  for _, node in ipairs(nodes) do
    local expires_at, dead = node_entry(older, node)
    if not dead then
      lives = lives or gone[node] ~= expires_at
      unburied[#unburied + 1] = node
      unburied[#unburied + 1] = redis.call('HGET', older, node)
    end
  end
  if lives then
    return unburied
  end
  for _, node in ipairs(nodes) do
    put_node(keys[4], node, (node_entry(older, node)), true)
    redis.call('HDEL', older, node)
  end
  for key = 2, 3 do
    redis.call('ZADD', keys[key], 0, 'this store needs a newer program')
  end
  redis.call('HSET', keys[1], 'schema', '3')
  return {}
end

redis.register_function({ function_name = LIBRARY .. '_shut_out', callback = shut_out, flags = { 'allow-oom' } })

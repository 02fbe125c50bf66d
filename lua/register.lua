-- Adds a live node and forgets those long dead. An identity that was used
-- before stays as it is, so that nobody comes back from the dead.
--
-- Before the switch, a node also gets an entry under each later format. Older
-- programs write none there, which is how `switch` tells the two apart. The
-- entry is that of a dead node, in case an older program forgets the real one.
--
-- Keys:
--   Those of `nodes_key`.
-- Arguments:
--   1    node, 2 now or empty for the server's clock, 3 ttl in ms
--   4    after how many ms a dead node is forgotten
-- Returns:
--   1
-- Errors:
--   RELOCATING the store is marked for a move, and the mark names another node.

local function register(keys, args)
  local mark = redis.call('HGET', keys[1], 'move')
  if mark and not string.find(mark, args[1], 1, true) then
    return redis.error_reply('RELOCATING `leasehold migrate --to` has closed this store; run `leasehold doctor`')
  end
  local now, format = clock(args[2]), format_of(keys)
  local nodes = keys[format]
  if not redis.call('HGET', nodes, args[1]) then
    for later = format + 1, NEWEST_FORMAT do
      put_node(keys[later], args[1], now, true)
    end
    put_node(nodes, args[1], now + tonumber(args[3]), false)
  end
  for _, node in ipairs(redis.call('HKEYS', nodes)) do
    local expires_at, dead = node_entry(nodes, node)
    if dead and expires_at < now - tonumber(args[4]) then
      for each = format, NEWEST_FORMAT do
        redis.call('HDEL', keys[each], node)
      end
    end
  end
  -- Older programs bury a node without removing its card.
  for _, node in ipairs(redis.call('HKEYS', keys[2])) do
    if not is_unburied(nodes, node) then
      redis.call('HDEL', keys[2], node)
    end
  end
  return 1
end

redis.register_function({ function_name = LIBRARY .. '_register', callback = register, flags = { 'allow-oom' } })

-- Stores the card of a node that is known and not buried.
--
-- Keys:
--   Those of `nodes_key`.
-- Arguments:
--   1    node, 2 card
-- Returns:
--   1

local function publish_card(keys, args)
  if is_unburied(nodes_key(keys), args[1]) then
    redis.call('HSET', keys[2], args[1], args[2])
  end
  return 1
end

redis.register_function({
  function_name = LIBRARY .. '_publish_card',
  callback = publish_card,
  flags = { 'allow-oom' },
})

-- Applies one turn of the upgrade, unless the partition has format 3 by now.
--
-- Keys:
--   1    the partition's head
--   2..  the other keys that the turn writes
-- Arguments:
--   Groups, as `commit` takes them.
-- Returns:
--   1 when it was applied, 0 when it came too late.
-- Errors, nothing having been written:
--   SHAPE the arguments do not add up.
local function upgrade(keys, args)
  find_globals()
  if call('HGET', keys[1], 'format') == '3' then
    return 0
  end
  local obstacle = check_groups(keys, args, 1)
  if obstacle then
    return redis.error_reply(obstacle)
  end
  write(keys, args, 1)
  return 1
end

redis.register_function({ function_name = LIBRARY .. '_upgrade', callback = upgrade, flags = { 'allow-oom' } })

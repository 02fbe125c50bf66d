-- Replaces a setting that has the expected value.
--
-- Keys:
--   1    the settings
-- Arguments:
--   1    name, 2 new value, 3 expected value; absent when none is expected
-- Returns:
--   The value afterwards, or nothing.

local function swap_setting(keys, args)
  local value = redis.call('HGET', keys[1], args[1])
  if value == (args[3] or false) then
    value = args[2]
  end
  -- An unchanged value is written too, so that the wait for durability covers it.
  if value then
    redis.call('HSET', keys[1], args[1], value)
  end
  return value
end

redis.register_function({
  function_name = LIBRARY .. '_swap_setting',
  callback = swap_setting,
  flags = { 'allow-oom' },
})

-- Tries repairs of derived entries, each only while its record is as it was read.
--
-- Keys:
--   Those of one partition.
-- Arguments:
--   1    1 to write, 0 to look only
--   ...  six for each repair: number of the record's hash, its field, its bytes
--        or empty for none; ZADD, ZREM or HDEL, number of its key, the member.
-- Returns:
--   The numbers of the repairs that change something, from 0.
local function audit(keys, args)
  local needed = {}
  for at = 2, #args, 6 do
    local command, key, member = args[at + 3], keys[tonumber(args[at + 4])], args[at + 5]
    if redis.call('HGET', keys[tonumber(args[at])], args[at + 1]) == (args[at + 2] ~= '' and args[at + 2]) then
      local absent = not redis.call(command == 'HDEL' and 'HGET' or 'ZSCORE', key, member)
      if absent == (command == 'ZADD') then
        needed[#needed + 1] = (at - 2) / 6
        if args[1] == '1' and absent then
          redis.call(command, key, 0, member)
        elseif args[1] == '1' then
          redis.call(command, key, member)
        end
      end
    end
  end
  return needed
end

redis.register_function({ function_name = LIBRARY .. '_audit', callback = audit, flags = { 'allow-oom' } })

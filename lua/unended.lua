-- Finds the youngest executions that have not ended.
--
-- Ready ones need no entry for this. A rank is the time of creation less a
-- multiple of STEP, so the members of one group and one priority form a run
-- in the order of creation. Each run is read once.
--
-- Keys:
--   1    the partition's head, 2 its index, 3 its executions
-- Arguments:
--   1    time and 2 id below which to look
--   3    the most members of each run
--   4    STEP
-- Returns:
--   A list of time and id, 24 bytes each and unsorted; and the records of all
--   active executions, whose members hold no time.
local function unended(keys, args)
  local HALF, step, found, active = 2 ^ 32, tonumber(args[4]), {}, {}
  local function ordered(value)
    local high = math.floor(value / HALF)
    return struct.pack('>I4I4', high + HALF / 2, value - high * HALF)
  end
  local function rank_of(member)
    local high, low = struct.unpack('>I4I4', string.sub(member, -24))
    return (high - HALF / 2) * HALF + low
  end
  -- Every creation lies within one step after this time, which is 28 years back.
  local origin = tonumber(redis.call('HGET', keys[1], 'time') or '0') - step / 10 * 9
  local span = math.max(0, math.min(tonumber(args[1]) - origin, step - 1))
  local function read_run(prefix, start)
    local upper, lower = '(' .. prefix .. ordered(start + span) .. args[2], '[' .. prefix .. ordered(start)
    for _, member in ipairs(redis.call('ZREVRANGEBYLEX', keys[2], upper, lower, 'LIMIT', '0', args[3])) do
      found[#found + 1] = ordered(rank_of(member) - start + origin) .. string.sub(member, -16)
    end
  end
  read_run('w', origin)
  local below = '(s'
  for _ = 1, redis.call('ZCARD', keys[2]) do
    local member = redis.call('ZREVRANGEBYLEX', keys[2], below, '[r', 'LIMIT', '0', '1')[1]
    if not member then
      break
    end
    local prefix, rank = string.sub(member, 1, -25), rank_of(member)
    local start = rank - math.fmod(math.fmod(rank - origin, step) + step, step)
    read_run(prefix, start)
    below = '(' .. prefix .. ordered(start)
  end
  for _, member in ipairs(redis.call('ZRANGEBYLEX', keys[2], '[a', '(b')) do
    active[#active + 1] = redis.call('HGET', keys[3], string.sub(member, -16)) or nil
  end
  return { found, active }
end

redis.register_function({ function_name = LIBRARY .. '_unended', callback = unended, flags = { 'no-writes' } })

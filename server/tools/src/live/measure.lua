-- Runs the command in ARGV after the first argument, which is the size of the largest reply that the server has room for.
-- Returns the bytes of all strings in the reply, the bytes of the longest string, and the bytes of garbage that it leaves.

local before = collectgarbage('count')
local total, longest = 0, 0
local function add(reply)
  if type(reply) == 'string' then
    total = total + #reply
    longest = math.max(longest, #reply)
  elseif type(reply) == 'table' then
    for _, part in ipairs(reply) do add(part) end
  end
end
add(redis.call(unpack(ARGV, 2)))
local garbage = math.max((collectgarbage('count') - before) * 1024, total)
-- Redis 8 counts Lua's garbage against maxmemory. A collection takes about 2 ms for each MiB in Lua, and holds up the server's
-- clients. So beyond 2 MiB it is left to the caller, who does it in steps, unless the garbage exceeds the room.
if before <= 2048 or total > tonumber(ARGV[1]) then
  collectgarbage()
  garbage = 0
end
return {total, longest, garbage}

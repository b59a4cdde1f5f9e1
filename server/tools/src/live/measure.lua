-- Runs the command in ARGV. Returns the bytes of all strings in its reply, and the bytes of the longest string.

-- With more KiB than this in Lua, the collection below would hold up the server's clients: it takes about 2 ms for each MiB.
if collectgarbage('count') > 2048 then return false end
local total, longest = 0, 0
local function add(reply)
  if type(reply) == 'string' then
    total = total + #reply
    longest = math.max(longest, #reply)
  elseif type(reply) == 'table' then
    for _, part in ipairs(reply) do add(part) end
  end
end
add(redis.call(unpack(ARGV)))
-- Redis 8 counts Lua's garbage against maxmemory.
collectgarbage()
return {total, longest}

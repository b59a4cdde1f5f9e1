-- Runs the steps of a program, which `../program.rs` describes. If ARGV[1] is "everything", the other
-- words are reversed, so that the server can't find the keys among them.
local words, replies, at = {}, {}, 1
for index = 2, #ARGV do
    words[index - 1] = ARGV[1] == 'everything' and ARGV[index]:reverse() or ARGV[index]
end
while at <= #words do
    local step = {unpack(words, at + 1, at + words[at])}
    at = at + 1 + #step
    if step[1] == 'fail' then
        return redis.error_reply('ERR failed on the way')
    elseif step[1] == 'pause' then
        -- The server reads the clock after every 100,000 instructions.
        for _ = 1, 400000 do end
    elseif step[1] == 'named' then
        local value = redis.call('get', step[2])
        replies[#replies + 1] = value and redis.call('incr', step[3 + math.floor(value / 1000) % (#step - 2)])
    else
        -- Lua has no value for a null array.
        local nothing = (step[1] == 'take' or step[1] == 'look') and {ok = 'null array'}
        replies[#replies + 1] = redis.pcall(unpack(step)) or nothing
    end
end
return replies

-- Runs once in every machine. Makes what scripts see: a chosen part of Lua's own functions and the natives, none of which they can
-- change, and no global variables but KEYS and ARGV.
--
-- Scripts get empty stand-ins in place of the tables themselves: reading goes through to the table, writing is refused. `original`
-- knows the table behind a stand-in.
local natives, getinfo = ...
local raw = {}
for name, value in pairs(_G) do raw[name] = value end

local error, type, tostring, next, pairs, rawget, rawset, setmetatable, getmetatable, pcall, xpcall =
    error, type, tostring, next, pairs, rawget, rawset, setmetatable, getmetatable, pcall, xpcall
local sub = string.sub
local original = setmetatable({}, {__mode = 'k'})
local REFUSED = 'Attempt to modify a readonly table'
-- Marks the metatables of stand-ins for `table.insert`, which ignores `__newindex`.
local MARK = 'read-only stand-in'

local function refuse() error(REFUSED, 2) end

-- What scripts see in place of any of these metatables.
local sealed = setmetatable({}, {__newindex = refuse, __metatable = false, [MARK] = true})
original[sealed] = {}

local function protect(table)
    local standin = setmetatable({}, {__index = table, __newindex = refuse, __metatable = sealed, [MARK] = true})
    original[standin] = table
    return standin
end

local globals = {}
setmetatable(globals, {__index = function(_, name)
    error("Script attempted to access nonexistent global variable '" .. tostring(name):match('%Z*') .. "'", 2)
end})

for _, name in ipairs {
    '_VERSION', 'assert', 'collectgarbage', 'error', 'gcinfo', 'getmetatable', 'ipairs', 'rawequal', 'select', 'tonumber',
    'tostring', 'type', 'unpack', 'xpcall',
} do
    globals[name] = raw[name]
end
raw.math.random, raw.math.randomseed = natives.random, natives.randomseed
for _, name in ipairs {'coroutine', 'math', 'string', 'table'} do
    globals[name] = protect(raw[name])
end
for name, library in pairs(natives.libraries) do
    globals[name] = protect(library)
end
globals.redis = protect(natives.redis)
-- Valkey's name for it.
globals.server = globals.redis
globals.os = protect {clock = natives.clock}

local function copied(table)
    local copy = {}
    for key, value in next, table do copy[key] = value end
    return copy
end

function globals.next(table, key)
    return next(original[table] or table, key)
end

function globals.pairs(table)
    local behind = original[table]
    if behind then return next, copied(behind), nil end
    return pairs(table)
end

function globals.rawget(table, key)
    return rawget(original[table] or table, key)
end

function globals.rawset(table, key, value)
    if original[table] then error(REFUSED, 0) end
    return rawset(table, key, value)
end

function globals.setmetatable(table, metatable)
    if original[table] then error(REFUSED, 0) end
    return setmetatable(table, metatable)
end

-- An error of a command is a table; whoever catches it gets its line.
local function caught(is_fine, ...)
    if is_fine then return true, ... end
    local why = ...
    if type(why) == 'table' then
        local line = why.err
        if type(line) == 'string' or type(line) == 'number' then return false, line end
    end
    return false, why
end

function globals.pcall(...)
    return caught(pcall(...))
end

globals.loadstring = natives.loadstring
function globals.load(chunk, name)
    local parts = {}
    while true do
        local part = chunk()
        if part == nil or part == '' then break end
        parts[#parts + 1] = part
    end
    return natives.loadstring(raw.table.concat(parts), name or '=(load)')
end

-- Strings' methods can be called but not changed.
getmetatable('').__metatable = sealed

local seen = {__index = globals, __newindex = refuse, __metatable = sealed, [MARK] = true}
local environment = setmetatable({}, seen)
original[environment] = globals
globals._G = environment

-- The functions of `lua-enable-deprecated-api`. They must not reach this file's own environment, which has all of Lua's libraries.
local function add_deprecated_api()
    local hidden = _G
    local function function_at(level)
        if type(level) == 'function' then return level end
        local info = getinfo((level or 1) + 2, 'f')
        return info and info.func or error('invalid level', 3)
    end

    function globals.getfenv(level)
        -- After `return getfenv()` the caller is gone.
        local info = type(level) ~= 'function' and getinfo((level or 1) + 1, 'S')
        if info and info.what == 'tail' then return environment end
        local found = raw.getfenv(function_at(level))
        return found == hidden and environment or found
    end

    function globals.setfenv(level, table)
        local target = function_at(level)
        if raw.getfenv(target) == hidden then error(REFUSED, 2) end
        return raw.setfenv(target, table)
    end

    -- A finalizer would run within another client's script, so the metatable is reached through a filter.
    function globals.newproxy(model)
        local proxy = raw.newproxy(model)
        if model ~= true then return proxy end
        local metatable = getmetatable(proxy)
        metatable.__metatable = setmetatable({}, {__index = metatable, __metatable = false, __newindex = function(_, name, value)
            if name == '__gc' or name == '__metatable' then error(name .. ' is not supported for proxies', 2) end
            metatable[name] = value
        end})
        return proxy
    end
end
if natives.has_deprecated_api then add_deprecated_api() end

-- Where an error came from: the innermost function that a client wrote.
local function handler(why)
    -- The table may be a constant of a library, which a write would make stateful.
    why = type(why) == 'table' and copied(why) or {err = 'ERR ' .. tostring(why)}
    -- Each tail call counts as a level, so there may be billions.
    for level = 2, 1000 do
        local info = getinfo(level, 'Sl')
        if not info then break end
        if info.what ~= 'C' and sub(info.source, 1, 6) == '@user_' then
            why.source, why.line = info.source, info.currentline
            break
        end
    end
    return why
end

-- While a library is loaded it sees nothing but what it needs to register its functions.
local registering = protect(setmetatable(natives.loading, getmetatable(globals)))
local loadable = setmetatable({redis = registering, server = registering}, getmetatable(globals))
local function loading(is_on)
    seen.__index = is_on and loadable or globals
    globals.KEYS, globals.ARGV = nil, nil
end

return environment, globals, handler, loading

"""The cases of the wide comparison. templates.py explains their notation."""

from data import TEXTS, Case

TEXTS |= {
    "one": "return 1",
    "get": "return redis.call('GET', KEYS[1])",
    "any": "return redis.call(ARGV[1], KEYS[1], unpack(ARGV, 2))",
    "fixed_window": """
local count = redis.call('INCR', KEYS[1])
if count == 1 then redis.call('PEXPIRE', KEYS[1], ARGV[1]) end
return {count, redis.call('PTTL', KEYS[1])}
""",
    "token_bucket": """
local rate, size, cost = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3])
local time = redis.call('TIME')
local now = time[1] + time[2] / 1e6
local state = redis.call('HMGET', KEYS[1], 'tokens', 'at')
local tokens = math.min(size, (tonumber(state[1]) or size) + math.max(0, now - (tonumber(state[2]) or now)) * rate)
local allowed = tokens >= cost
if allowed then tokens = tokens - cost end
redis.call('HSET', KEYS[1], 'tokens', tokens, 'at', now)
redis.call('EXPIRE', KEYS[1], 3600)
return {allowed and 1 or 0, math.floor(tokens)}
""",
    "cell_rate": """
local time = redis.call('TIME')
local now = time[1] - 1600000000 + time[2] / 1e6
local step = ARGV[2] / ARGV[1]
local due = math.max(tonumber(redis.call('GET', KEYS[1])) or now, now) + step
local wait = due - now - step * ARGV[3]
if wait > 0 then return {0, tostring(wait), tostring(due - now)} end
redis.call('SET', KEYS[1], due, 'EX', math.ceil(due - now) + 600)
return {1, tostring(-1), tostring(due - now)}
""",
    "unlock": "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0",
    "enter": """
if redis.call('EXISTS', KEYS[1]) == 1 and redis.call('HEXISTS', KEYS[1], ARGV[1]) == 0 then return redis.call('PTTL', KEYS[1]) end
redis.call('HINCRBY', KEYS[1], ARGV[1], 1)
redis.call('PEXPIRE', KEYS[1], ARGV[2])
""",
    "leave": """
if redis.call('HEXISTS', KEYS[1], ARGV[1]) == 0 then return false end
if redis.call('HINCRBY', KEYS[1], ARGV[1], -1) > 0 then return 0 end
redis.call('DEL', KEYS[1])
redis.call('PUBLISH', ARGV[2], 'free')
return 1
""",
    "json_large": "[" + ",".join(f'{{"id":{n},"name":"item number {n}","tags":["a","b"],"price":{n}.25}}' for n in range(100)) + "]",
    "json_decode": "return #cjson.decode(ARGV[1])",
    "json_encode": """
local items = {}
for n = 1, 100 do items[n] = {id = n, name = 'some item', price = n + 0.25} end
return #cjson.encode(items)
""",
    "msgpack": """
local items = {}
for n = 1, tonumber(ARGV[1]) do items[n] = {id = n, name = 'some item', price = n + 0.25} end
return #cmsgpack.unpack(cmsgpack.pack(items))
""",
    "hash_to_json": """
local flat, item = redis.call('HGETALL', KEYS[1]), {}
for at = 1, #flat, 2 do item[flat[at]] = flat[at + 1] end
return cjson.encode(item)
""",
    "pass_range": "return redis.call('LRANGE', KEYS[1], 0, ARGV[1])",
    "many_calls": "local sum = 0 for n = 1, 100 do sum = sum + redis.call('HINCRBY', KEYS[1], 'f0000003', 0) end return sum",
    "compute": "local sum = 0 for n = 1, 5000 do sum = (sum + n * n) % 1000003 end return sum",
    "strings": """
local parts = {}
for word in string.gmatch(ARGV[1], '%a+') do parts[#parts + 1] = string.format('%s=%d', word:upper(), #word) end
return #(table.concat(parts, ','):gsub('=', ':'))
""",
    "sort_table": "local all = {} for n = 1, 200 do all[n] = n * 7919 % 1009 end table.sort(all, function(a, b) return a > b end) return all[1]",
    "pcall_error": "return type(redis.pcall('INCR', KEYS[1]))",
    "move_due": """
local due = redis.call('ZRANGEBYSCORE', KEYS[1], '-inf', '+inf', 'LIMIT', 0, 20, 'WITHSCORES')
for at = 1, #due, 2 do redis.call('ZREM', KEYS[1], due[at]) redis.call('ZADD', KEYS[1], due[at + 1] + 1000000, due[at]) end
return #due
""",
    "library": """#!lua name=shop
redis.register_function('one', function() return 1 end)
redis.register_function{function_name = 'read', flags = {'no-writes'}, callback = function(keys) return redis.call('HGETALL', keys[1]) end}
redis.register_function('limit', function(keys, args)
  local count = redis.call('INCR', keys[1])
  if count == 1 then redis.call('PEXPIRE', keys[1], args[1]) end
  return count
end)
redis.register_function('transfer', function(keys, args)
  if tonumber(redis.call('GET', keys[1])) < -1e9 then return 0 end
  redis.call('DECRBY', keys[1], args[1])
  return redis.call('INCRBY', keys[2], args[1])
end)
redis.register_function('store', function(keys, args) return redis.call('SET', keys[1], args[1]) end)
""",
}

CASES = [
    # string
    Case("string/get-32", "GET @key"),
    Case("string/set-32", "SET @key <32>"),
    Case("string/set-ex", "SET @ttl <32> EX {a:3600-86400}"),
    Case("string/set-new-nx-px", "SET t:{n} <32> NX PX 600000", after="DEL t:{n}"),
    Case("string/set-other-length", "SET @key <45>", after="SET @key <32>"),
    Case("string/set-1k", "SET @v1k <1000>"),
    Case("string/get-16k", "GET @v16k"),
    Case("string/set-16k", "SET @v16k <16000>"),
    Case("string/mget-10", "MGET [10 @key]"),
    Case("string/mget-200", "MGET [200 @key]"),
    Case("string/mget-20-of-1k", "MGET [20 @v1k]"),
    Case("string/msetnx-5", "MSETNX [5 t:{n}:{j} <32>]", after="DEL [5 t:{n}:{j}]"),
    Case("string/msetex-10", "MSETEX 10 [10 @ttl <32>] EX 7200"),
    Case("string/incr", "INCR @int"),
    Case("string/append-20", "APPEND @v200 <20>", after="SET @v200 <200>"),
    Case("string/append-log", "APPEND t:{a:100} <100>", after="DEL t:{a:100}"),
    Case("string/getrange-of-256k", "GETRANGE @v256k 1000 1099"),
    Case("string/getex", "GETEX @ttl EX {a:3600-86400}"),
    Case("string/getdel", "GETDEL t:{n}", before="SET t:{n} <32>"),
    Case("string/set-get-1k", "SET @v1k <1000> GET"),
    Case("string/delex", "DELEX t:{n} IFEQ token{n}", before="SET t:{n} token{n}"),
    Case("string/lcs-200-by-1k", "LCS @v200 @v1k LEN"),
    # bitmap
    Case("bitmap/setbit-128", "SETBIT @b128 {a:1024} {b:2}"),
    Case("bitmap/getbit-128k", "GETBIT @b128k {a:1000000}"),
    Case("bitmap/bitcount-128", "BITCOUNT @b128"),
    Case("bitmap/bitcount-128k", "BITCOUNT @b128k"),
    Case("bitmap/bitpos-128k", "BITPOS @zeros 1"),
    Case("bitmap/bitop-or-7-of-128k", "BITOP OR t:{a:20} [7 @b128k]"),
    Case("bitmap/bitop-not-128k", "BITOP NOT t:{a:20} @b128k"),
    Case("bitmap/bitop-diff-128k", "BITOP DIFF t:{a:20} @b128k @b128k'"),
    Case("bitmap/bitfield-ro-16", "BITFIELD_RO @b128 [16 GET u16 {a:1000}]"),
    # keys
    Case("keys/exists", "EXISTS @key"),
    Case("keys/del", "DEL t:{n}", before="SET t:{n} <32>"),
    Case("keys/expire-first", "EXPIRE @key {a:3600-86400}", after="PERSIST @key"),
    Case("keys/ttl", "PTTL @ttl"),
    Case("keys/persist", "PERSIST @key", before="EXPIRE @key 7200"),
    Case("keys/touch-10", "TOUCH [10 @key]"),
    Case("keys/rename", "RENAME t:{n} u:{n}", before="SET t:{n} <32>", after="DEL u:{n}"),
    Case("keys/rename-16k", "RENAME t:{n} u:{n}", before="SET t:{n} <16000>", after="DEL u:{n}", most=1500),
    Case("keys/object-encoding", "OBJECT ENCODING @key"),
    Case("keys/memory-usage-hash", "MEMORY USAGE @h10"),
    Case("keys/unlink-set-1000", "UNLINK t:{n}", before="SADD t:{n} [1000 member{j}]", most=150),
    Case("keys/del-hash-10", "DEL t:{n}", before="HSET t:{n} [10 f{j} <16>]", most=15000),
    Case("keys/dbsize", "DBSIZE", setup="EXISTS @key"),
    # scan
    Case("scan/all-by-100", "SCAN CURSOR COUNT 100", setup="EXISTS @few", kind="scan"),
    Case("scan/match-by-1000", "SCAN CURSOR MATCH few:*77 COUNT 1000", setup="EXISTS @few", kind="scan"),
    Case("scan/keys-all", "KEYS *", setup="EXISTS @few"),
    Case("scan/hscan-5k", "HSCAN @h5k CURSOR COUNT 200", kind="scan"),
    Case("scan/sscan-5k", "SSCAN @s5k CURSOR COUNT 200", kind="scan"),
    Case("scan/hscan-100-match", "HSCAN @h100 0 MATCH f*7"),
    # hash
    Case("hash/hget-10", "HGET @h10 f{a:10}"),
    Case("hash/hget-100", "HGET @h100 f{a:100}"),
    Case("hash/hset-10", "HSET @h10 f{a:10} <16>"),
    Case("hash/hset-100", "HSET @h100 f{a:100} <16>"),
    Case("hash/hset-5k", "HSET @h5k f{a:5000} <16>"),
    Case("hash/hset-new-10", "HSET t:{n} [10 f{j} <16>]", after="DEL t:{n}"),
    Case("hash/hset-new-100", "HSET t:{n} [100 f{j} <16>]", after="DEL t:{n}"),
    Case("hash/hset-new-wide", "HSET t:{n} [8 f{j} <10>] data <300>", after="DEL t:{n}"),
    Case("hash/add-and-delete-100", "HSET @h100 new{n} <16> ; HDEL @h100 new{n}"),
    Case("hash/add-and-delete-5k", "HSETNX @h5k new{n} <16> ; HDEL @h5k new{n}"),
    Case("hash/hmget-3-of-10", "HMGET @h10 [3 f{a:10}]"),
    Case("hash/hmget-50-of-5k", "HMGET @h5k [50 f{a:5000}]"),
    Case("hash/hgetall-10", "HGETALL @h10"),
    Case("hash/hgetall-100", "HGETALL @h100"),
    Case("hash/hkeys-100", "HKEYS @h100"),
    Case("hash/hvals-5k", "HVALS @h5k"),
    Case("hash/hincrby-20", "HINCRBY @hint f{a:20} 1"),
    Case("hash/hexists-missing-100", "HEXISTS @h100 f{a:200-300}"),
    Case("hash/hrandfield-10-of-100", "HRANDFIELD @h100 10 WITHVALUES"),
    Case("hash/hrandfield-10-of-5k", "HRANDFIELD @h5k 10"),
    # field-ttl
    Case("field-ttl/hexpire-10", "HEXPIRE @ht10 {a:3600-86400} FIELDS 1 f{b:10}"),
    Case("field-ttl/hexpire-100", "HEXPIRE @ht100 {a:3600-86400} FIELDS 1 f{b:100}"),
    Case("field-ttl/hget-100", "HGET @ht100 f{a:100}"),
    Case("field-ttl/hgetall-10", "HGETALL @ht10"),
    Case("field-ttl/hgetall-2k", "HGETALL @ht2k"),
    Case("field-ttl/hsetex-10", "HSETEX @ht10 EX {a:3600-86400} FIELDS 1 f{b:10} <16>"),
    Case("field-ttl/hsetex-100", "HSETEX @ht100 EX {a:3600-86400} FIELDS 1 f{b:100} <16>"),
    Case("field-ttl/hsetex-new-5", "HSETEX t:{n} EX 7200 FIELDS 5 [5 f{j} <16>]", after="DEL t:{n}"),
    # list
    Case("list/push-pop-10", "LPUSH @l10 element-number-{n} ; RPOP @l10"),
    Case("list/push-pop-100", "RPUSH @l100 element-number-{n} ; LPOP @l100"),
    Case("list/push-pop-empty", "LPUSH t:{a:10000} <200> ; RPOP t:{a:10000}"),
    Case("list/push-pop-16k", "RPUSH t:{a:100} <16000> ; LPOP t:{a:100}"),
    Case("list/push-pop-50", "RPUSH @l10k [50 element-number-{j}] ; LPOP @l10k 50"),
    Case("list/push-trim-10k", "LPUSH @l10k element-number-{n} ; LTRIM @l10k 0 9999"),
    Case("list/rpush-new-100", "RPUSH t:{n} [100 <20>]", after="DEL t:{n}"),
    Case("list/lrange-10", "LRANGE @l10 0 -1"),
    Case("list/lrange-page-of-10k", "LRANGE @l10k 5000 5019"),
    Case("list/lrange-10k", "LRANGE @l10k 0 -1"),
    Case("list/lrange-wide", "LRANGE @lwide 0 99"),
    Case("list/lindex-10k", "LINDEX @l10k {a:10000}"),
    Case("list/lset-10k", "LSET @l10k {a:10000} element-number-{a:10000}"),
    Case("list/llen", "LLEN @l10"),
    Case("list/linsert-lrem-100", "LINSERT @lfixed BEFORE element-number-{a:100} new{n} ; LREM @lfixed 1 new{n}"),
    Case("list/lrem-missing-10k", "LREM @l10k 0 element-number-9999999"),
    Case("list/lmove-between", "LMOVE @l10k @l10k' RIGHT LEFT"),
    Case("list/lmpop-of-3", "LMPOP 3 none:{n} other:{n} @l10k LEFT COUNT 5", after="RPUSH @l10k [5 element-number-{j}]"),
    # set
    Case("set/sismember-10", "SISMEMBER @s10 member{a:20}"),
    Case("set/sismember-100", "SISMEMBER @s100 member{a:200}"),
    Case("set/add-remove-10", "SADD @s10 new{n} ; SREM @s10 new{n}"),
    Case("set/add-remove-100", "SADD @s100 new{n} ; SREM @s100 new{n}"),
    Case("set/remove-add-ints", "SREM @si300 {a:300} ; SADD @si300 {a:300}"),
    Case("set/sadd-new-20", "SADD t:{n} [20 member{j}]", after="DEL t:{n}"),
    Case("set/sadd-new-200-ints", "SADD t:{n} [200 {a:9999999}]", after="DEL t:{n}"),
    Case("set/sadd-new-2000", "SADD t:{n} [2000 member{j}]", after="DEL t:{n}"),
    Case("set/smembers-100", "SMEMBERS @s100"),
    Case("set/smembers-ints", "SMEMBERS @si300"),
    Case("set/smembers-5k", "SMEMBERS @s5k"),
    Case("set/spop-20-of-100", "SPOP t:{n} 20", before="SUNIONSTORE t:{n} @s100", after="DEL t:{n}", most=1000),
    Case("set/srandmember-5k", "SRANDMEMBER @s5k"),
    Case("set/srandmember-10-of-100", "SRANDMEMBER @s100 10"),
    Case("set/sinter-50", "SINTER @sr50 @sr50'"),
    Case("set/sinter-ints", "SINTER @sri200 @sri200'"),
    Case("set/sinter-2k", "SINTER @sr2k @sr2k'"),
    Case("set/sintercard-30k", "SINTERCARD 2 @sr30k @sr30k'"),
    Case("set/sinterstore-2k", "SINTERSTORE u:{a:50} @sr2k @sr2k'"),
    Case("set/sunion-50", "SUNION @sr50 @sr50'"),
    Case("set/sunionstore-30k", "SUNIONSTORE u:{a:2} @sr30k @sr30k'"),
    Case("set/sdiff-50", "SDIFF @sr50 @sr50'"),
    Case("set/sdiffstore-ints", "SDIFFSTORE u:{a:50} @sri200 @sri200'"),
    # zset
    Case("zset/zscore-10", "ZSCORE @z10 member{a:10}"),
    Case("zset/zscore-100", "ZSCORE @z100 member{a:100}"),
    Case("zset/zadd-100", "ZADD @z100 170000{a:100} member{b:100}"),
    Case("zset/zadd-100-fractions", "ZADD @zf100 1{a:100}.37 member{b:100}"),
    Case("zset/zadd-5k", "ZADD @z5k {a:1000000} member{b:5000}"),
    Case("zset/zincrby-5k", "ZINCRBY @z5k 1 member{a:5000}"),
    Case("zset/zadd-new-1", "ZADD t:{n} 170000{n} member{n}", after="DEL t:{n}"),
    Case("zset/zadd-new-100", "ZADD t:{n} [100 {a:100000} member{j}]", after="DEL t:{n}"),
    Case("zset/add-popmin-5k", "ZADD @z5k -{n} new{n} ; ZPOPMIN @z5k"),
    Case("zset/add-popmax-10", "ZADD @z10 {n} new{n} ; ZPOPMAX @z10"),
    Case("zset/add-zmpop-long-members", "ZADD t:{a:1000} {n} <300> ; ZMPOP 1 t:{a:1000} MIN"),
    Case("zset/zrevrank-100k", "ZREVRANK @zf100k member{a:100000}"),
    Case("zset/zmscore-20-of-5k", "ZMSCORE @z5k [20 member{a:5000}]"),
    Case("zset/zrange-10-scores", "ZRANGE @z10 0 -1 WITHSCORES"),
    Case("zset/top-10-of-100k", "ZREVRANGE @zf100k 0 9 WITHSCORES"),
    Case("zset/zrange-5k-resp3", "ZRANGE @z5k 0 -1 WITHSCORES", hello="HELLO 3"),
    Case("zset/byscore-20-of-100", "ZRANGEBYSCORE @z100 170000{a:80} +inf LIMIT 0 20"),
    Case("zset/byscore-offset-of-100k", "ZREVRANGEBYSCORE @zf100k +inf -inf LIMIT {a:50000} 10"),
    Case("zset/bylex-10-of-5k", "ZRANGEBYLEX @zlex (member{a:4900} + LIMIT 0 10"),
    Case("zset/zlexcount-5k", "ZLEXCOUNT @zlex (member{a:4900} +"),
    Case("zset/zremrangebyscore-50", "ZREMRANGEBYSCORE t:{n} 0 49", before="ZADD t:{n} [200 {j} member{j}]", after="DEL t:{n}", most=500),
    Case("zset/add-trim-100", "ZADD @z100 -{n} new{n} ; ZREMRANGEBYRANK @z100 0 -101"),
    Case("zset/zrandmember-10-of-5k", "ZRANDMEMBER @z5k 10 WITHSCORES"),
    Case("zset/zrangestore-5k", "ZRANGESTORE u:{a:10} @z5k 0 -1"),
    Case("zset/zunion-50", "ZUNION 2 @zr50 @zr50' WITHSCORES"),
    Case("zset/zunionstore-50", "ZUNIONSTORE u:{a:100} 2 @zr50 @zr50'"),
    Case("zset/zinterstore-2k", "ZINTERSTORE u:{a:10} 2 @zr2k @zr2k' AGGREGATE MAX"),
    Case("zset/zinterstore-set-with-100k", "ZINTERSTORE u:{a:100} 2 @sr50 @zf100k"),
    Case("zset/zintercard-2k", "ZINTERCARD 2 @zr2k @zr2k'"),
    Case("zset/zdiffstore-50", "ZDIFFSTORE u:{a:100} 2 @zr50 @zr50'"),
    # stream
    Case("stream/xadd-about", "XADD @xadd MAXLEN ~ 200 * kind click user {n} page <24>"),
    Case("stream/xadd-exact", "XADD @xadd MAXLEN 50 * kind click user {n} page <24>"),
    Case("stream/xadd-new", "XADD t:{n} * kind click user {n}", after="DEL t:{n}", most=10000),
    Case("stream/xadd-idempotent", "XADD t:{a:100} IDMP producer id{n} * kind click user {n}", after="DEL t:{a:100}"),
    Case("stream/xlen", "XLEN @x10"),
    Case("stream/xrange-1-of-2k", "XRANGE @x2k 170000{a:2000} + COUNT 1"),
    Case("stream/xrange-200-of-2k", "XRANGE @x2k 170000{a:1800} + COUNT 200"),
    Case("stream/xrevrange-last", "XREVRANGE @x2k + - COUNT 1"),
    Case("stream/xread-10", "XREAD COUNT 10 STREAMS @x2k 170000{a:1990}"),
    Case("stream/xread-5-streams", "XREAD COUNT 2 STREAMS [5 @x10] 0 0 0 0 0"),
    Case("stream/xreadgroup-1", "XREADGROUP GROUP g c COUNT 1 STREAMS @xgroup >", before="XADD @xgroup MAXLEN ~ 200 900000{n}-0 body <50>", after="XACK @xgroup g 900000{n}-0"),
    Case("stream/xack-1", "XACK @xgroup g 900000{n}-0", before="XADD @xgroup MAXLEN ~ 200 900000{n}-0 body <50> ; XREADGROUP GROUP g c STREAMS @xgroup >"),
    Case("stream/xackdel-1", "XACKDEL @xgroup g IDS 1 900000{n}-0", before="XADD @xgroup 900000{n}-0 body <50> ; XREADGROUP GROUP g c STREAMS @xgroup >", after="XACK @xgroup g 900000{n}-0"),
    Case("stream/xdel", "XDEL t:{a:100} 900000{n}-0", before="XADD t:{a:100} 900000{n}-0 body <50>", after="DEL t:{a:100}"),
    Case("stream/xpending-50", "XPENDING @xpending g 170000{a:900} + 50"),
    Case("stream/xclaim-1", "XCLAIM @xpending g c{a:10} 0 170000{b:1000}-0"),
    Case("stream/xautoclaim-25", "XAUTOCLAIM @xpending g c{a:10} 0 170000{b:900}-0 COUNT 25"),
    Case("stream/xreadgroup-history", "XREADGROUP GROUP g c{a:10} COUNT 20 STREAMS @xpending 0"),
    Case("stream/xinfo-stream", "XINFO STREAM @x2k"),
    Case("stream/xinfo-groups", "XINFO GROUPS @xpending"),
    # geo
    Case("geo/geoadd-50", "GEOADD @g50 13.{a:9999999} 52.{b:9999999} place{c:50}"),
    Case("geo/geoadd-50k", "GEOADD @g50k 13.{a:9999999} 52.{b:9999999} place{c:50000}"),
    Case("geo/geohash", "GEOHASH @g50k place{a:50000}"),
    Case("geo/search-50", "GEOSEARCH @g50 FROMLONLAT 13.{a:9999999} 52.{b:9999999} BYRADIUS 20 km ASC"),
    Case("geo/search-1km", "GEOSEARCH @g50k FROMLONLAT 13.{a:9999999} 52.{b:9999999} BYRADIUS 1 km WITHDIST WITHCOORD"),
    Case("geo/search-box", "GEOSEARCH @g50k FROMLONLAT 13.{a:9999999} 52.{b:9999999} BYBOX 5 5 km"),
    Case("geo/searchstore", "GEOSEARCHSTORE u:{c:50} @g50k FROMLONLAT 13.{a:9999999} 52.{b:9999999} BYRADIUS 3 km STOREDIST"),
    # hll
    Case("hll/pfadd-20", "PFADD @p20 user{a:30}"),
    Case("hll/pfadd-500", "PFADD @p500 user{a:600}"),
    Case("hll/pfadd-new-200", "PFADD t:{n} [200 user{j}]", after="DEL t:{n}"),
    Case("hll/pfcount-cached", "PFCOUNT @pdense", before="PFCOUNT @pdense"),
    Case("hll/add-count-sparse", "PFADD t:{a:500} user{n} ; PFCOUNT t:{a:500}", after="DEL t:{a:500}"),
    Case("hll/pfcount-7-sparse", "PFCOUNT [7 @p20]"),
    Case("hll/pfmerge-7-dense", "PFMERGE u:{a:100} [7 @pdense]"),
    Case("hll/pfmerge-sparse", "PFMERGE t:{n} @p500 @p20", after="DEL t:{n}"),
    # array
    Case("array/arget-10", "ARGET @a10 {a:10}"),
    Case("array/arget-10k", "ARGET @a10k {a:10000}"),
    Case("array/arset-other-length", "ARSET @a10k {a:10000} <35>", after="ARSET @a10k {a:10000} <20>"),
    Case("array/arset-ints", "ARSET @aint {a:10000} {b:100000}"),
    Case("array/arset-new-100", "ARSET t:{n} 0 [100 <20>]", after="DEL t:{n}"),
    Case("array/armget-20", "ARMGET @a10k [20 {a:10000}]"),
    Case("array/armset-20", "ARMSET @a10k [20 {a:10000} <20>]"),
    Case("array/argetrange-100", "ARGETRANGE @a10k 5000 5099"),
    Case("array/arinsert", "ARINSERT t:{a:100} <40>", after="DEL t:{a:100}"),
    Case("array/arlastitems-20", "ARLASTITEMS @aring 20 REV"),
    Case("array/arop-sum-10k", "AROP @aint 0 9999 SUM"),
    Case("array/argrep-regex-10k", "ARGREP @a10k - + RE [a-e]_7[0-9]7"),
    Case("array/ardelrange-500", "ARDELRANGE t:{n} 100 599", before="ARSET t:{n} 0 [1000 <20>]", after="DEL t:{n}", most=200),
    # sort
    Case("sort/100-ints", "SORT @lint"),
    Case("sort/10k-ints", "SORT @lint10k DESC"),
    Case("sort/set-2k-alpha", "SORT @sr2k ALPHA LIMIT 0 100"),
    Case("sort/by-keys", "SORT @lids BY weight:*", setup="EXISTS @weight"),
    Case("sort/by-and-get-fields", "SORT @lids BY object:*->rank GET # GET object:*->name", setup="EXISTS @weight"),
    Case("sort/store", "SORT @lint STORE u:{a:100}"),
    # dump
    Case("dump/dump-32", "DUMP @key"),
    Case("dump/dump-16k", "DUMP @v16k"),
    Case("dump/dump-zset-5k", "DUMP @z5k"),
    Case("dump/dump-list-10k", "DUMP @l10k"),
    Case("dump/restore-32", "RESTORE @key 0 dump:key:0000000 REPLACE"),
    Case("dump/restore-hash-100", "RESTORE @h100 0 dump:h100:0000000 REPLACE"),
    Case("dump/restore-set-5k", "RESTORE @s5k 0 dump:s5k:0000000 REPLACE"),
    Case("dump/restore-zset-5k", "RESTORE @z5k 0 dump:z5k:0000000 REPLACE"),
    Case("dump/copy-32", "COPY @key t:{a:10000} REPLACE"),
    Case("dump/copy-hash-100", "COPY @h100 t:{a:1000} REPLACE"),
    Case("dump/copy-set-5k", "COPY @s5k t:{a:10} REPLACE"),
    Case("dump/copy-list-10k", "COPY @l10k t:{a:10} REPLACE"),
    # pubsub
    Case("pubsub/nobody", "PUBLISH room:{a:1000} <100>"),
    Case("pubsub/to-1", "PUBLISH room:{a:10} <100>", listeners=(10, "SUBSCRIBE room:{n}")),
    Case("pubsub/to-100-unpipelined", "PUBLISH room <100>", listeners=(100, "HELLO 3 ; SUBSCRIBE room"), depth=1, connections=1),
    Case("pubsub/50k-channels", "PUBLISH room:{a:10}:{b:5000} <100>", listeners=(10, "SUBSCRIBE [5000 room:{n}:{j}]")),
    Case("pubsub/1-pattern", "PUBLISH room:{a:1000} <100>", listeners=(5, "PSUBSCRIBE room:*")),
    Case("pubsub/100-inner-patterns", "PUBLISH room:{a:1000}:user{b:100} <100>", listeners=(1, "PSUBSCRIBE [100 *:user{j}]")),
    Case("pubsub/spublish-to-10", "SPUBLISH room <100>", listeners=(10, "SSUBSCRIBE room")),
    Case("pubsub/subscribe-and-leave", "SUBSCRIBE reply:{n} ; UNSUBSCRIBE reply:{n}"),
    Case("pubsub/channels-of-10k", "PUBSUB CHANNELS room:0000003:*", idle=(10, "SUBSCRIBE [1000 room:{n}:{j}]")),
    # events
    Case("events/set-unheard", "SET @key <32>", config={"notify-keyspace-events": "KEA"}),
    Case("events/set-heard", "SET @key <32>", config={"notify-keyspace-events": "KEA"}, listeners=(1, "PSUBSCRIBE __key*__:*")),
    Case("events/push-pop-heard", "LPUSH t:{a:1000} <32> ; RPOP t:{a:1000}", config={"notify-keyspace-events": "Elg"}, listeners=(1, "PSUBSCRIBE __keyevent*")),
    Case("events/monitor", "SET @key <32> ; GET @key'", listeners=(1, "MONITOR")),
    # tracking
    Case("tracking/get", "GET @key", hello="HELLO 3 ; CLIENT TRACKING on", after="SET @key <32>"),
    Case("tracking/get-and-set", "GET @key ; SET @key <32>", hello="HELLO 3 ; CLIENT TRACKING on"),
    Case("tracking/other-prefixes", "SET @key <32>", listeners=(10, "HELLO 3 ; CLIENT TRACKING on BCAST [20 PREFIX other:{n}:{j}]")),
    Case("tracking/optin", "CLIENT CACHING yes ; HGETALL @h10", hello="HELLO 3 ; CLIENT TRACKING on OPTIN", after="HSET @h10 f0000000 <16>"),
    # blocking
    Case("blocking/blpop", "RPUSH q:{n} <100>", waits="BLPOP q:{n} 0"),
    Case("blocking/brpop-3-queues", "LPUSH low <100>", waits="BRPOP high middle low 100"),
    Case("blocking/xreadgroup", "XADD jobs:0000000 MAXLEN ~ 1000 * body <100>", waits="XREADGROUP GROUP g c{a:64} COUNT 1 BLOCK 0 NOACK STREAMS jobs:0000000 >", setup="XGROUP CREATE jobs:0000000 g $ MKSTREAM"),
    Case("blocking/brpop-not-waiting", "LPUSH low <100> ; BRPOP high middle low 100"),
    # multi
    Case("multi/incr-expire", "MULTI ; INCR @int ; EXPIRE @int 7200 ; EXEC"),
    Case("multi/one-get", "MULTI ; GET @key ; EXEC"),
    Case("multi/5000-sets", "MULTI ; [5000 SET @key <32> ;] EXEC"),
    Case("multi/10-sets-of-1k", "MULTI ; [10 SET @v1k <1000> ;] EXEC"),
    Case("multi/watch", "WATCH @int ; GET @int ; MULTI ; SET @int {a:100000} ; EXEC"),
    Case("multi/sliding-window", "MULTI ; ZREMRANGEBYSCORE w:{a:2000} 0 {n} ; ZADD w:{a:2000} {n} m{n} ; ZCARD w:{a:2000} ; EXPIRE w:{a:2000} 600 ; EXEC"),
    Case("multi/set-and-publish", "MULTI ; SETEX @ttl 7200 <32> ; PUBLISH done <32> ; EXEC", listeners=(1, "SUBSCRIBE done")),
    # lua
    Case("lua/return-1", "EVALSHA #one 0"),
    Case("lua/get", "EVALSHA #get 1 @key"),
    Case("lua/eval-with-body", "EVAL $token_bucket 1 bucket:{a:50000} 10 100 1"),
    Case("lua/fixed-window", "EVALSHA #fixed_window 1 window:{a:100000} 600000"),
    Case("lua/token-bucket", "EVALSHA #token_bucket 1 bucket:{a:50000} 10 100 1"),
    Case("lua/cell-rate", "EVALSHA #cell_rate 1 cell:{a:100000} 100 60 20"),
    Case("lua/lock-and-unlock", "SET lock:{n} token{n} NX PX 30000 ; EVALSHA #unlock 1 lock:{n} token{n}"),
    Case("lua/reentrant-lock", "EVALSHA #enter 1 lock:{n} owner{n} 30000 ; EVALSHA #leave 1 lock:{n} owner{n} channel:{n}"),
    Case("lua/cjson-decode-6k", "EVALSHA #json_decode 0 $json_large"),
    Case("lua/cjson-encode-100", "EVALSHA #json_encode 0"),
    Case("lua/cmsgpack-3", "EVALSHA #msgpack 0 3"),
    Case("lua/hash-to-json", "EVALSHA #hash_to_json 1 @h100"),
    Case("lua/pass-1000-elements", "EVALSHA_RO #pass_range 1 @l10k 999"),
    Case("lua/100-calls", "EVALSHA #many_calls 1 @hint"),
    Case("lua/arithmetic", "EVALSHA #compute 0"),
    Case("lua/strings", "EVALSHA #strings 0 <1000>"),
    Case("lua/table-sort", "EVALSHA #sort_table 0"),
    Case("lua/pcall-error", "EVALSHA #pcall_error 1 @key"),
    Case("lua/move-20-due", "EVALSHA #move_due 1 @z5k"),
    Case("lua/one-pfadd", "EVALSHA #any 1 @pdense PFADD user{n}"),
    Case("lua/new-body-each-time", "EVAL return({n}) 0"),
    Case("lua/script-exists-load", "SCRIPT LOAD $token_bucket ; SCRIPT EXISTS #token_bucket"),
    # function
    Case("function/return-1", "FCALL one 0", setup="FUNCTION LOAD REPLACE $library"),
    Case("function/limit", "FCALL limit 1 window:{a:100000} 600000", setup="FUNCTION LOAD REPLACE $library"),
    Case("function/store-1k", "FCALL store 1 @v1k <1000>", setup="FUNCTION LOAD REPLACE $library"),
    Case("function/load", "FUNCTION LOAD REPLACE $library"),
    Case("function/list", "FUNCTION LIST WITHCODE", setup="FUNCTION LOAD REPLACE $library"),
    # admin
    Case("admin/ping", "PING"),
    Case("admin/echo-1k", "ECHO <1000>"),
    Case("admin/info", "INFO", setup="EXISTS @key"),
    Case("admin/info-all", "INFO everything", setup="EXISTS @key"),
    Case("admin/info-replication", "INFO replication"),
    Case("admin/info-server", "INFO server"),
    Case("admin/info-500-clients", "INFO clients", idle=(500, "")),
    Case("admin/client-list-500", "CLIENT LIST", idle=(500, "CLIENT SETNAME worker{n}")),
    Case("admin/command", "COMMAND"),
    Case("admin/command-docs", "COMMAND DOCS"),
    Case("admin/command-info", "COMMAND INFO get set hset"),
    Case("admin/config-get", "CONFIG GET maxmemory"),
    Case("admin/config-get-all", "CONFIG GET *"),
    Case("admin/config-set", "CONFIG SET slowlog-max-len {a:100-200}"),
    Case("admin/role", "ROLE"),
    Case("admin/acl-get-and-set", "GET @key ; SET @key <32>", setup="ACL SETUSER app reset on >secret +get +set +ping [20 ~other{j}:*] ~key:*", hello="AUTH app secret"),
    Case("admin/info-with-expiring-keys", "INFO", setup="EXISTS @ttl", flags="--databases 16"),
    # connect
    Case("connect/ping", "PING", kind="connect", most=400),
    Case("connect/hello-auth", "HELLO 3 AUTH app secret SETNAME web ; CLIENT SETINFO LIB-NAME some-client ; CLIENT SETINFO LIB-VER 1.2.3 ; GET none:{n}", setup="ACL SETUSER app reset on >secret allcommands allkeys", kind="connect", most=400),
    Case("connect/subscribe", "SUBSCRIBE room:{n}", kind="connect", most=400),
    Case("connect/auth-again", "AUTH app secret", setup="ACL SETUSER app reset on >secret allcommands allkeys"),
    Case("connect/hello-reset", "HELLO 3 ; RESET"),
    # logged
    Case("logged/set-ex", "SET @ttl <32> EX 7200", flags="--appendonly yes"),
    Case("logged/set-16k", "SET @v16k <16000>", flags="--appendonly yes", most=500),
    Case("logged/xadd", "XADD @xadd MAXLEN ~ 200 * kind click user {n} page <24>", flags="--appendonly yes"),
    Case("logged/multi", "MULTI ; INCR @int ; EXPIRE @int 7200 ; EXEC", flags="--appendonly yes"),
    Case("logged/token-bucket", "EVALSHA #token_bucket 1 bucket:{a:50000} 10 100 1", flags="--appendonly yes"),
    # evict
    Case("evict/lru", "SET a:{n} <100>", setup="EXISTS @cache", flags="--maxmemory 40mb --maxmemory-policy allkeys-lru"),
    Case("evict/lru-4k", "SET b:{n} <4000>", setup="EXISTS @cache", flags="--maxmemory 41mb --maxmemory-policy allkeys-lru"),
    Case("evict/volatile-lru", "SET a:{n} <100> EX {a:3600-86400}", setup="EXISTS @cache", flags="--maxmemory 40mb --maxmemory-policy volatile-lru"),
    Case("evict/random-hashes", "HSET a:{n} [10 f{j} <16>]", setup="EXISTS @hcache", flags="--maxmemory 40mb --maxmemory-policy allkeys-random"),
    # job
    Case("job/start", job="start"),
    Case("job/bgsave-strings", "@ttl", job="bgsave"),
    Case("job/bgsave-large-collections", "@h5k @z5k", job="bgsave"),
    Case("job/load-rdb-1k", "@v1k", job="load_rdb"),
    Case("job/load-rdb-strings", "@ttl", job="load_rdb"),
    Case("job/load-rdb-large-collections", "@h5k @z5k", job="load_rdb"),
    Case("job/load-rdb-lists-and-streams", "@l10k @xpending", job="load_rdb"),
    Case("job/load-aof-mixed", "@mixed", job="load_aof"),
    Case("job/full-sync-strings", "@ttl", job="full_sync"),
    Case("job/full-sync-mixed", "@mixed", job="full_sync"),
    Case("job/replica-strings", "@few", job="replica"),
    Case("job/replica-transactions", "@units", job="replica"),
    Case("job/expire-strings", "@gone", job="expire"),
    Case("job/expire-sorted-sets", "@zgone", job="expire"),
    Case("job/flushall-async-mixed", "@mixed", job="flush_async"),
    Case("job/flushall-large-collections", "@h5k @s5k", job="flush"),
]

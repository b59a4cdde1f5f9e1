"""The data that the cases share, and the form of a case. templates.py explains the notation."""

import dataclasses


@dataclasses.dataclass
class Case:
    name: str
    timed: str = ""  # the commands of one repetition; for a job, its data
    before: str = ""  # untimed commands for each repetition, with the same numbers, before the turn
    after: str = ""  # the same after the turn, to leave the data as it was
    setup: str = ""  # commands that run once
    hello: str = ""  # the first commands of each connection
    listeners: tuple[int, str] = (0, "")  # further connections that only read, and their first commands
    idle: tuple[int, str] = (0, "")  # the same for connections that get nothing
    waits: str = ""  # a blocking command, which a connection of its own sends before each repetition
    kind: str = ""  # "connect": a new connection for each repetition. "scan": a repetition follows CURSOR to the end
    config: dict[str, object] = dataclasses.field(default_factory=dict)  # parameters during the case
    flags: str = ""  # further flags of the servers
    connections: int = 8
    depth: int = 64  # commands of a pipeline
    most: int = 10**9  # repetitions of a turn
    job: str = ""  # the whole job: a function job_* of jobs.py

    def text(self) -> str:
        return " ".join([self.setup, self.before, self.timed, self.after, self.waits])


# Scripts and other long words. cases.py adds them.
TEXTS: dict[str, str] = {}

# The number of keys, and the commands that make key {n}. The number in a name is the size of a value or collection.
DATA = {
    "key": (400_000, "SET key:{n} <32>"),
    "few": (100_000, "SET few:{n} <32>"),
    "ttl": (300_000, "SET ttl:{n} <32> EX {a:3600-86400}"),
    "int": (300_000, "SET int:{n} {a:100000}"),
    "v200": (100_000, "SET v200:{n} <200>"),
    "v1k": (30_000, "SET v1k:{n} <1000>"),
    "v16k": (2000, "SET v16k:{n} <16000>"),
    "v256k": (120, "SET v256k:{n} <256000>"),
    "b128": (150_000, "SET b128:{n} <128>"),
    "b128k": (250, "SET b128k:{n} <128000>"),
    "zeros": (250, "SETBIT zeros:{n} 1000000 1"),
    "h10": (80_000, "HSET h10:{n} [10 f{j} <16>]"),
    "h100": (8000, "HSET h100:{n} [100 f{j} <16>]"),
    "h5k": (80, "HSET h5k:{n} [5000 f{j} <16>]"),
    "hint": (40_000, "HSET hint:{n} [20 f{j} 1{j}]"),
    "ht10": (30_000, "HSET ht10:{n} [10 f{j} <16>] ; HEXPIRE ht10:{n} {a:3600-86400} FIELDS 10 [10 f{j}]"),
    "ht100": (3000, "HSET ht100:{n} [100 f{j} <16>] ; HEXPIRE ht100:{n} {a:3600-86400} FIELDS 100 [100 f{j}]"),
    "ht2k": (100, "HSET ht2k:{n} [2000 f{j} <16>] ; HEXPIRE ht2k:{n} {a:3600-86400} FIELDS 2000 [2000 f{j}]"),
    "l10": (80_000, "RPUSH l10:{n} [10 element-number-{j}]"),
    "l100": (10_000, "RPUSH l100:{n} [100 element-number-{j}]"),
    "l10k": (100, "RPUSH l10k:{n} [10000 element-number-{j}]"),
    "lfixed": (5000, "RPUSH lfixed:{n} [100 element-number-{j}]"),
    "lwide": (100, "RPUSH lwide:{n} [500 <500>]"),
    "lint": (3000, "RPUSH lint:{n} [100 {a:100000}]"),
    "lint10k": (20, "RPUSH lint10k:{n} [10000 {a:100000}]"),
    "lids": (1000, "RPUSH lids:{n} [100 x{a:50000}]"),
    "weight": (50_000, "SET weight:x{n} {a:100000} ; HSET object:x{n} rank {b:100000} name <16>"),
    "s10": (80_000, "SADD s10:{n} [10 member{j}]"),
    "s100": (6000, "SADD s100:{n} [100 member{j}]"),
    "s5k": (100, "SADD s5k:{n} [5000 member{j}]"),
    "si300": (4000, "SADD si300:{n} [300 {j}]"),
    "sr50": (5000, "SADD sr50:{n} [50 member{a:200}]"),
    "sri200": (2000, "SADD sri200:{n} [200 {a:100000-101000}]"),
    "sr2k": (150, "SADD sr2k:{n} [2000 member{a:8000}]"),
    "sr30k": (8, "SADD sr30k:{n} [30000 member{a:100000}]"),
    "z10": (60_000, "ZADD z10:{n} [10 {j} member{j}]"),
    "z100": (5000, "ZADD z100:{n} [100 170000{j} member{j}]"),
    "zf100": (1500, "ZADD zf100:{n} [100 1{j}.37 member{j}]"),
    "z5k": (60, "ZADD z5k:{n} [5000 {a:1000000} member{j}]"),
    "zf100k": (3, "ZADD zf100k:{n} [100000 {a:1000000}.37 member{j}]"),
    "zlex": (30, "ZADD zlex:{n} [5000 0 member{j}]"),
    "zr50": (3000, "ZADD zr50:{n} [50 {a:1000} member{b:200}]"),
    "zr2k": (80, "ZADD zr2k:{n} [2000 {a:100000} member{b:8000}]"),
    "x10": (15_000, "[10 XADD x10:{n} 170000{j}-0 kind click user {a:100000} page <24> ;]"),
    "x2k": (150, "[2000 XADD x2k:{n} 170000{j}-0 kind click user 1{j} page <24> ;]"),
    "xadd": (2000, "[50 XADD xadd:{n} * kind click user 1{j} page <24> ;]"),
    "xgroup": (1000, "XGROUP CREATE xgroup:{n} g $ MKSTREAM"),
    "xpending": (
        150,
        "[1000 XADD xpending:{n} 170000{j}-0 kind click page <24> ;] XGROUP CREATE xpending:{n} g 0 ;"
        " [10 XREADGROUP GROUP g c{j} COUNT 100 STREAMS xpending:{n} > ;]",
    ),
    "g50": (3000, "GEOADD g50:{n} [50 13.{a:9999999} 52.{b:9999999} place{j}]"),
    "g50k": (4, "GEOADD g50k:{n} [50000 13.{a:9999999} 52.{b:9999999} place{j}]"),
    "p20": (20_000, "PFADD p20:{n} [20 user{a:1000}]"),
    "p500": (300, "PFADD p500:{n} [500 user{j}]"),
    "pseed": (1, "PFADD pseed:{n} [30000 user{j}]"),
    "pdense": (2000, "PFMERGE pdense:{n} @pseed ; PFADD pdense:{n} [10 new{a:9999999}]"),
    "a10": (60_000, "ARSET a10:{n} 0 [10 <20>]"),
    "a10k": (80, "ARSET a10k:{n} 0 [10000 <20>]"),
    "aint": (100, "ARSET aint:{n} 0 [10000 {j}]"),
    "aring": (3000, "ARRING aring:{n} 100 [100 <40>]"),
    "cache": (400_000, "SET cache:{n} <100> EX {a:3600-86400}"),
    "hcache": (150_000, "HSET hcache:{n} [10 f{j} <16>]"),
    "gone": (200_000, "SET gone:{n} <32> PX {a:1-20}"),
    "zgone": (1000, "ZADD zgone:{n} [300 {j} member{j}] ; PEXPIRE zgone:{n} 20"),
    "mixed": (
        25_000,
        "SET session:{n} <200> PXAT 4000000000000 ; INCR counter:{a:5000} ; HSET user:{b:10000} f{c:20} <16> ; LPUSH feed:{b:10000} <40> ;"
        " SADD tags:{a:5000} tag{d:500} ; ZADD board:{e:20} {f:100000} user{g:100000} ; XADD log:{e:20} 170000{n}-0 user {g:100000}",
    ),
    "units": (30_000, "MULTI ; HSET job:{n} state new body <100> ; LPUSH queue:{a:50} {n} ; INCR total:{a:50} ; EXEC"),
}

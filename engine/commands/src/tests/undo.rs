//! Random commands are undone, and the shard is compared with its former state. `UNDO_SEEDS=100000` runs more seeds.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use super::snapshot::{Film, Image, digest, finish, image};
use crate::driver::{NOW, run, run_at, shard, table, words};
use engine::command::head::Undo;
use engine::keyspace::key::Key;
use engine::random::Random;
use engine::resp::reply::Protocol;
use engine::shard::undo_record::{MAX_PART_BYTES, is_too_large};
use engine::shard::{DbIndex, Shard};
use engine::time::UnixMillis;
use engine::value::Value;
use engine::value::ValueRef;
use engine::value::stream::Stream;

mod claims;

const DB: DbIndex = DbIndex(0);

/// Commands with placeholders: `L`, `H`, `S`, `Z`, `X` and `T` are keys that mostly hold a list, hash, set, sorted set,
/// stream or string, and `K` is any of them. `E` is an element, `N` a small count, `I` a signed index, `D` a stream id, `W`
/// an end of a list, `G` a group, `C` a consumer, `A` an array, `B` a Bloom filter and `J` a JSON document.
#[rustfmt::skip]
const COMMANDS: &[&str] = &[
    "RPUSH L E E E E E E", "LPUSH L E E E E", "LPUSHX L E", "RPUSHX L E E", "LPOP L", "RPOP L", "LPOP L N", "RPOP L N",
    "LMPOP 2 L L W COUNT N", "BLPOP L L 0", "BRPOP L 0", "BLMPOP 0 1 L W", "LMOVE L L W W", "RPOPLPUSH L L",
    "BLMOVE L L W W 0", "BRPOPLPUSH L L 0", "LTRIM L I I", "LTRIM L 1 -2", "LTRIM L 0 0", "LTRIM L -1 -1", "LREM L I E", "LREM L 0 E", "LSET L I E",
    "LINSERT L BEFORE E E", "LINSERT L AFTER E E",
    "LMOVEM L L W W COUNT N OBO", "BLMOVEM L L W W 0 EXACTLY N BULK", "CL.THROTTLE T N 2 1",
    "HSET H E E E E E E", "HMSET H E E", "HSETNX H E E", "HSETEX H PX 500 FIELDS 2 E E E E", "HSETEX H PXAT 1 FIELDS 1 E E",
    "HDEL H E E E", "HGETDEL H FIELDS 2 E E", "HGETEX H PERSIST FIELDS 1 E", "HGETEX H PX 300 FIELDS 2 E E", "HINCRBY H E I",
    "HINCRBYFLOAT H E 0.5", "HEXPIRE H N FIELDS 2 E E", "HPEXPIRE H 200 FIELDS 3 E E E", "HEXPIREAT H 1 FIELDS 1 E",
    "HPEXPIREAT H 1711800009000 FIELDS 1 E", "HPERSIST H FIELDS 2 E E", "HLEN H",
    "SADD S E E E E E", "SADD S N N", "SREM S E E E", "SMOVE S S E", "SPOP S", "SPOP S N", "SUNIONSTORE S S S",
    "ZADD Z I E I E I E I E", "ZADD Z -0 E", "ZADD Z XX GT I E", "ZINCRBY Z I E", "GEOADD Z N N E", "ZREM Z E E",
    "ZREMRANGEBYRANK Z I I", "ZREMRANGEBYSCORE Z I I", "ZREMRANGEBYLEX Z [a [d", "ZPOPMIN Z", "ZPOPMAX Z N",
    "ZMPOP 2 Z Z MIN COUNT N", "BZPOPMIN Z 0", "BZPOPMAX Z Z 0", "BZMPOP 0 1 Z MAX", "ZINTERSTORE Z 2 Z Z",
    "XADD X 1-* E E", "XADD X 1-* f E", "XADD X 1-* f E", "XADD X 1-* f E", "XADD X MAXLEN N 1-* f E",
    "XADD X MAXLEN ~ N 1-* f E", "XTRIM X MAXLEN N", "XTRIM X MINID D", "XTRIM X MINID ~ D", "XDEL X D D D", "XSETID X D",
    "XGROUP CREATE X G 0 MKSTREAM", "XGROUP CREATE X G 0", "XGROUP DELCONSUMER X G C", "XGROUP SETID X G 0",
    "XGROUP DESTROY X G", "XGROUP CREATECONSUMER X G C",
    "XREADGROUP GROUP G C COUNT 3 STREAMS X >", "XREADGROUP GROUP G C STREAMS X 0", "XACK X G D D D",
    "XCLAIM X G C 0 D D FORCE LASTID D", "XAUTOCLAIM X G C 0 D COUNT 2",
    "XDELEX X DELREF IDS 2 D D", "XDELEX X ACKED IDS 2 D D", "XACKDEL X G DELREF IDS 2 D D", "XACKDEL X G ACKED IDS 2 D D",
    "XTRIM X MAXLEN N ACKED", "XADD X DELREF MAXLEN N 1-* f E", "XNACK X G SILENT IDS 3 D D D FORCE",
    "XREADGROUP GROUP G C COUNT 3 CLAIM N STREAMS X >", "XADD X IDMP C N 1-* f E", "XADD X IDMPAUTO C * f N",
    "XCFGSET X IDMP-MAXSIZE N", "XIDMPRECORD X C N 9999999999999",
    "DELEX T IFNE E", "DELEX K", "DELIFEQ T E", "SET T E IFNE E", "MSETEX 2 T E T N PX 400", "INCREX T UBOUND N PX 300",
    "SET T E", "SET T N PX 400", "MSET T E T N", "INCR T", "DECR T", "INCRBY T I", "DECRBY T I", "INCRBYFLOAT T 0.5",
    "APPEND T E", "SETRANGE T N E", "SETRANGE T 400 E", "SETBIT T 4000 1", "SETBIT T N 1", "BITFIELD T INCRBY u8 N N",
    "BITFIELD T SET u8 N N GET u8 900 INCRBY i13 3995 I SET u4 N N",
    "GETDEL T", "GETEX T PX 300", "PFADD T E", "PFCOUNT T",
    "BF.RESERVE B 0.1 2", "BF.ADD B E", "BF.MADD B E E E", "BF.INSERT B CAPACITY 1 ITEMS E E", "BF.LOADCHUNK B 9 E",
    "CF.RESERVE cf 4", "CF.ADD cf E", "CF.ADDNX cf E", "CF.INSERT cf CAPACITY 4 ITEMS E E", "CF.INSERTNX cf ITEMS E E", "CF.DEL cf E",
    "CF.COMPACT cf", "CF.LOADCHUNK cf N E", "CMS.INITBYDIM cms 2000 2", "CMS.INITBYPROB cms 0.1 0.1", "CMS.INCRBY cms E N",
    "CMS.MERGE cms 2 cms cms", "TOPK.RESERVE top 3", "TOPK.ADD top E E", "TOPK.INCRBY top E N", "TDIGEST.CREATE td COMPRESSION 1",
    "TDIGEST.ADD td I I I I I I", "TDIGEST.MERGE td 1 td", "TDIGEST.RESET td",
    "TS.CREATE ts CHUNK_SIZE 48", "TS.CREATE sums LABELS a E", "TS.ALTER ts RETENTION N", "TS.ADD ts N I", "TS.MADD ts N I sums N I",
    "TS.INCRBY ts I TIMESTAMP N", "TS.DECRBY sums I", "TS.DEL ts N N", "TS.CREATERULE ts sums AGGREGATION sum 5", "TS.DELETERULE ts sums",
    "ARSET A N E E", "ARMSET A N E 900 E", "ARINSERT A E E", "ARRING A N E E", "ARSEEK A N", "ARDEL A N N", "ARDELRANGE A N 999",
    "VADD V VALUES 2 I I E", "VREM V E", "VSETATTR V E E", "FT.SUGADD U E N INCR", "FT.SUGDEL U E",
    "JSON.SET J $ [[1],2]", "JSON.ARRAPPEND J $ N [3]", "JSON.NUMINCRBY J $..* I", "JSON.DEL J $[0]", "JSON.MSET J $[0] N J $ []",
    "DEL K", "UNLINK K K", "EXPIRE K N", "PEXPIRE K 700", "EXPIREAT K 1711800009", "PEXPIREAT K 1", "PERSIST K", "EXISTS K",
    "RENAME K K", "COPY K K REPLACE", "SORT K ALPHA STORE L",
];

fn command(random: &mut Random) -> String {
    fill(
        COMMANDS[random.below(COMMANDS.len() as u64) as usize],
        random,
    )
}

fn fill(pattern: &str, random: &mut Random) -> String {
    let mut below = |bound: u64| random.below(bound) as usize;
    let word = |word: &str| match word {
        "L" | "H" | "S" | "Z" | "X" | "T" if below(40) > 0 => format!("{word}{}", below(2)),
        "L" | "H" | "S" | "Z" | "X" | "T" | "K" => {
            format!("{}{}", ["L", "H", "S", "Z", "X", "T"][below(6)], below(2))
        }
        "E" => match below(12) {
            0 => "x".repeat(300),
            1..=3 => below(6).to_string(),
            _ => char::from(b'a' + below(10) as u8).to_string(),
        },
        "N" => below(9).to_string(),
        "I" => (below(17) as i64 - 8).to_string(),
        "D" => format!("1-{}", below(16)),
        "W" => ["LEFT", "RIGHT"][below(2)].to_owned(),
        "A" | "G" | "C" | "B" | "J" | "V" | "U" => format!("{word}{}", below(2)),
        _ => word.to_owned(),
    };
    pattern.split(' ').map(word).collect::<Vec<_>>().join(" ")
}

/// A shard in which a few elements make a large value.
fn shard_with_low_limits() -> Shard {
    let mut shard = shard();
    let limits = &mut shard.limits.values;
    (limits.list_max_listpack_size, limits.list_packed_threshold) = (4, 100);
    (
        limits.hash_max_listpack_entries,
        limits.zset_max_listpack_entries,
    ) = (4, 4);
    (
        limits.set_max_intset_entries,
        limits.set_max_listpack_entries,
    ) = (4, 4);
    limits.stream_node_max_entries = 3;
    shard
}

fn describe_stream(stream: &Stream) -> String {
    let nodes: Vec<_> = stream.nodes().iter().collect();
    let mut text = format!("{:?} {nodes:?} {:?}", stream.summary(), stream.producers());
    for group in stream.groups() {
        let pending: Vec<_> = group.pending().iter().chain(group.longest_idle()).collect();
        let position = (group.name(), group.last_delivered, group.entries_read);
        write!(text, "{position:?} {pending:?}").unwrap();
        for consumer in group.consumers().iter() {
            let pending: Vec<_> = consumer.pending.iter().collect();
            let times = (consumer.name(), consumer.seen, consumer.active);
            write!(text, "{times:?} {pending:?}").unwrap();
        }
    }
    text
}

/// All that clients can see of a value. Only the elements of tables have no order.
fn describe(value: ValueRef<'_>) -> String {
    let mut parts = Vec::new();
    match value {
        ValueRef::String(string) => parts.push(format!("{:?}", string.to_vec())),
        ValueRef::List(list) => list.for_each_node(|node| parts.push(format!("{node:?}"))),
        ValueRef::Hash(hash) => hash.for_each_timed(&mut |name, value, expiry| {
            parts.push(format!("{name:?} {value:?} {expiry:?}"));
        }),
        ValueRef::Set(set) => parts.extend(set.iter().map(|member| format!("{member:?}"))),
        ValueRef::SortedSet(set) => parts.push(format!("{set:?}")),
        ValueRef::Stream(stream) => parts.push(describe_stream(stream)),
        ValueRef::Json(document) => {
            parts.push(document.root.view().to_text().escape_ascii().to_string())
        }
        ValueRef::VectorSet(set) => parts.extend(
            set.from(std::ops::Bound::Unbounded)
                .map(|it| format!("{:?}", (it.name, it.element, it.links))),
        ),
        ValueRef::Suggestions(all) => parts.extend(all.iter().map(|it| format!("{it:?}"))),
        ValueRef::Paged(paged) => paged
            .contents
            .common()
            .describe(&mut |part| parts.push(format!("{part:?}")))
            .expect("no part is cold"),
    }
    if value.encoding().name() == "hashtable" {
        parts.sort();
    }
    format!("{} {} {parts:?}", value.encoding().name(), value.elements())
}

fn state(shard: &Shard) -> (BTreeMap<String, String>, usize) {
    let mut keys = BTreeMap::new();
    shard.database(DB).for_each(&mut |entry| {
        let text = format!("{:?} {}", entry.expiry(), describe(entry.value()));
        keys.insert(String::from_utf8_lossy(entry.key()).into_owned(), text);
    });
    (keys, shard.database(DB).expiring_len())
}

/// Runs a command as a script does. Returns false if it is refused.
fn run_recorded(shard: &mut Shard, now: UnixMillis, line: &str) -> bool {
    let words = words(line);
    let row = table().row(table().resolve(&words.as_args()).unwrap());
    let is_kept = shard.keep_for_command(row, DB, &words.as_args(), None);
    if is_kept {
        run_at(shard, now, Protocol::Resp2, line);
    }
    is_kept
}

/// Runs a series of scripts and undoes every other one. Adds the kinds of their steps to `kinds`.
fn run_seed(seed: u64, kinds: &mut BTreeSet<String>) {
    let (mut shard, mut random) = (shard_with_low_limits(), Random::new(seed));
    let (mut now, film, mut cut) = (NOW, Film::default(), Image::new());
    for round in 0..120 {
        now.0 += random.below(100) as i64;
        // A replica, or a paused primary, only hides expired keys.
        shard.keep_expired_until = UnixMillis(now.0 + i64::from(random.below(8) == 0));
        shard.own_expiries.keep(round % 4 < 2);
        if round == 60 {
            cut = image(&shard);
            film.begin(&mut shard);
        }
        let (before, mut lines) = (state(&shard), Vec::new());
        shard.begin_recording(None);
        for _ in 0..=random.below(14) {
            let line = command(&mut random);
            run_recorded(&mut shard, now, &line);
            lines.push(line);
            if random.below(12) == 0 {
                shard.walk_some();
            }
        }
        let record = shard.end_recording().unwrap();
        if round % 2 == 0 {
            shard.discard_record(record);
            continue;
        }
        for step in record.steps() {
            let kind = format!("{step:?}");
            kinds.insert(kind.chars().take_while(char::is_ascii_alphabetic).collect());
        }
        shard.roll_back(record);
        assert_eq!(state(&shard), before, "seed {seed}: {lines:#?}");
    }
    finish(&mut shard);
    let saved = film.take().0;
    assert_eq!(saved.len(), cut.len(), "seed {seed}: keys in the snapshot");
    for (saved, cut) in saved.into_iter().zip(cut) {
        let text = format!("seed {seed}: the snapshot has {saved:?} for {cut:?}");
        assert_eq!(digest([saved].into()), digest([cut].into()), "{text}");
    }
    assert_expiry_is_scheduled(&mut shard, seed);
}

fn assert_expiry_is_scheduled(shard: &mut Shard, seed: u64) {
    let later = UnixMillis(NOW.0 + 60_000);
    for _ in 0..100 {
        shard.expire_some(later, 1000);
    }
    shard.database(DB).for_each(&mut |entry| {
        let is_due = entry.expiry().is_some() || entry.has_due_fields(later);
        assert!(!is_due, "seed {seed}: {:?} has not expired", entry.key());
    });
}

#[test]
fn undone_commands_leave_the_former_state() {
    let seeds = std::env::var("UNDO_SEEDS").map_or(40, |seeds| seeds.parse().unwrap());
    let mut kinds = BTreeSet::new();
    (0..seeds).for_each(|seed| run_seed(seed, &mut kinds));
    assert_eq!(kinds.len(), 20, "each kind of step is undone: {kinds:?}");
}

/// A shard in which each key of [`COMMANDS`] holds a value that is too large to be copied.
fn shard_with_large_values() -> Shard {
    let mut shard = shard();
    for key in 0..2 {
        run(&mut shard, &format!("SETRANGE T{key} 100000 x"));
        run(&mut shard, &format!("BF.RESERVE B{key} 0.01 200000"));
        for n in 1..=600 {
            run(&mut shard, &format!("RPUSH L{key} {}", "l".repeat(200)));
            run(&mut shard, &format!("HSET H{key} {n} {n}"));
            run(&mut shard, &format!("SADD S{key} {n}"));
            run(&mut shard, &format!("ZADD Z{key} {n} {n}"));
            run(&mut shard, &format!("XADD X{key} 1-{n} f v"));
            run(
                &mut shard,
                &format!("VADD V{key} VALUES 2 {n} 99 {n} EF 16"),
            );
            run(&mut shard, &format!("FT.SUGADD U{key} {n} {n} PAYLOAD {n}"));
        }
        run(&mut shard, &format!("XGROUP CREATE X{key} G0 0"));
        run(
            &mut shard,
            &format!("XREADGROUP GROUP G0 C0 COUNT 590 STREAMS X{key} >"),
        );
    }
    shard
}

#[test]
fn changes_in_place_copy_no_large_value() {
    let (mut shard, mut random) = (shard_with_large_values(), Random::new(1));
    let before = state(&shard);
    for _ in 0..2000 {
        let line = command(&mut random);
        let words = words(&line);
        let row = table().row(table().resolve(&words.as_args()).unwrap());
        let is_copied = row.effect().is_none_or(|effect| effect.undo == Undo::Copy);
        shard.begin_recording(None);
        let is_kept = run_recorded(&mut shard, NOW, &line);
        assert!(is_kept || is_copied, "{line}");
        let record = shard.end_recording().unwrap();
        for (key, parcel) in record.whole_values() {
            let key = Key::new(key, shard.seed());
            let is_moved = shard.database(DB).get(key).is_none()
                || (is_copied && matches!(parcel.value, Value::String(_)));
            assert!(is_moved || !is_too_large(parcel.value.as_ref()), "{line}");
        }
        shard.roll_back(record);
    }
    assert_eq!(state(&shard), before);
}

#[test]
fn long_scripts_on_large_vector_sets_and_dictionaries_are_undone() {
    let (mut shard, mut random) = (shard_with_large_values(), Random::new(1));
    let before = state(&shard);
    shard.begin_recording(None);
    for _ in 0..100 {
        for pattern in [
            "VADD V VALUES 2 I I E EF 16",
            "VREM V E",
            "VSETATTR V E E",
            "FT.SUGADD U E N PAYLOAD E",
            "FT.SUGDEL U E",
        ] {
            let line = fill(pattern, &mut random);
            assert!(run_recorded(&mut shard, NOW, &line), "{line}");
        }
    }
    let record = shard.end_recording().unwrap();
    assert_eq!(record.whole_values().count(), 0);
    shard.roll_back(record);
    assert_eq!(state(&shard), before);
}

#[test]
fn a_record_refuses_commands_when_it_is_full_and_those_without_keys() {
    let mut shard = shard();
    run(&mut shard, "SETRANGE k 3000000 x");
    shard.begin_recording(None);
    assert!(!run_recorded(&mut shard, NOW, "FLUSHDB"));
    let line = &format!("SETRANGE k 1 {}", "x".repeat(2_000_000));
    let done = (0..100).take_while(|_| run_recorded(&mut shard, NOW, line));
    assert_eq!(done.count(), MAX_PART_BYTES.div_ceil(2_000_000));
}

#[test]
fn the_bytes_between_two_bit_fields_are_not_saved() {
    let mut shard = shard();
    run(&mut shard, "SETRANGE k 3000000 x");
    shard.begin_recording(None);
    let line = "BITFIELD k SET u8 8 1 SET u8 16000000 1";
    assert!((0..100).all(|_| run_recorded(&mut shard, NOW, line)));
}

#[test]
fn a_long_string_is_replaced_without_a_copy() {
    let mut shard = shard();
    run(&mut shard, "SETRANGE k 100000 x");
    let address = |shard: &Shard| {
        let entry = shard.database(DB).get(Key::new(b"k", shard.seed()));
        entry.unwrap().shared_string().unwrap().as_ptr()
    };
    let before = address(&shard);
    shard.begin_recording(None);
    assert!(run_recorded(&mut shard, NOW, "SET k short"));
    let record = shard.end_recording().unwrap();
    shard.roll_back(record);
    assert_eq!(address(&shard), before);
}

#[test]
fn a_collection_of_few_large_elements_is_not_copied() {
    let mut shard = shard();
    for field in 0..20 {
        run(
            &mut shard,
            &format!("HSET h {field} {}", "x".repeat(60_000)),
        );
    }
    shard.begin_recording(None);
    assert!(!run_recorded(&mut shard, NOW, "RENAME h other"));
}

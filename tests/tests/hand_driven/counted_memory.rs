//! Values of each type and size count for `maxmemory` with about as many bytes as they take from the allocator.

use config::Settings;
use darter_tests::hand_driven::{ClientId, HandDriven};

/// Number of elements that are added at a time.
const ELEMENTS: usize = 600;
/// Elements in each key. The last size leaves vectors that double their room with little more than half in use.
const SIZES: [usize; 4] = [1, 4, 30, ELEMENTS];
/// Lengths that are just above a size class of the allocator. Such texts replace the word `text`, with 30 elements in each key.
const TEXT_LENGTHS: [usize; 2] = [1300, 4200];
/// The database's own memory, which goes with its last key.
const DATABASE_BYTES: u64 = 12 << 10;
/// Least size of the data in a comparison, so that the allowance for the database can't hide an error.
const MIN_BYTES: u64 = 10 * DATABASE_BYTES;

/// Commands that add an element to the key `@`. `#` is its number.
const WRITES: &[&[&str]] = &[
    &["SET @:# text:# EX 9000"],
    &["APPEND @ text:#"],
    &["HSET @ # text"],
    &["HSETEX @ EX 9000 FIELDS 1 # text"],
    &["HSETEX @ EX 9# FIELDS 1 # text"],
    &["RPUSH @ text:#"],
    &["SADD @ #"],
    &["SADD @ text:#"],
    &["ZADD @ # text:#"],
    &["PFADD @ #"],
    &["XADD @ * field #"],
    &["XADD @ IDMP producer # * field text"],
    &["XADD @ IDMP producer:# token * field text"],
    &["XGROUP CREATE @ group:# $ MKSTREAM"],
    &[
        "EVAL redis.pcall(unpack(ARGV)) 1 @ XGROUP CREATE @ group $ MKSTREAM",
        "XADD @ * field text",
        "XREADGROUP GROUP group consumer:# STREAMS @ >",
    ],
    &[
        "EVAL redis.pcall(unpack(ARGV)) 1 @ XGROUP CREATE @ group $ MKSTREAM",
        "XADD @ #-1 field text",
        "XREADGROUP GROUP group consumer:# STREAMS @ >",
        "XACK @ group #-1",
    ],
    &[
        "EVAL redis.pcall(unpack(ARGV)) 1 @ XGROUP CREATE @ group $ MKSTREAM",
        "XADD @ MAXLEN 1 * field text",
        "XREADGROUP GROUP group consumer CLAIM 9000000 STREAMS @ >",
    ],
    &["ARINSERT @ text:#"],
    &["ARSET @ #00 text"],
    &["JSON.SET @ $ {} NX", "JSON.SET @ $.field# [#]"],
    &["TS.ADD @ # # LABELS name @"],
    &[
        "TS.CREATE @:#",
        "TS.ADD @ # #",
        "TS.CREATERULE @ @:# AGGREGATION avg 10",
    ],
    &["VADD @ VALUES 3 # 1 2 text:# EF 8"],
    &["VADD @ REDUCE 2 VALUES 3 # 1 2 text:# EF 8 NOQUANT SETATTR [#]"],
    &["FT.SUGADD @ text:# 1 PAYLOAD text"],
    &["BF.ADD @ #"],
    &["CF.ADD @ #"],
    &["CMS.INITBYDIM @:# 20 1"],
    &["TOPK.RESERVE @:# 5", "TOPK.ADD @:# text"],
    &["TDIGEST.CREATE @:# COMPRESSION 20", "TDIGEST.ADD @:# #"],
];

fn fill(server: &mut HandDriven, client: ClientId, lines: &str, size: usize, first: usize) {
    for number in first..first + ELEMENTS {
        let lines = lines.replace('@', &format!("key:{}", number / size));
        server.send(client, lines.replace('#', &number.to_string()).as_bytes());
    }
    server.settle();
    let replies = server.take_text(client);
    let error = replies.lines().find(|line| line.starts_with('-'));
    assert_eq!(error, None, "{lines}");
}

#[test]
fn values_take_at_most_an_eighth_more_than_they_count_and_at_least_half() {
    let mut server = HandDriven::new(1, Settings::default());
    let client = server.connect();
    // `used_memory` is never below the data plus a reserve. An open transaction keeps it above that, where it is the allocator's count.
    let holder = server.connect();
    server.ask(holder, "MULTI");
    for _ in 0..200 {
        server.ask(holder, &format!("ECHO {}", "x".repeat(20_000)));
    }
    let mut wrong = Vec::new();
    for commands in WRITES {
        let lines = commands.join("\r\n") + "\r\n";
        let with_text = |len| (lines.replace("text", &"x".repeat(len)), 30);
        let long = TEXT_LENGTHS
            .map(with_text)
            .into_iter()
            .filter(|_| lines.contains("text"));
        for (lines, size) in SIZES
            .map(|size| (lines.clone(), size))
            .into_iter()
            .chain(long)
        {
            let (mut counted, mut written) = (0, 0);
            while counted < MIN_BYTES {
                assert!(
                    written < 1000 * ELEMENTS,
                    "{commands:?} count {counted} bytes"
                );
                fill(&mut server, client, &lines, size, written);
                written += ELEMENTS;
                counted = server.count(client, "memory", "used_memory_data");
            }
            let full = server.count(client, "memory", "used_memory");
            assert_eq!(server.ask(client, "FLUSHALL SYNC"), "+OK\r\n");
            let freed = full.saturating_sub(server.count(client, "memory", "used_memory"));
            let is_too_large = freed > counted + counted / 8 + DATABASE_BYTES;
            if is_too_large || freed + DATABASE_BYTES < counted / 2 {
                wrong.push(format!(
                    "{commands:?} of {} bytes x {size}: {freed} for {counted}",
                    lines.len()
                ));
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

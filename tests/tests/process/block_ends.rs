//! A snapshot is read in blocks, which end anywhere. Each byte of small snapshots with all kinds of records is tried as such an end.

use std::io::{self, Read};

use darter_tests::real::Server;
use darter_tests::real::crowd::{ask, connect};
use darter_tests::real::filling::settle;
use persistence::snapshot::LoadFault;
use persistence::snapshot::reader::{Record, SnapshotReader};

/// Length of the magic string with the version, which the first block always has.
const MAGIC_BYTES: usize = 9;

/// `#` stands for a text that is stored compressed.
const COMMANDS: &[&str] = &[
    "SET string# # EX 100000",
    "RPUSH list# # 1 #",
    "SADD set# # 1",
    "ZADD sorted# 1.5 #",
    "HSET hash# # #",
    "HSET timed# # # other 1",
    "HEXPIRE timed# 100000 FIELDS 1 #",
    "XADD stream# 1 # #",
    "XADD stream# IDMP # # * # #",
    "XGROUP CREATE stream# # 0",
    "XREADGROUP GROUP # # STREAMS stream# >",
    "XNACK stream# # FAIL IDS 1 1",
    "ARSET array# 5 # 1 1.5",
    "JSON.SET json# $ {\"#\":[1,\"#\"]}",
    "BF.ADD bloom# #",
    "BF.RESERVE long-bloom# 0.01 300000",
    "CF.ADD cuckoo# #",
    "CMS.INITBYDIM counters# 20 2",
    "TOPK.RESERVE top# 2",
    "TOPK.ADD top# #",
    "TDIGEST.CREATE digest#",
    "TDIGEST.ADD digest# 1 2 3",
    "TS.CREATE series# LABELS # #",
    "TS.CREATE sums# CHUNK_SIZE 262144",
    "TS.CREATERULE series# sums# AGGREGATION sum 10",
    "TS.MADD series# 1 1 series# 11 2",
    "VADD vectors# VALUES 2 1 2 # SETATTR {\"#\":1}",
    "FT.SUGADD suggestions# # 1 PAYLOAD #",
    "FT.CREATE index# PREFIX 1 # SCHEMA # TEXT",
    "FT.DICTADD dictionary# #",
];

/// A file that makes the snapshot reader end its first block after `first`.
struct TwoBlocks<'a> {
    first: &'a [u8],
    second: &'a [u8],
}

impl Read for TwoBlocks<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        // A read of 0 bytes ends the current block. The snapshot reader reads on when it needs another block.
        if self.first.is_empty() {
            self.first = std::mem::take(&mut self.second);
            return Ok(0);
        }
        self.first.read(buffer)
    }
}

/// A copy of a record, to compare after the reader has moved on. Only keys have a `value`.
#[derive(PartialEq)]
struct Seen {
    description: String,
    value: Vec<u8>,
}

fn records(file: &[u8], block_end: usize, splits: bool) -> Result<Vec<Seen>, LoadFault> {
    let (first, second) = file.split_at(block_end);
    let size = file.len() as u64;
    let mut reader = SnapshotReader::new(TwoBlocks { first, second }, size, 16, true)?;
    reader.drop_missing_types();
    if splits {
        reader.split_long_values_and_modules();
    }
    let mut all = Vec::new();
    loop {
        let (description, value) = match reader.next_record()? {
            Record::End => return Ok(all),
            Record::Key(mut key) => {
                let value = std::mem::take(&mut key.value).to_vec();
                (format!("{key:?}"), value)
            }
            other => (format!("{other:?}"), Vec::new()),
        };
        all.push(Seen { description, value });
    }
}

/// Checks that the file gives the same records wherever its first block ends. Returns the number of records.
fn check_all_block_ends(file: &[u8], splits: bool) -> usize {
    let whole = records(file, file.len(), splits).expect("the file is valid");
    for end in MAGIC_BYTES..file.len() {
        match records(file, end, splits) {
            Ok(all) => assert!(all == whole, "other records with a block of {end} bytes"),
            Err(fault) => panic!("with a block of {end} bytes: {fault}"),
        }
    }
    whole.len()
}

#[test]
#[ignore = "starts the server"]
fn a_block_may_end_anywhere_in_our_snapshots() {
    let folder = std::env::temp_dir().join(format!("darter-block-ends-{}", std::process::id()));
    std::fs::create_dir_all(&folder).expect("the directory can be created");
    let server = Server::with_options(2, &["--dir", folder.to_str().expect("it is UTF-8")]);
    let (client, text) = (&mut connect(server.address()), "word".repeat(20));
    for command in COMMANDS {
        client.queue(&command.replace('#', &text));
    }
    let library = format!("#!lua name={text}\nredis.register_function('f', function() end)");
    client.queue_words(&["FUNCTION", "LOAD", &library]);
    settle(client);
    for version in [10, 14] {
        assert!(ask(client, &format!("CONFIG SET rdb-version {version}")).is_ok());
        assert!(ask(client, "SAVE").is_ok());
        let file = std::fs::read(folder.join("dump.rdb")).expect("it was saved");
        let [whole, split] = [false, true].map(|splits| check_all_block_ends(&file, splits));
        assert!(whole > 20 && split > whole, "{whole} and {split} records");
    }
    let _ = std::fs::remove_dir_all(&folder);
}

#[test]
fn a_block_may_end_anywhere_in_the_records_of_other_servers() {
    /// 21 times `a`, compressed.
    const TEXT: &[u8] = b"\xc3\x05\x15\0a\xe0\x0b\0";
    const END: &[u8] = b"\xff\0\0\0\0\0\0\0\0";
    let templates = &b"REDIS0015\xfa##\xf5#\xf2\x07\x02#\x01b\x20#\x07##"[..];
    let dragonfly = b"REDIS0009\x1e##\x1f#\x01##\xc0\x07\x20#\x01#\xc0\xff\xdc\x02\0\0\0flag";
    let unknown_module = b"REDIS0012\x07#\x01\x05#\0\xf7\x01\x05#\0";
    for (outline, count) in [(templates, 3), (dragonfly, 4), (unknown_module, 2)] {
        let parts = Vec::from_iter(outline.split(|byte| *byte == b'#'));
        let file = [&parts.join(TEXT), END].concat();
        assert_eq!(check_all_block_ends(&file, true), count);
    }
}

//! Tests with complete, truncated, changed and random files.

use super::*;
use crate::disk::MemoryDisk;
use crate::rdb::format::Version;
use crate::rdb::values::Maker;
use crate::snapshot::batch::{Batch, Duplicates, Loaded};
use crate::snapshot::chunk::{Chunk, ChunkMaker, Encoding, Outlet, Source, Usage};
use crate::snapshot::file::{SnapshotFile, Target};
use crate::snapshot::header::{DatabaseSize, Header};
use crate::snapshot::sequence::Sequence;
use engine::keyspace::entry::Entry;
use engine::keyspace::key::{HashSeed, Key};
use engine::limits::Limits;
use engine::packed::listpack::Backlens;
use engine::shard::Shard;
use engine::value::string::StringValue;
use engine::value::{Value, ValueRef};
use proptest::prelude::*;
use std::path::Path;
use std::sync::{Arc, Mutex};

#[derive(Clone, Default)]
struct Chunks(Arc<Mutex<Vec<Chunk>>>);

impl Outlet for Chunks {
    fn for_long_entry(&self) -> Self {
        self.clone()
    }

    fn take(&mut self, chunk: Chunk) {
        self.0.lock().expect("the lock is not poisoned").push(chunk);
    }

    fn note_key(&mut self) {}

    fn end(&mut self) {}
}

fn shard() -> Shard {
    Shard::new(HashSeed(3), 4, Limits::default())
}

fn text(bytes: &[u8]) -> Value {
    Value::String(StringValue::Raw(bytes.to_vec()))
}

/// A shard with short values in two databases.
fn short_values() -> Shard {
    let mut shard = shard();
    for number in 0..300_u32 {
        let (key, value) = (format!("key:{number}"), "v".repeat(number as usize * 10));
        let expiry = (number % 3 == 0).then(|| UnixMillis(i64::from(number) * 1000));
        shard.load(
            number % 2 * 5,
            key.as_bytes(),
            text(value.as_bytes()),
            expiry,
            0,
        );
    }
    shard
}

/// Like [`short_values`], with a long string that is written in pieces.
fn filled() -> Shard {
    let mut shard = short_values();
    shard.load(0, b"large", text(&vec![b'x'; 3 * BLOCK]), None, 0);
    shard
}

fn begin_snapshot(shard: &mut Shard, compresses: bool) -> Chunks {
    let chunks = Chunks::default();
    let encoding = Encoding {
        version: Version::V10,
        compresses,
        postpones: true,
        usage: Usage::None,
        backlens: Backlens::Shortest,
    };
    shard.begin_snapshot(|db| {
        let source = Source {
            number: db.0,
            ..Source::default()
        };
        Box::new(ChunkMaker::new(db.0, source, encoding, chunks.clone()))
    });
    chunks
}

fn saved(shard: &mut Shard, compresses: bool) -> Vec<u8> {
    let chunks = begin_snapshot(shard, compresses);
    while shard.walk_some() {}
    let disk = MemoryDisk::default();
    let target = Target {
        path: "dump.rdb".into(),
        temp: "temp.rdb".into(),
        has_checksum: true,
        syncs_early: true,
    };
    let header = Header {
        version: Version::V10,
        aux: vec![("redis-ver", "7.2.4".to_owned())],
        functions: vec![b"#!lua name=f".to_vec()],
        indexes: Vec::new(),
        dictionaries: Default::default(),
        databases: vec![DatabaseSize {
            db: 5,
            keys: 150,
            expiring: 50,
        }],
    };
    let mut file = SnapshotFile::create(&disk, target, &header).expect("the disk has space");
    let mut sequence = Sequence::default();
    for chunk in chunks.0.lock().expect("the lock is not poisoned").drain(..) {
        let append = |chunk: Chunk| {
            chunk
                .postponed
                .compress(&chunk.bytes, |bytes| file.append(bytes))
        };
        sequence.take(chunk, append).expect("the disk has space");
    }
    file.finish().expect("the disk has space");
    disk.read(Path::new("dump.rdb")).expect("it exists")
}

fn reader(bytes: &[u8]) -> Result<SnapshotReader<&[u8]>, LoadFault> {
    SnapshotReader::new(bytes, bytes.len() as u64, 16, true)
}

/// Loads a file. Returns the number of stored keys.
fn load(bytes: &[u8], shard: &mut Shard) -> Result<usize, LoadFault> {
    let (mut reader, mut batch) = (reader(bytes)?, Batch::default());
    loop {
        match reader.next_record()? {
            Record::Key(key) => batch.push(&key),
            Record::End => break,
            Record::Aux(..)
            | Record::Function(_)
            | Record::Indexes(_)
            | Record::Dictionaries(_)
            | Record::Dropped(..) => {}
        }
    }
    let mut kept = 0;
    for index in 0..batch.len() {
        let loaded = batch.load(
            index,
            shard,
            UnixMillis(1),
            UnixMillis(1),
            Duplicates::Refuse,
        )?;
        kept += usize::from(loaded == Loaded::Kept);
    }
    Ok(kept)
}

fn same(one: &Shard, other: &Shard) -> bool {
    let bytes = |entry: Entry<'_>| match entry.value() {
        ValueRef::String(string) => string.to_vec(),
        other => panic!("{other:?} is no string"),
    };
    let mut databases = one.databases().zip(other.databases());
    databases.all(|((_, one), (_, other))| {
        let mut all = one.len() == other.len();
        one.for_each(&mut |entry| {
            let twin = other.get(Key::new(entry.key(), one.seed()));
            all &= twin
                .is_some_and(|twin| twin.expiry() == entry.expiry() && bytes(twin) == bytes(entry));
        });
        all
    })
}

#[test]
fn a_saved_snapshot_can_be_loaded() {
    for compresses in [false, true] {
        let mut shard_one = filled();
        let bytes = saved(&mut shard_one, compresses);
        let mut shard_two = shard();
        let kept = load(&bytes, &mut shard_two).expect("the data is valid");
        // Key 0 has expired.
        assert_eq!(kept, 300);
        shard_two.load(0, b"key:0", text(b""), Some(UnixMillis(0)), 0);
        assert!(same(&shard_one, &shard_two));
    }
}

#[test]
fn values_can_be_decoded_before_they_reach_their_shard() {
    let (mut shard_one, mut shard_two) = (filled(), shard());
    let bytes = saved(&mut shard_one, true);
    let mut reader = reader(&bytes).expect("the data is valid");
    let limits = data::limits::Limits::default();
    let mut maker = Maker {
        limits: &limits,
        seed: shard_two.seed(),
        now: UnixMillis(0),
        shapes: None,
    };
    loop {
        let mut batch = Batch::default();
        match reader.next_record().expect("the data is valid") {
            Record::Key(key) => batch.push(&key),
            Record::End => break,
            Record::Aux(..)
            | Record::Function(_)
            | Record::Indexes(_)
            | Record::Dictionaries(_)
            | Record::Dropped(..) => {
                continue;
            }
        }
        batch.decode(&mut maker);
        let loaded = batch.load(
            0,
            &mut shard_two,
            UnixMillis(0),
            UnixMillis(0),
            Duplicates::Refuse,
        );
        assert_eq!(loaded.expect("the data is valid"), Loaded::Kept);
    }
    assert!(same(&shard_one, &shard_two));
}

#[test]
fn truncated_files_are_refused() {
    let bytes = saved(&mut filled(), true);
    for end in (0..bytes.len())
        .step_by(97)
        .chain(bytes.len() - 20..bytes.len())
    {
        let fault = load(&bytes[..end], &mut shard()).expect_err("its end is missing");
        let text = fault.to_string();
        assert!(text.starts_with("Short read"), "{end}: {text}");
    }
}

#[test]
fn changed_bytes_are_detected() {
    let bytes = saved(&mut short_values(), true);
    for at in (0..bytes.len()).step_by(61) {
        let mut broken = bytes.clone();
        broken[at] ^= 0x41;
        assert!(load(&broken, &mut shard()).is_err(), "byte {at}");
    }
}

#[test]
fn errors_contain_the_phrases_of_redis() {
    for (bytes, words) in [
        (
            &b"REDIS00x5\xff\0\0\0\0\0\0\0\0"[..],
            "Can't handle RDB format version 00x5",
        ),
        (
            b"REDIS0000\xff\0\0\0\0\0\0\0\0",
            "Can't handle RDB format version 0000",
        ),
        (
            b"RUBIS0010\xff\0\0\0\0\0\0\0\0",
            "Wrong signature trying to load DB from file",
        ),
        (
            b"REDIS0010\xff\x01\0\0\0\0\0\0\0",
            "Wrong RDB checksum expected: (1)",
        ),
        (
            b"REDIS0010\xfe\x10\xff\0\0\0\0\0\0\0\0",
            "FATAL: Data file was created",
        ),
        (
            b"REDIS0010\x07\x01k\x81\0\0\0\0\0\0\0\0",
            "The RDB file contains module data",
        ),
        (
            b"REDIS0010\x08\x01k\x01v\xff\0\0\0\0\0\0\0\0",
            "Internal error in RDB reading offset 9",
        ),
        (
            b"REDIS0010\0\x01k\x01v\0\x01k\x01v\xff\0\0\0\0\0\0\0\0",
            "RDB has duplicated key 'k' in DB 0",
        ),
        (
            b"REDIS0010\0\x81\x7f\xff\xff\xff\xff\xff\xff\xff",
            "Short read",
        ),
    ] {
        let fault = load(bytes, &mut shard()).expect_err(words).to_string();
        assert!(fault.starts_with(words), "{fault}");
    }
}

#[test]
fn later_versions_are_refused_only_for_their_content() {
    for (start, expected) in [
        (&b"REDIS0015"[..], Ok(1)),
        (b"REDIS0017\xf1", Ok(1)),
        (b"VALKEY081\xf3\x03job\x01\x05\x09", Ok(1)),
        (b"REDIS0017\x22", Err("members expire")),
        (b"REDIS0012\xf3", Err("unknown value type 243")),
        (b"REDIS0013\xf3\x02one1\x02\x07\x05\x01x\0two2\0", Ok(1)),
        (b"VALKEY081\x17", Err("path hashes")),
        (b"VALKEY081\xf2", Err("unknown value type 242")),
        (b"REDIS0015\x20\x01h\x07", Err("template")),
    ] {
        let file = [start, b"\0\x01k\x01v\xff\0\0\0\0\0\0\0\0"].concat();
        match (load(&file, &mut shard()), expected) {
            (Err(fault), Err(words)) => assert!(fault.to_string().contains(words), "{fault}"),
            (loaded, expected) => assert_eq!(loaded.ok(), expected.ok(), "{start:?}"),
        }
    }
}

#[test]
fn hashes_get_the_names_of_their_template() {
    let file = b"REDIS0015\xf2\x07\x02\x01a\x01b\x20\x01h\x07\x01x\xc0\x05\
        \x1e\x01p\x0e\x0e\0\0\0\x03\0\x07\x01\x81x\x02\x05\x01\xff\xff\0\0\0\0\0\0\0\0";
    let mut reader = reader(file).expect("it begins well");
    for name in [b"h", b"p"] {
        let Ok(Record::Key(key)) = reader.next_record() else {
            panic!("no key {name:?}")
        };
        let Ok(Value::Hash(hash)) = key.decode() else {
            panic!("no hash")
        };
        let fields = hash
            .iter(UnixMillis(0))
            .flat_map(|(name, value)| [name.to_vec(), value.to_vec()]);
        assert_eq!(
            (&*key.key, &fields.collect::<Vec<_>>().join(&b' ')[..]),
            (&name[..], &b"a x b 5"[..])
        );
    }
    assert!(matches!(reader.next_record(), Ok(Record::End)));
}

#[test]
fn all_kinds_of_records_are_read_or_skipped() {
    let file = b"REDIS0012\xf7\x05\x02\x01\x05\x03abc\x04\0\0\0\0\0\0\0\0\0\xf4\x01\x02\x03\xfb\x05\x01\xfe\x03\
        \xfd\x10\0\0\0\xf8\x05\0\x01a\x01b\xf9\x07\0\x01c\xc0\x05\xff\0\0\0\0\0\0\0\0";
    let mut reader = reader(file).expect("it begins well");
    assert!(
        matches!(reader.next_record(), Ok(Record::Dropped(what, _)) if what.contains("module"))
    );
    let Ok(Record::Key(key)) = reader.next_record() else {
        panic!("the first key is there")
    };
    assert_eq!(
        (key.db, key.expiry, key.usage),
        (3, Some(UnixMillis(16_000)), Some(RawUsage::Idle(5)))
    );
    assert_eq!((&*key.key, key.value), (&b"a"[..], &b"\x01b"[..]));
    let Ok(Record::Key(key)) = reader.next_record() else {
        panic!("the second key is there")
    };
    assert_eq!(
        (key.expiry, key.usage),
        (None, Some(RawUsage::Frequency(7)))
    );
    assert!(matches!(reader.next_record(), Ok(Record::End)));
}

proptest! {
    #[test]
    fn random_bytes_are_read_or_refused(
        bytes in prop::collection::vec(prop_oneof![any::<u8>(), 0..36_u8, 241..=255_u8], 0..300),
    ) {
        let mut file = b"REDIS0012".to_vec();
        file.extend(bytes);
        let _ = load(&file, &mut shard());
    }
}

/// A file with only a record of search indexes.
fn index_file(encoding: u8, fields: &[u8]) -> Vec<u8> {
    let start = &b"REDIS0012\xf7\x81\x7e\xdf\xe2\x9d\xd7\xb1\xd0"[..];
    [start, &[encoding, 2, 1], fields, b"\0\xff", &[0; 8]].concat()
}

#[test]
fn unreadable_indexes_are_dropped_only_on_request() {
    for (encoding, count) in [(23, 1), (99, 1), (99, 0)] {
        let file = index_file(encoding, &[2, count, 5, 2, b'i', 0]);
        let fault = reader(&file).unwrap().next_record().unwrap_err();
        assert!(fault.to_string().contains("darter import"), "{fault}");
        let mut lenient = reader(&file).unwrap();
        lenient.drop_missing_types();
        assert!(matches!(lenient.next_record(), Ok(Record::Dropped(..))));
        assert!(matches!(lenient.next_record(), Ok(Record::End)));
    }
}

#[test]
fn a_record_without_indexes_may_have_any_encoding() {
    let file = index_file(99, &[2, 0]);
    let mut reader = reader(&file).unwrap();
    assert!(matches!(reader.next_record(), Ok(Record::Indexes(all)) if all.is_empty()));
}

#[test]
fn dictionaries_are_read_and_written_in_the_form_of_redisearch() {
    let start = &b"REDIS0012\xf7\x81\xb1\xc7\x6d\xca\x97\xb4\xd0\x01\x02\x02\
        \x02\x01\x05\x02d\0\x02\x01\x05\x06Hello\0\x04\0\0\0\0\0\0\xf0\x3f\0"[..];
    let file = [start, b"\xff", &[0; 8]].concat();
    let mut reader = reader(&file).unwrap();
    let Ok(Record::Dictionaries(dictionaries)) = reader.next_record() else {
        panic!("no dictionaries")
    };
    assert!(dictionaries.get(b"d").unwrap().contains(b"Hello"));
    let mut header = Header::empty(Version::V12);
    assert_eq!(header.bytes(), b"REDIS0012");
    header.dictionaries = dictionaries;
    assert_eq!(header.bytes(), start);
}

#[test]
fn a_step_copies_one_large_value_and_leaves_its_compression_to_the_writer() {
    const LEN: usize = 150_000;
    let mut source = shard();
    for number in 0..20 {
        let key = format!("{{tag}}{number}");
        source.load(0, key.as_bytes(), text(&vec![number; LEN]), None, 0);
    }
    let (chunks, mut count) = (begin_snapshot(&mut source, true), 0);
    while source.walk_some() {
        let sent = std::mem::take(&mut *chunks.0.lock().expect("the lock is not poisoned"));
        assert!(sent.len() <= 1 && sent.iter().all(|chunk| chunk.bytes.len() > LEN));
        count += sent.len();
    }
    assert_eq!(count, 20);
    let (file, mut loaded) = (saved(&mut source, true), shard());
    assert!(file.len() < LEN, "{}", file.len());
    assert_eq!(load(&file, &mut loaded).ok(), Some(20));
    assert!(same(&source, &loaded));
}

//! Bytes that are nearly what a file or a payload should be: snapshots, values of RESTORE, commands of an append-only file,
//! manifests.
//!
//! What must hold: whoever reads them says yes or no, never panics, and takes no more memory than a small multiple of what it
//! was given; a value that was taken can be written again, and what was written is taken again.

use std::sync::OnceLock;

use data::limits::Limits;
use engine::random::Random;
use engine::table::HashSeed;
use engine::time::UnixMillis;
use engine::value::Value;
use persistence::aof::commands::{CommandReader, Next};
use persistence::aof::manifest::Manifest;
use persistence::rdb::format::Version;
use persistence::rdb::payload::{self, Check};
use persistence::rdb::values::Maker;
use persistence::snapshot::reader::{Record, SnapshotReader};
use persistence::tier::CODEC;

use crate::breaking::Breaking;

/// The time at which values are read.
const NOW: UnixMillis = UnixMillis(1_700_000_000_000);

/// Type and value of one key each.
fn values() -> &'static [Vec<u8>] {
    static VALUES: OnceLock<Vec<Vec<u8>>> = OnceLock::new();
    VALUES.get_or_init(|| {
        let lines = include_str!("values.hex").lines();
        let lines = lines.filter(|line| !line.starts_with('#'));
        lines.map(from_hex).chain(older_values()).collect()
    })
}

fn from_hex(line: &str) -> Vec<u8> {
    let digits = (0..line.len()).step_by(2).map(|at| &line[at..at + 2]);
    let bytes = digits.map(|digits| u8::from_str_radix(digits, 16));
    bytes.collect::<Result<_, _>>().expect("hexadecimal digits")
}

/// Layouts that only earlier versions wrote.
fn older_values() -> Vec<Vec<u8>> {
    let pack = ziplist(&[b"one", b"2", b"three", b"4"]);
    let string = |bytes: &[u8]| [&[bytes.len() as u8], bytes].concat();
    let of = |code: u8, body: Vec<u8>| [vec![code], body].concat();
    let plain = |elements: &[&[u8]]| elements.iter().flat_map(|e| string(e)).collect::<Vec<u8>>();
    let zipmap = b"\x02\x01a\x01\x00b\x02cd\x02\x00ef\xff";
    vec![
        of(1, [vec![2], plain(&[b"one", b"two"])].concat()),
        of(2, [vec![2], plain(&[b"one", b"two"])].concat()),
        of(3, [vec![1], plain(&[b"member", b"1.5"])].concat()),
        of(4, [vec![1], plain(&[b"name", b"value"])].concat()),
        of(9, string(zipmap)),
        of(10, string(&pack)),
        of(12, string(&pack)),
        of(13, string(&pack)),
        of(14, [vec![1], string(&pack)].concat()),
    ]
}

/// A ziplist of short strings.
fn ziplist(elements: &[&[u8]]) -> Vec<u8> {
    let (mut body, mut last, mut before) = (Vec::new(), 0, 0_u8);
    for element in elements {
        last = body.len();
        body.extend_from_slice(&[before, element.len() as u8]);
        body.extend_from_slice(element);
        before = element.len() as u8 + 2;
    }
    let mut pack = (body.len() as u32 + 11).to_le_bytes().to_vec();
    pack.extend_from_slice(&(last as u32 + 10).to_le_bytes());
    pack.extend_from_slice(&(elements.len() as u16).to_le_bytes());
    pack.extend_from_slice(&body);
    pack.push(0xff);
    pack
}

/// A snapshot of all [`values`], written without a checksum.
fn snapshot() -> &'static [u8] {
    static SNAPSHOT: OnceLock<Vec<u8>> = OnceLock::new();
    SNAPSHOT.get_or_init(|| {
        let mut file = b"REDIS0012\xfa\x09redis-ver\x057.2.0\xfa\x05ctime\xc2\x00\x00\x00\x65\xfe\x00\xfb\x17\x02".to_vec();
        for (number, value) in values().iter().enumerate() {
            if number % 5 == 0 {
                file.push(0xfc);
                file.extend_from_slice(&(NOW.0 + 1_000_000).to_le_bytes());
            }
            file.extend_from_slice(&[value[0], 2, b'k', number as u8]);
            file.extend_from_slice(&value[1..]);
        }
        file.push(0xff);
        file.extend_from_slice(&[0; 8]);
        file
    })
}

const COMMANDS_OF_A_FILE: &[u8] = b"#TS:1700000000\r\n*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$5\r\nvalue\r\n\
*1\r\n$5\r\nMULTI\r\n*4\r\n$5\r\nRPUSH\r\n$1\r\nl\r\n$1\r\na\r\n$2\r\nbc\r\n*2\r\n$3\r\nDEL\r\n$1\r\nk\r\n*1\r\n$4\r\nEXEC\r\n";

const MANIFEST: &[u8] = b"file appendonly.aof.1.base.rdb seq 1 type b\nfile appendonly.aof.1.incr.aof seq 1 type h\n\
file \"append only.aof.2.incr.aof\" seq 2 type i\n# a comment\nfile appendonly.aof.3.incr.aof seq 3 type i\n";

/// What is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    /// A snapshot, and the values in it.
    Snapshot,
    /// The payload of RESTORE.
    Payload,
    /// An append-only file.
    Commands,
    /// A manifest.
    Manifest,
    /// A value in a record of the tier.
    Cold,
}

/// What one execution was.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Execution {
    /// Bytes that were read.
    pub(crate) len: usize,
    /// Whether they were taken.
    pub(crate) is_taken: bool,
}

impl Target {
    /// All of them.
    pub(crate) const ALL: [Target; 5] = [
        Target::Snapshot,
        Target::Payload,
        Target::Commands,
        Target::Manifest,
        Target::Cold,
    ];

    /// What readers take as it is.
    pub(crate) fn valid(self) -> Vec<Vec<u8>> {
        match self {
            Target::Snapshot => vec![snapshot().to_vec()],
            Target::Payload => values().to_vec(),
            Target::Commands => vec![COMMANDS_OF_A_FILE.to_vec()],
            Target::Manifest => vec![MANIFEST.to_vec()],
            Target::Cold => cold_values().to_vec(),
        }
    }

    /// Breaks a valid example as `random` says, into `bytes`.
    pub(crate) fn example(self, random: &mut Random, bytes: &mut Vec<u8>) {
        let valid = self.valid();
        bytes.clone_from(&valid[random.below(valid.len() as u64) as usize]);
        Breaking::new(random).break_some(bytes);
    }

    /// Reads `bytes`.
    ///
    /// # Panics
    /// If whoever reads them does, or a value that was taken is not taken again.
    pub(crate) fn read(self, bytes: &[u8]) -> Execution {
        let is_taken = match self {
            Target::Snapshot => read_snapshot(bytes),
            Target::Payload => read_value(bytes).is_some(),
            Target::Commands => read_commands(bytes),
            Target::Manifest => read_manifest(bytes),
            Target::Cold => read_cold(bytes),
        };
        let len = bytes.len();
        Execution { len, is_taken }
    }
}

fn read_snapshot(bytes: &[u8]) -> bool {
    let Ok(mut reader) = SnapshotReader::new(bytes, bytes.len() as u64, 16, false) else {
        return false;
    };
    loop {
        match reader.next_record() {
            Ok(Record::Key(key)) => {
                let value = [&[key.layout.code()], key.value].concat();
                read_value(&value);
            }
            Ok(Record::End) => return true,
            Ok(_) => {}
            Err(_) => return false,
        }
    }
}

/// All [`values`] as the tier stores them.
fn cold_values() -> &'static [Vec<u8>] {
    static COLD: OnceLock<Vec<Vec<u8>>> = OnceLock::new();
    COLD.get_or_init(|| {
        let restored = |bytes| read_value(bytes).expect("a valid example");
        values()
            .iter()
            .map(|bytes| cold_form(&restored(bytes)))
            .collect()
    })
}

fn cold_form(value: &Value) -> Vec<u8> {
    let mut bytes = Vec::new();
    (CODEC.encode)(value.as_ref(), &mut bytes);
    bytes
}

fn read_cold(bytes: &[u8]) -> bool {
    let Some(value) = (CODEC.decode)(bytes, HashSeed(7)) else {
        return false;
    };
    let again = (CODEC.decode)(&cold_form(&value), HashSeed(7));
    assert!(
        again.is_some_and(|again| again.as_ref().elements() == value.as_ref().elements()),
        "\"{}\" does not survive a second offload",
        bytes.escape_ascii()
    );
    true
}

/// Reads type and value.
fn read_value(bytes: &[u8]) -> Option<Value> {
    // Small collections, so that examples are tables as often as they are packed.
    let limits = Limits {
        hash_max_listpack_entries: 4,
        set_max_intset_entries: 4,
        set_max_listpack_entries: 4,
        zset_max_listpack_entries: 4,
        ..Limits::default()
    };
    let mut maker = Maker {
        limits: &limits,
        seed: HashSeed(7),
        now: NOW,
        shapes: None,
    };
    let value = payload::read(bytes, &mut maker).ok()?;
    let written = payload::dump(value.as_ref(), Version::NEWEST, true);
    let body = payload::verify(&written, Check::Whole).expect("it was just written");
    let again = payload::read(body, &mut maker);
    assert!(
        again.is_ok_and(|again| again.as_ref().elements() == value.as_ref().elements()),
        "what was written of \"{}\" is not taken",
        bytes.escape_ascii()
    );
    Some(value)
}

fn read_commands(bytes: &[u8]) -> bool {
    let (mut reader, mut spans) = (CommandReader::default(), Vec::new());
    let mut at = 0;
    loop {
        match reader.next(&bytes[at..], &mut spans) {
            Ok(Next::Command { consumed } | Next::Annotation { consumed }) => {
                assert!(consumed > 0, "it does not come to an end");
                at += consumed;
            }
            Ok(Next::Incomplete) => return at == bytes.len(),
            Err(_) => return false,
        }
    }
}

fn read_manifest(bytes: &[u8]) -> bool {
    let Ok(manifest) = Manifest::parse(bytes) else {
        return false;
    };
    let text = manifest.text();
    assert!(
        text.is_empty() || Manifest::parse(text.as_bytes()).is_ok(),
        "what was written of \"{}\" is not taken",
        bytes.escape_ascii()
    );
    true
}

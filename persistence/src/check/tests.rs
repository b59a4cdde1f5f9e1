use std::path::Path;

use proptest::prelude::*;

use super::*;
use crate::disk::MemoryDisk;

/// A snapshot with two strings, one of which expires.
fn snapshot() -> Vec<u8> {
    let mut bytes =
        b"REDIS0010\xfa\x09redis-ver\x057.0.1\xfa\x05ctime\xc2\x00\xf1\x53\x65".to_vec();
    bytes.extend(
        b"\xfe\x00\xfb\x02\x01\x00\x01k\x01v\xfc\xff\xff\xff\xff\xff\0\0\0\x00\x01e\x01v\xff",
    );
    let crc = crate::rdb::crc64::crc64(0, &bytes);
    bytes.extend(crc.to_le_bytes());
    bytes
}

const LOG: &str =
    "#TS:1700000000\r\n*2\r\n$3\r\nDEL\r\n$1\r\na\r\n#TS:1700000009\r\n*1\r\n$4\r\nPING\r\n";
const MANIFEST: &str = "file a.1.base.rdb seq 1 type b\nfile a.1.incr.aof seq 1 type i\n";

/// Checks `path` and returns a line with path and verdict for each file.
fn check(files: &[(&str, &[u8])], path: &str) -> Vec<String> {
    let disk = MemoryDisk::default();
    for (name, bytes) in files {
        disk.put(Path::new(name), bytes);
    }
    let mut inspector = Inspector {
        disk: &disk,
        admits: |args| match args.is(0, "FUTURE") {
            true => Err("unknown command FUTURE".to_owned()),
            false => Ok(()),
        },
        progress: &mut |_, _, _| {},
    };
    let mut lines = Vec::new();
    inspector.path(Path::new(path), &mut |Checked { path, verdict }| {
        let verdict = match verdict {
            Verdict::Whole { .. } => "whole".to_owned(),
            Verdict::Broken(finding) => format!("{} {finding}", finding.offset),
            Verdict::Unreadable(error) => error.to_string(),
        };
        lines.push(format!("{}: {verdict}", path.display()));
    });
    lines
}

fn one(bytes: &[u8]) -> String {
    check(&[("d/f", bytes)], "d/f")
        .pop()
        .expect("one file has one verdict")
}

#[test]
fn valid_files_are_described() {
    let disk = MemoryDisk::default();
    disk.put(Path::new("f"), &[&snapshot()[..], LOG.as_bytes()].concat());
    let mut inspector = Inspector {
        disk: &disk,
        admits: |_| Ok(()),
        progress: &mut |_, _, _| {},
    };
    let Verdict::Whole {
        contents: Contents::Log(Some(base), log),
        ..
    } = inspector.file(Path::new("f"), ManifestPosition::Alone)
    else {
        panic!("it is a log behind a snapshot");
    };
    assert_eq!((base.version, base.keys, base.expiring), (10, 2, 1));
    assert_eq!(base.writer.as_deref(), Some("7.0.1"));
    assert_eq!(log.commands, 2);
    let seconds = log.times.map(|(first, last)| (first.0, last.0));
    assert_eq!(seconds, Some((1_700_000_000, 1_700_000_009)));
}

#[test]
fn the_first_error_is_reported_with_its_position() {
    let good = snapshot();
    let changed = |at: usize, byte: u8| {
        let mut bytes = good.clone();
        bytes[at] = byte;
        one(&bytes)
    };
    assert_eq!(one(&good), "d/f: whole");
    assert_eq!(
        one(&good[..60]),
        "d/f: 60 the file ends here, within the snapshot"
    );
    assert!(changed(7, b'9').contains("d/f: 0 version 0090 of the format is not known"));
    let key = good
        .iter()
        .position(|byte| *byte == b'k')
        .expect("there is a key");
    assert_eq!(
        changed(key - 2, 99),
        format!("d/f: {} unknown value type 99", key - 2)
    );
    assert!(changed(key, b'j').contains("the checksum is"));
    for (log, found) in [
        (
            "hello",
            "0 this is neither a snapshot nor an append-only file",
        ),
        ("*1\r\n$4\r\nPING\r\nx", "14 no command begins here"),
        ("*1\r\n$4\r\nEXEC\r\n", "0 EXEC without MULTI"),
        ("*1\r\n$6\r\nFUTURE\r\n", "0 unknown command FUTURE"),
        (
            "*1\r\n$4\r\nPING\r\n*1\r\n$4",
            "14 the file ends within the command that begins here",
        ),
        (
            "*1\r\n$5\r\nMULTI\r\n",
            "0 the file ends within the transaction that begins here",
        ),
        (
            "*1\r\n$5\r\nMULTI\r\n*1\r\n$5\r\nMULTI\r\n",
            "15 MULTI within a transaction",
        ),
        (
            "*2\r\n$3\r\nDEL\r\n$91\r\na\r\n*1\r\n$4\r\nPING\r\n",
            "0 a length in this command reaches beyond later commands",
        ),
        ("", "whole"),
    ] {
        assert_eq!(one(log.as_bytes()), format!("d/f: {found}"));
    }
}

#[test]
fn a_damaged_value_is_reported_with_its_key() {
    let mut bytes = b"REDIS0010\xfe\x00\x0d\x04hash\x03abc\xff".to_vec();
    bytes.extend([0; 8]);
    let line = one(&bytes);
    assert!(
        line.ends_with("in the value of key \"hash\" in database 0"),
        "{line}"
    );
}

#[test]
fn folders_are_checked_by_their_manifest() {
    let good = snapshot();
    let base = ("d/log/a.1.base.rdb", good.as_slice());
    let increment = ("d/log/a.1.incr.aof", LOG.as_bytes());
    let manifest = ("d/log/a.manifest", MANIFEST.as_bytes());
    let all = [
        "d/log/a.1.base.rdb: whole",
        "d/log/a.1.incr.aof: whole",
        "d/log/a.manifest: whole",
    ];
    let other = ("d/log/a.7.incr.aof", &b"not listed"[..]);
    for path in ["d", "d/log", "d/log/a.manifest"] {
        assert_eq!(check(&[base, increment, manifest, other], path), all);
    }
    let beside = check(
        &[base, increment, manifest, ("d/log/dump.rdb", &good[..60])],
        "d/log",
    );
    assert!(beside[0].starts_with("d/log/dump.rdb: 60 "), "{beside:?}");
    let missing = check(&[increment, manifest], "d/log");
    assert_eq!(
        missing[1],
        "d/log/a.manifest: 5 it lists a.1.base.rdb, which is not there"
    );
    let unlisted = check(&[base, increment], "d/log");
    assert_eq!(
        unlisted[0],
        "d/log: 0 the folder has append-only files, but no manifest"
    );
    let torn = ("d/log/a.manifest", &MANIFEST.as_bytes()[..40]);
    let torn = check(&[base, increment, torn], "d/log");
    assert!(torn[0].starts_with("d/log/a.manifest: 31 "), "{torn:?}");
    let nothing = check(&[("d/x", b"")], "d");
    assert!(nothing.is_empty());
}

#[test]
fn only_the_last_file_can_be_truncated() {
    let manifest = "file a.1.incr.aof seq 1 type i\nfile a.2.incr.aof seq 2 type i\n";
    let disk = MemoryDisk::default();
    disk.put(Path::new("d/a.manifest"), manifest.as_bytes());
    for name in ["d/a.1.incr.aof", "d/a.2.incr.aof"] {
        disk.put(Path::new(name), &LOG.as_bytes()[..LOG.len() - 1]);
    }
    let mut remedies = Vec::new();
    let mut inspector = Inspector {
        disk: &disk,
        admits: |_| Ok(()),
        progress: &mut |_, _, _| {},
    };
    inspector.path(Path::new("d"), &mut |checked| {
        if let Verdict::Broken(finding) = checked.verdict {
            remedies.push(finding.remedy().to_string());
        }
    });
    assert!(
        remedies[0].starts_with("Later files depend on"),
        "{remedies:?}"
    );
    assert!(remedies[1].contains("aof-load-truncated"), "{remedies:?}");
}

proptest! {
    #[test]
    fn any_bytes_are_checked_without_a_panic(
        at in 0..100_usize,
        bytes in proptest::collection::vec(any::<u8>(), 0..30),
        in_log: bool,
    ) {
        let mut all = snapshot();
        if in_log {
            all.extend(LOG.as_bytes());
        }
        let at = at.min(all.len());
        let end = (at + bytes.len()).min(all.len());
        all.splice(at..end, bytes);
        one(&all);
    }
}

//! Tests of the journal. A kill is a copy of the disk, on which a start then completes the file.

use std::path::PathBuf;

use engine::command::args::OwnedArgs;
use engine::effect::readers::Readers;
use engine::effect::stream::{LogStream, Part};
use engine::order::{LogPosition, ShardId};
use engine::random::Random;
use engine::shard::DbIndex;

use super::*;
use crate::aof::appender::Appender;
use crate::aof::manifest::Manifest;
use crate::aof::scanner::{LogScanner, Unit};
use crate::disk::MemoryDisk;
use crate::log::{Batch, Keeper, Shipment};

fn folder() -> Folder {
    Folder::new("appendonlydir", "appendonly.aof")
}

/// The cores, the keeper and the writer thread of a server.
struct Server {
    disk: MemoryDisk,
    journal: Arc<Journal>,
    lanes: Vec<Lane>,
    keeper: Keeper,
    appender: Appender,
    time: u64,
}

impl Server {
    fn new(cores: u16, segments: u32) -> Server {
        let disk = MemoryDisk::default();
        let mut appender = Appender::new(Arc::new(disk.clone()), folder(), Manifest::default());
        appender.open().expect("the disk works");
        let journal = Journal::with_segments(&disk, &folder(), cores, segments);
        let journal = journal.expect("the disk works");
        let lanes = (0..cores).map(|lane| Lane::new(journal.clone(), lane));
        let server = Server {
            lanes: lanes.collect(),
            keeper: Keeper::new(cores),
            time: 1,
            disk,
            journal,
            appender,
        };
        server.set_checkpoint(&Batch::default());
        server
    }

    /// Runs a SET with a value of `len` bytes on a core.
    fn record(&mut self, core: u16, db: u32, len: usize) -> Result<(), Full> {
        self.time += 1;
        let (from, time) = (ShardId(core), Stamp(self.time));
        let (key, value) = (self.time.to_string(), vec![b'v'; len]);
        let words: OwnedArgs = [b"SET", key.as_bytes(), &value].into_iter().collect();
        let part = Part::Unit {
            command: 0,
            is_own: true,
            readers: Readers::ALL,
        };
        let mut stream = LogStream::default();
        let place = LogPosition::of_local(time, from, 1);
        stream.push(place, part, DbIndex(db), &words.as_args());
        let result = self.lanes[from.index()].append(stream.entries(), stream.bytes(), time);
        if result.is_err() {
            self.lanes[from.index()].set_gap(place);
        }
        let below = LogPosition::default();
        self.keeper.put(Shipment {
            from,
            below,
            stream,
        });
        result
    }

    /// As [`Server::record`], and acknowledges the write.
    fn write(&mut self, core: u16, db: u32, len: usize) {
        self.record(core, db, len).expect("the journal has room");
        self.lanes[usize::from(core)].set_horizon(Stamp(self.time));
    }

    /// Merges all writes so far.
    fn merge(&mut self) -> Batch {
        self.time += 1;
        for from in ShardId::first(self.lanes.len() as u16) {
            self.keeper.put(Shipment {
                from,
                below: LogPosition::after_all_local(Stamp(self.time)),
                stream: LogStream::default(),
            });
        }
        self.keeper.take()
    }

    fn append(&mut self, bytes: &[u8]) {
        self.appender.append(bytes).expect("the disk works");
    }

    fn set_checkpoint(&self, batch: &Batch) {
        let (name, size) = self.appender.listed_position().expect("it is open");
        let checkpoint = Checkpoint::new(name, size, batch.below, batch.selected);
        self.journal.set_checkpoint(&checkpoint);
    }

    fn kill(&self) -> MemoryDisk {
        let copy = MemoryDisk::default();
        for name in self.disk.names() {
            copy.put(&name, &self.disk.read(&name).expect("it exists"));
        }
        copy
    }
}

fn manifest(disk: &MemoryDisk) -> Manifest {
    let manifest = folder().read_manifest(disk).expect("it is valid");
    manifest.expect("it exists")
}

/// Returns true if the file needed a repair.
fn start(disk: &MemoryDisk) -> Result<bool, JournalFault> {
    let Some(mut repair) = needed_repair(disk, &folder(), &manifest(disk))? else {
        return Ok(false);
    };
    repair.apply(disk, |_| ())?;
    Ok(true)
}

/// The bytes of all increments.
fn log(disk: &MemoryDisk) -> Vec<u8> {
    let manifest = manifest(disk);
    let files = manifest.files().map(|file| folder().file(&file.name));
    files.flat_map(|path| disk.read(&path)).flatten().collect()
}

fn first_increment() -> PathBuf {
    folder().file(&folder().increment_name(1))
}

#[test]
fn a_start_completes_the_log_wherever_the_writer_was_killed() {
    for seed in 0..12 {
        let mut dice = Random::new(seed);
        let mut server = Server::new(3, 16);
        let mut expected = Vec::new();
        for _ in 0..12 {
            for _ in 0..dice.below(6) {
                let len = [3, 40, 9_000, 140_000][dice.below(4) as usize];
                let len = dice.below(len) as usize;
                server.write(dice.below(3) as u16, dice.below(2) as u32, len);
            }
            let batch = server.merge();
            expected.extend_from_slice(batch.bytes.buffer());
            let cut = dice.below(batch.bytes.len() as u64 + 1) as usize;
            let pieces = [
                &[],
                &batch.bytes.buffer()[..cut],
                &batch.bytes.buffer()[cut..],
            ];
            for (piece, is_between_units) in pieces.into_iter().zip([true, false, true]) {
                server.append(piece);
                let disk = server.kill();
                start(&disk).expect("the journal applies");
                assert!(log(&disk) == expected, "seed {seed}");
                assert_eq!(start(&disk).ok(), Some(false));
                if is_between_units && dice.below(4) == 0 {
                    server.appender.begin().expect("the disk works");
                }
            }
            server.set_checkpoint(&batch);
        }
    }
}

#[test]
fn a_lane_that_ends_with_its_segment_continues_in_the_next() {
    // The records of one of these lengths fill a segment exactly.
    for len in SEGMENT - 90..SEGMENT - 80 {
        let mut server = Server::new(2, 5);
        let mut expected = Vec::new();
        for core in [0, 1, 1, 0] {
            server.write(core, 0, len);
            let (disk, batch) = (server.kill(), server.merge());
            expected.extend_from_slice(batch.bytes.buffer());
            start(&disk).expect("the journal applies");
            assert!(log(&disk) == expected, "{len} bytes");
            server.append(batch.bytes.buffer());
            server.set_checkpoint(&batch);
        }
    }
}

#[test]
fn writes_beyond_the_horizon_are_left_out() {
    let mut server = Server::new(2, 4);
    server.write(0, 0, 1);
    let acknowledged = server.merge().bytes.to_vec();
    server.record(1, 0, 1).expect("the journal has room");
    let disk = server.kill();
    start(&disk).expect("the journal applies");
    assert_eq!(log(&disk), acknowledged);
}

#[test]
fn timestamps_in_the_file_are_skipped_and_a_torn_one_is_cut_off() {
    let mut server = Server::new(1, 2);
    server.write(0, 0, 1);
    let first = server.merge().bytes.to_vec();
    server.write(0, 0, 2);
    let second = server.merge().bytes.to_vec();
    server.append(&[b"#TS:1\r\n", &first[..], b"#TS:2"].concat());
    let disk = server.kill();
    start(&disk).expect("the journal applies");
    assert_eq!(log(&disk), [b"#TS:1\r\n", &first[..], &second[..]].concat());
}

#[test]
fn the_end_of_timestamps_is_never_noted_within_a_command() {
    let mut server = Server::new(1, 2);
    server.write(0, 0, 3);
    for byte in server.merge().bytes.to_vec() {
        let disk = server.kill();
        let mut repair = needed_repair(&disk, &folder(), &manifest(&disk))
            .expect("the journal applies")
            .expect("a byte is missing");
        repair.end_timestamps();
        repair.apply(&disk, |_| ()).expect("the disk works");
        let repaired = log(&disk);
        assert_eq!(whole_units(&repaired), repaired);
        server.append(&[byte]);
    }
}

#[test]
fn files_that_another_program_has_changed_stay_as_they_are() {
    let mut server = Server::new(1, 2);
    server.write(0, 0, 1);
    let written = server.merge();
    server.append(written.bytes.buffer());
    server.set_checkpoint(&written);
    server.write(0, 0, 1);
    let continued = [written.bytes.buffer(), b"*1\r\n$8\r\nFLUSHALL\r\n"].concat();
    for changed in [&continued[..], &written.bytes.buffer()[..10]] {
        let disk = server.kill();
        disk.put(&first_increment(), changed);
        assert!(matches!(start(&disk), Err(JournalFault::OtherFiles(_))));
        assert_eq!(log(&disk), changed);
    }
}

#[test]
fn a_write_without_room_does_not_cost_acknowledged_ones() {
    let mut server = Server::new(2, 2);
    assert_eq!(server.record(0, 0, 3 * SEGMENT), Err(Full));
    server.write(1, 0, 1);
    let batch = server.merge();
    server.append(&batch.bytes.buffer()[..SEGMENT]);
    let disk = server.kill();
    start(&disk).expect("the journal applies");
    let expected = "*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n*3\r\n$3\r\nSET\r\n$1\r\n3\r\n$1\r\nv\r\n";
    assert_eq!(log(&disk), expected.as_bytes());
    let removed = disk.read(&first_increment().with_extension("aof.removed.1"));
    assert!(removed.unwrap() == batch.bytes.buffer()[SELECT.len()..SEGMENT]);
}

const SELECT: &[u8] = b"*2\r\n$6\r\nSELECT\r\n$1\r\n0\r\n";

/// A server whose last batch is not written. It has a write that did not fit the journal, and then
/// two acknowledged ones of 27 bytes each.
fn server_with_gap() -> (Server, Batch) {
    let mut server = Server::new(2, 2);
    server.write(1, 0, 1);
    let first = server.merge();
    server.append(first.bytes.buffer());
    server.set_checkpoint(&first);
    assert_eq!(server.record(0, 0, 2 * SEGMENT), Err(Full));
    server.write(1, 0, 1);
    server.write(1, 0, 1);
    let batch = server.merge();
    (server, batch)
}

#[test]
fn a_complete_write_that_the_journal_lacks_stays_in_the_file() {
    for unwritten in 0..=2 * 27 {
        let (mut server, batch) = server_with_gap();
        let expected = [log(&server.disk), batch.bytes.to_vec()].concat();
        server.append(&batch.bytes.buffer()[..batch.bytes.len() - unwritten]);
        let disk = server.kill();
        start(&disk).expect("the journal applies");
        assert!(log(&disk) == expected, "{unwritten} bytes were not written");
    }
}

#[test]
fn a_gap_does_not_cost_the_writes_of_a_later_server() {
    let (mut server, batch) = server_with_gap();
    server.append(&[SELECT, b"*2\r\n$3\r\nDEL\r\n$1\r\n5\r\n"].concat());
    let Err(JournalFault::OtherFiles(commands)) = start(&server.kill()) else {
        panic!("the journal was applied");
    };
    assert_eq!(
        commands,
        [SELECT, &batch.bytes.buffer()[batch.bytes.len() - 2 * 27..]].concat()
    );
}

/// The journal is never synced, so a power cut can leave an old one beside a newer file.
#[test]
fn an_outdated_journal_leaves_the_file_as_it_is() {
    let (mut server, batch) = server_with_gap();
    let outdated = server.kill();
    server.append(batch.bytes.buffer());
    server.write(1, 1, 1);
    let later = server.merge();
    server.append(later.bytes.buffer());
    outdated.put(&first_increment(), &log(&server.disk));
    assert_eq!(start(&outdated).ok(), Some(false));
}

#[test]
fn a_start_that_fails_on_a_full_disk_can_be_repeated() {
    let mut server = Server::new(1, 2);
    server.write(0, 0, 1);
    let expected = server.merge().bytes.to_vec();
    // The repair has two steps that can fail: the write and the sync.
    for steps in 0..2 {
        let disk = server.kill();
        disk.fail_after(Some(steps));
        assert!(matches!(start(&disk), Err(JournalFault::Disk(_))));
        disk.fail_after(None);
        start(&disk).expect("the journal applies");
        assert_eq!(log(&disk), expected);
    }
    let disk = server.kill();
    disk.fail_after(Some(2));
    start(&disk).expect("there is no further step");
}

/// A power cut leaves any mixture of old and new bytes.
#[test]
fn a_damaged_journal_adds_no_other_bytes_than_those_of_the_log() {
    let mut server = Server::new(2, 2);
    (0..8).for_each(|number| server.write(number % 2, 0, 5));
    let (whole, path) = (server.kill(), folder().journal_path());
    let journal = whole.read(&path).expect("it exists");
    let expected = server.merge().bytes.to_vec();
    let (mut dice, mut refused) = (Random::new(1), 0);
    for _ in 0..1000 {
        let mut damaged = journal.clone();
        let at = SEGMENT * dice.below(3) as usize + dice.below(600) as usize;
        match dice.below(20) {
            0 => damaged.truncate(at),
            _ => damaged[at] ^= 1 << dice.below(8),
        }
        whole.put(&path, &damaged);
        whole.put(&first_increment(), b"");
        refused += usize::from(start(&whole).is_err());
        assert!(expected.starts_with(&log(&whole)), "byte {at}");
    }
    assert!(refused > 300, "only {refused} were refused");
}

/// `FUZZ_ITERATIONS` is the number of damaged folders, and `FUZZ_SEED` chooses them.
#[test]
fn no_damage_makes_a_start_remove_a_complete_command() {
    let number = |name, usual| std::env::var(name).map_or(usual, |it| it.parse().unwrap());
    let mut dice = Random::new(number("FUZZ_SEED", 1));
    let (mut server, _) = server_with_gap();
    (0..6).for_each(|number| server.write(number % 2, u32::from(number / 3), 5));
    let (disk, path) = (server.kill(), folder().journal_path());
    let (journal, written) = (disk.read(&path).unwrap(), log(&disk));
    start(&disk).expect("the journal applies");
    let continuation = log(&disk).split_off(written.len());
    let (listed, mut repairs) = (manifest(&disk), 0);
    for _ in 0..number("FUZZ_ITERATIONS", 1000) {
        let (mut damaged, mut file) = (journal.clone(), written.clone());
        for _ in 0..dice.below(4) {
            let at = SEGMENT * dice.below(3) as usize + 8 * dice.below(75) as usize;
            let word = [
                u64::MAX - dice.below(9),
                dice.next_u64() >> dice.below(64),
                0,
            ];
            damaged[at..at + 8].copy_from_slice(&word[dice.below(3) as usize].to_le_bytes());
        }
        for _ in 0..dice.below(3) {
            let rest = &continuation[27 * dice.below(3) as usize..];
            file.extend_from_slice(&rest[..dice.below(rest.len() as u64) as usize]);
        }
        let disk = MemoryDisk::default();
        disk.put(&path, &damaged);
        disk.put(&first_increment(), &file);
        if let Ok(Some(mut repair)) = needed_repair(&disk, &folder(), &listed) {
            repair.apply(&disk, |_| ()).expect("the disk works");
            let repaired = disk.read(&first_increment()).unwrap();
            assert!(repaired.starts_with(whole_units(&file)));
            assert_eq!(whole_units(&repaired), repaired);
            repairs += 1;
        }
    }
    assert!(repairs > 0);
}

fn whole_units(log: &[u8]) -> &[u8] {
    let mut scanner = LogScanner::new(log, 0);
    while let Ok(Unit::Command(..) | Unit::Annotation(_)) = scanner.next_unit() {}
    &log[..scanner.whole() as usize]
}

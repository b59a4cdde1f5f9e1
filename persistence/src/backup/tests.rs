use std::path::Path;

use super::draft::Draft;
use super::inventory::{Inventory, Origin};
use super::restoration::{Restoration, RestoreFault};
use crate::disk::{Disk, MemoryDisk};
use crate::moment::Moment;

const MANIFEST: &str = "file a.1.base.rdb seq 1 type b\nfile a.1.incr.aof seq 1 type i\nfile a.2.incr.aof seq 2 type i\n";
const FIRST: &str = "#TS:100\r\n*1\r\n$4\r\nPING\r\n#TS:200\r\n*1\r\n$4\r\nPING\r\n";
const SECOND: &str = "*1\r\n$5\r\nMULTI\r\n#TS:300\r\n*1\r\n$4\r\nPING\r\n*1\r\n$4\r\nEXEC\r\n";
/// An empty snapshot, made at second 50.
const BASE: &[u8] = b"REDIS0010\xfa\x05ctime\xc0\x32\xff\0\0\0\0\0\0\0\0";

fn backup(disk: &MemoryDisk, files: &[(&str, &[u8])]) -> Inventory {
    let mut draft = Draft::begin(disk, Path::new("b/one")).expect("the disk has space");
    for (name, bytes) in files {
        draft.write(name, bytes).expect("the disk has space");
    }
    let inventory = Inventory {
        made: Moment(400),
        origin: Origin::default(),
        files: draft.files().to_vec(),
    };
    let text = inventory.text().expect("it is valid");
    draft
        .write(super::INVENTORY, text.as_bytes())
        .expect("the disk has space");
    draft.finish().expect("the disk has space");
    inventory
}

fn logged(disk: &MemoryDisk) -> Inventory {
    let files: [(&str, &[u8]); 4] = [
        ("log/a.1.base.rdb", BASE),
        ("log/a.1.incr.aof", FIRST.as_bytes()),
        ("log/a.2.incr.aof", SECOND.as_bytes()),
        ("log/a.manifest", MANIFEST.as_bytes()),
    ];
    backup(disk, &files)
}

fn restore(
    disk: &MemoryDisk,
    inventory: &Inventory,
    appendonly: bool,
    until: Option<i64>,
) -> Result<(), RestoreFault> {
    let mut draft = Draft::begin(disk, Path::new("data")).expect("the disk has space");
    let mut restoration = Restoration {
        disk,
        folder: Path::new("b/one"),
        inventory,
        appendonly: Some(appendonly),
        until: until.map(Moment),
        progress: &mut |_, _| {},
    };
    restoration.fill(&mut draft)?;
    draft.finish().expect("the disk has space");
    Ok(())
}

fn read(disk: &MemoryDisk, name: &str) -> Option<String> {
    let bytes = disk.read(Path::new(name))?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

#[test]
fn a_draft_gets_its_name_when_it_is_complete() {
    let disk = MemoryDisk::default();
    let mut draft = Draft::begin(&disk, Path::new("b/one")).expect("the disk has space");
    draft.write("log/f", b"data").expect("the disk has space");
    assert!(disk.list(Path::new("b/one")).is_err());
    drop(draft);
    assert!(disk.names().is_empty());
    let inventory = logged(&disk);
    assert_eq!(
        read(&disk, "b/one/backup.toml"),
        Some(inventory.text().expect("it is valid"))
    );
    assert!(Draft::begin(&disk, Path::new("b/one")).is_err());
    let found = super::listing::backups(&disk, Path::new("b")).expect("it exists");
    assert!(found.iter().map(|backup| &backup.path).eq(["b/one"]));
}

#[test]
fn a_failing_disk_leaves_no_backup() {
    let steps = {
        let disk = MemoryDisk::default();
        logged(&disk);
        disk.steps()
    };
    for steps in 0..steps {
        let disk = MemoryDisk::default();
        disk.fail_after(Some(steps));
        let made = Draft::begin(&disk, Path::new("b/one")).and_then(|mut draft| {
            draft.write("log/a.manifest", MANIFEST.as_bytes())?;
            draft.write("log/a.1.base.rdb", BASE)?;
            draft.finish()
        });
        let is_there = disk.list(Path::new("b/one")).is_ok();
        assert!(made.is_err() || is_there, "{steps}");
    }
}

#[test]
fn a_log_can_be_cut_at_a_point_in_time() {
    let first_part = &FIRST[..23];
    for (until, first, second) in [
        (None, FIRST, Some(SECOND)),
        (Some(400), FIRST, Some(SECOND)),
        (Some(299), FIRST, Some("")),
        (Some(200), FIRST, Some("")),
        (Some(199), first_part, None),
        (Some(60), "", None),
    ] {
        let disk = MemoryDisk::default();
        let inventory = logged(&disk);
        restore(&disk, &inventory, true, until).expect("it can be had");
        assert_eq!(
            read(&disk, "data/log/a.1.incr.aof").as_deref(),
            Some(first),
            "{until:?}"
        );
        assert_eq!(
            read(&disk, "data/log/a.2.incr.aof").as_deref(),
            second,
            "{until:?}"
        );
        let manifest = read(&disk, "data/log/a.manifest").expect("it exists");
        assert_eq!(manifest.lines().count(), 2 + usize::from(second.is_some()));
        assert!(MANIFEST.starts_with(&manifest));
    }
}

#[test]
fn states_outside_the_backup_are_refused() {
    let disk = MemoryDisk::default();
    let inventory = logged(&disk);
    let early = restore(&disk, &inventory, true, Some(49));
    assert!(matches!(early, Err(RestoreFault::TooEarly(Moment(50)))));
    assert!(disk.list(Path::new("data")).is_err());
    let disk = MemoryDisk::default();
    let files: [(&str, &[u8]); 3] = [
        ("log/a.1.base.rdb", BASE),
        ("log/a.1.incr.aof", b"*1\r\n$4\r\nPING\r\n"),
        ("log/a.manifest", &MANIFEST.as_bytes()[..62]),
    ];
    let inventory = backup(&disk, &files);
    let silent = restore(&disk, &inventory, true, Some(60));
    assert!(matches!(silent, Err(RestoreFault::NoTimes)));
}

#[test]
fn a_time_between_a_snapshot_and_its_recording_is_refused() {
    for (until, is_covered) in [(50, true), (51, false), (99, false), (100, true)] {
        let disk = MemoryDisk::default();
        let mut inventory = logged(&disk);
        inventory.origin.recorded_from = Some(Moment(100).to_string());
        let restored = restore(&disk, &inventory, true, Some(until));
        assert_eq!(restored.is_ok(), is_covered, "{until}: {restored:?}");
    }
}

#[test]
fn a_snapshot_can_be_restored_with_and_without_a_log() {
    for appendonly in [false, true] {
        let disk = MemoryDisk::default();
        let inventory = backup(&disk, &[("dump.rdb", BASE)]);
        let early = restore(&disk, &inventory, appendonly, Some(399));
        assert!(matches!(early, Err(RestoreFault::TooEarly(Moment(400)))));
        restore(&disk, &inventory, appendonly, Some(400)).expect("it can be had");
        let base = "data/appendonlydir/appendonly.aof.1.base.rdb";
        assert_eq!(read(&disk, base).is_some(), appendonly);
        assert_eq!(read(&disk, "data/dump.rdb").is_some(), !appendonly);
    }
}

#[test]
fn the_last_writes_have_no_time_if_timestamps_were_turned_off() {
    let disk = MemoryDisk::default();
    let mut inventory = logged(&disk);
    inventory.origin.timestamps = Some(false);
    let late = restore(&disk, &inventory, true, Some(350));
    assert!(matches!(late, Err(RestoreFault::NoTimes)));
    restore(&disk, &inventory, true, Some(250)).expect("a timestamp follows");
}

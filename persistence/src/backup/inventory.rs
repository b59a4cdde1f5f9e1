//! Inventory of a backup: the file `backup.toml`.
//!
//! ```text
//!   format = 1
//!   made = "2026-11-21T21:06:43Z"          time of the state; with a log, the time of its end
//!   appendonly = false                     true if the server keeps an append-only file
//!   timestamps = true                      only for a copy of that file: the server's aof-timestamp-enabled
//!   source = "127.0.0.1:6379"
//!   source-name = "db:6379"                the same in all backups of one source
//!   source-place = "127.0.0.1:6379 on a"   the server as the user named it, with the machine for a local address
//!   source-ids = ["77c1..", "8a4f.."]      the IDs of its process, of its replication streams, and of its cluster's nodes
//!   keys = 1000
//!   version = "7.2.4"
//!   shards = 2
//!   replication-id = "8a4f.."              position of the data in a replication stream, if known
//!   replication-offset = 1203
//!   recorded-from = "2026-11-21T20:06:44Z" only with --for: the time at which the snapshot had arrived
//!   copied-from = "2026-11-21T21:06:30Z"   only for a cluster: each slot has its state of a time between this one and `made`
//!   missing-slots = "5461-16383"           only for a node of a cluster
//!   unowned-slots = "0-9"                  only for a cluster in which slots have no owner; `left-out` says it, too
//!   left-out = ["Bloom filters: 2 keys"]   only if a conversion has lost data
//!   accepted-gaps = ["any keys .."]        as `left-out`, but the user has accepted it
//!   settings = ["dbfilename a.rdb"]        the parameters that a restore needs, unless they have their defaults
//!
//!   [[file]]
//!   name = "dump.rdb"
//!   bytes = 176
//!   sha256 = "ba78.."
//! ```

use std::fmt;
use std::io::{self, Read};
use std::path::{Component, Path};

use serde::{Deserialize, Serialize};

use super::INVENTORY;
use super::checksum::{Checksum, Summing, blocks};
use crate::disk::Disk;
use crate::moment::Moment;

/// Version of the inventory's format.
const FORMAT: i64 = 1;
/// Maximum length of an inventory in bytes.
const LONGEST: u64 = 16 << 20;

/// Contents of an inventory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inventory {
    /// Time of the state; with a log, the time of its end.
    #[serde(with = "as_text")]
    pub made: Moment,
    /// Server from which the data comes.
    #[serde(flatten)]
    pub origin: Origin,
    /// Files of the backup.
    #[serde(rename = "file")]
    pub files: Vec<Kept>,
}

/// Description of the server from which the data comes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Origin {
    /// True if the server keeps an append-only file.
    #[serde(default)]
    pub appendonly: bool,
    /// The server's `aof-timestamp-enabled`, if its AOF was copied.
    pub timestamps: Option<bool>,
    /// Address of the server.
    pub source: String,
    /// Name that all backups of one server, group or cluster have. A stored backup may lack it, and the next three fields.
    pub source_name: Option<String>,
    /// The server as the user named it, with the tool's machine if the address is local.
    pub source_place: Option<String>,
    /// The IDs by which a later backup recognizes the server or its successor.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub source_ids: Vec<String>,
    /// Number of keys.
    pub keys: Option<u64>,
    /// Version that the server reports.
    pub version: String,
    /// Number of shards, if the server reports it.
    pub shards: Option<u16>,
    /// ID of the replication stream, if known.
    pub replication_id: Option<String>,
    /// Offset of the data in that stream.
    pub replication_offset: Option<u64>,
    /// Time at which the recording of the stream began, as a [`Moment`]'s text. Writes between the snapshot and this time arrived
    /// late, so their timestamps are too high.
    pub recorded_from: Option<String>,
    /// Time at which the copy of a cluster began, as a [`Moment`]'s text. Its slots are of different times from then on.
    pub copied_from: Option<String>,
    /// The slots of its cluster whose keys the server does not have, or not all.
    pub missing_slots: Option<String>,
    /// The slots that had no owner in the cluster that was copied.
    pub unowned_slots: Option<String>,
    /// Descriptions of the server's data that the backup does not have.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<String>,
    /// The same for gaps that the user has accepted. The backup counts as complete in spite of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accepted_gaps: Vec<String>,
    /// The parameters that a restore needs, each as its name, a blank and its value.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub settings: Vec<String>,
    /// The lines of a configuration file for all parameters that differ from Darter's defaults, without the secret ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub configuration: Vec<String>,
    /// The lines of a configuration file that declare the users, with the hashes of their passwords.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub users: Vec<String>,
}

/// The words around the slots in the line of `left-out` that names slots without an owner. Backups without the field `unowned-slots`
/// have only that line.
const UNOWNED: [&str; 2] = ["the slots ", ", which have no owner"];

impl Origin {
    /// The value of a parameter, if it was recorded.
    pub fn setting(&self, parameter: &str) -> Option<&str> {
        let mut lines = self.settings.iter();
        lines.find_map(|line| line.strip_prefix(parameter)?.strip_prefix(' '))
    }

    /// The name that a parameter gives to a file or directory. A path does not count, as it could lead out of the data directory.
    pub fn file_name<'n>(&'n self, parameter: &str, default: &'n str) -> &'n str {
        self.setting(parameter)
            .filter(|name| !name.contains('/') && !matches!(*name, "" | "." | ".."))
            .unwrap_or(default)
    }

    /// Records the slots that have no owner in the cluster.
    pub fn set_unowned_slots(&mut self, slots: String) {
        self.left_out.push(UNOWNED.join(&slots));
        self.unowned_slots = Some(slots);
    }

    /// True if the backup has no gap but those that the user has accepted.
    pub fn is_complete(&self) -> bool {
        self.missing_slots.is_none() && self.left_out.is_empty()
    }

    /// Describes each part of the data set that the backup lacks, in a printable line.
    pub fn gaps(&self) -> Vec<String> {
        let slots = self
            .missing_slots
            .iter()
            .map(|slots| format!("the slots {slots}, as it is from one node of a cluster"));
        slots
            .chain(self.left_out.iter().chain(&self.accepted_gaps).cloned())
            .map(|line| line.replace(char::is_control, "?"))
            .collect()
    }
}

/// A file of a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Kept {
    /// Path within the backup.
    pub name: String,
    /// Size in bytes.
    pub bytes: u64,
    /// Checksum of the content.
    #[serde(rename = "sha256", with = "as_text")]
    pub checksum: Checksum,
}

/// Reason why a backup cannot be used.
#[derive(Debug)]
pub enum BackupFault {
    /// A file cannot be read.
    Disk(String, io::Error),
    /// The inventory is invalid, with a description of the error.
    Inventory(String),
    /// The content of a file has changed.
    Changed(String),
    /// The length of a file has changed. Contains the actual and the expected length.
    Length(String, u64, u64),
}

impl fmt::Display for BackupFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            BackupFault::Disk(name, error) => write!(f, "{name} can't be read: {error}"),
            BackupFault::Inventory(what) => {
                write!(f, "{INVENTORY} is not a valid backup inventory: {what}")
            }
            BackupFault::Changed(name) => {
                write!(f, "{name} has changed: its checksum is different")
            }
            BackupFault::Length(name, found, expected) => {
                write!(f, "{name} has {found} bytes instead of {expected}")
            }
        }
    }
}

impl Inventory {
    /// Reads the inventory of the backup in `folder`. Errors: it is missing or invalid.
    pub fn read(disk: &dyn Disk, folder: &Path) -> Result<Inventory, BackupFault> {
        let mut text = String::new();
        let read = disk.open(&folder.join(INVENTORY));
        read.and_then(|file| file.take(LONGEST).read_to_string(&mut text))
            .map_err(|error| BackupFault::Disk(INVENTORY.to_owned(), error))?;
        Inventory::parse(&text).map_err(BackupFault::Inventory)
    }

    /// Parses an inventory. Errors: a description of what is missing or invalid.
    pub fn parse(text: &str) -> Result<Inventory, String> {
        // A later format may have other fields, so its number is read first.
        let Header { format } = from_toml(text)?;
        if format != FORMAT {
            return Err(format!("format {format} is a later version's"));
        }
        let mut inventory: Inventory = from_toml(text)?;
        let origin = &mut inventory.origin;
        if origin.unowned_slots.is_none() {
            let [start, end] = UNOWNED;
            let mut lines = origin.left_out.iter();
            origin.unowned_slots = lines
                .find_map(|line| Some(line.strip_prefix(start)?.strip_suffix(end)?.to_owned()));
        }
        if inventory.files.is_empty() {
            return Err("it lists no files".to_owned());
        }
        let is_inside = |part| matches!(part, Component::Normal(_));
        for Kept { name, .. } in &inventory.files {
            if name.is_empty() || !Path::new(name).components().all(is_inside) {
                return Err(format!("{name:?} is no name of a file inside it"));
            }
        }
        Ok(inventory)
    }

    /// Formats the inventory. Errors: a number is too large for TOML.
    pub fn text(&self) -> io::Result<String> {
        let fields = toml_edit::ser::to_string_pretty(self).map_err(io::Error::other)?;
        Ok(format!("format = {FORMAT}\n{fields}"))
    }

    /// Reads all files of the backup and compares them with the inventory. Calls `progress` with the current file and the
    /// number of bytes read so far. Errors: the first file that has changed.
    pub fn verify(
        &self,
        disk: &dyn Disk,
        folder: &Path,
        progress: &mut dyn FnMut(&str, u64),
    ) -> Result<(), BackupFault> {
        let mut before = 0;
        for file in &self.files {
            let mut summing = Summing::default();
            let read = disk.open(&folder.join(&file.name)).and_then(|mut source| {
                blocks(&mut source, |block| {
                    summing.add(block);
                    progress(&file.name, before + summing.bytes());
                    Ok(())
                })
            });
            read.map_err(|error| BackupFault::Disk(file.name.clone(), error))?;
            if summing.bytes() != file.bytes {
                let (found, name) = (summing.bytes(), file.name.clone());
                return Err(BackupFault::Length(name, found, file.bytes));
            }
            if summing.finish() != file.checksum {
                return Err(BackupFault::Changed(file.name.clone()));
            }
            before += file.bytes;
        }
        Ok(())
    }

    /// Total size of all files in bytes.
    pub fn bytes(&self) -> u64 {
        self.files.iter().map(|file| file.bytes).sum()
    }
}

/// The part of an inventory that all formats have.
#[derive(Deserialize)]
struct Header {
    format: i64,
}

fn from_toml<T: serde::de::DeserializeOwned>(text: &str) -> Result<T, String> {
    toml_edit::de::from_str(text).map_err(|error| error.message().replace('\n', ": "))
}

/// Stores a field as the text that it displays and parses.
mod as_text {
    use serde::{Deserialize, Deserializer, Serializer, de::Error};
    use std::{fmt::Display, str::FromStr};

    pub(super) fn serialize<S: Serializer>(field: &impl Display, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(field)
    }

    pub(super) fn deserialize<'d, D: Deserializer<'d>, T: FromStr>(from: D) -> Result<T, D::Error> {
        let text = String::deserialize(from)?;
        text.parse()
            .map_err(|_| Error::custom(format_args!("invalid value {text:?}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::MemoryDisk;

    fn inventory(bytes: &[u8]) -> Inventory {
        let mut summing = Summing::default();
        summing.add(bytes);
        Inventory {
            made: Moment(1_795_295_203),
            origin: Origin {
                source: "a \"quoted\" place".to_owned(),
                source_name: Some("orders".to_owned()),
                source_place: Some("127.0.0.1:6379 on a".to_owned()),
                source_ids: vec!["77c1".to_owned()],
                keys: Some(3),
                accepted_gaps: vec!["perhaps a key".to_owned()],
                version: "7.2.4".to_owned(),
                shards: Some(2),
                appendonly: true,
                timestamps: Some(true),
                replication_id: Some("8a4f".to_owned()),
                replication_offset: Some(12),
                recorded_from: Some("2026-11-21T20:06:44Z".to_owned()),
                copied_from: Some("2026-11-21T20:06:30Z".to_owned()),
                missing_slots: Some("0-9".to_owned()),
                unowned_slots: Some("10-11".to_owned()),
                left_out: vec!["a key".to_owned()],
                configuration: vec!["maxmemory 1000000".to_owned()],
                users: vec!["user default on nopass \"~a b\"".to_owned()],
                settings: vec![
                    "dbfilename a.rdb".to_owned(),
                    "appenddirname ../log".to_owned(),
                ],
            },
            files: vec![Kept {
                name: "log/a.1.base.rdb".to_owned(),
                bytes: bytes.len() as u64,
                checksum: summing.finish(),
            }],
        }
    }

    #[test]
    fn inventories_survive_a_round_trip() {
        let mut inventory = inventory(b"data");
        assert_eq!(
            Inventory::parse(&inventory.text().expect("it is valid")),
            Ok(inventory.clone())
        );
        inventory.origin = Origin::default();
        assert_eq!(
            Inventory::parse(&inventory.text().expect("it is valid")),
            Ok(inventory)
        );
    }

    #[test]
    fn format_1_stays_the_same() {
        let text = r#"format = 1
made = "2026-12-26T17:02:13Z"
appendonly = true
source = "127.0.0.1:17950"
version = "Darter 0.1.0"
shards = 2
replication-id = "31e01c34567cdab1817bb2824dfe7adeb3992d98"
replication-offset = 0

[[file]]
name = "dump.rdb"
bytes = 68166
sha256 = "d78da3de5f4c65609c4f1b0877147798fb450eae51bd8a0a3e2af868e240d0ca"
"#;
        let inventory = Inventory::parse(text).expect("such backups are stored");
        assert_eq!(inventory.text().expect("it is valid"), text);
        assert_eq!(Inventory::parse(&format!("new = 1\n{text}")), Ok(inventory));
        let with_gap = Inventory::parse(&format!(
            "left-out = ['the slots 0-9, which have no owner']\n{text}"
        ));
        assert_eq!(
            with_gap
                .expect("it is valid")
                .origin
                .unowned_slots
                .as_deref(),
            Some("0-9")
        );
        let later = Inventory::parse("format = 2").expect_err("it is unknown");
        assert!(later.contains("later version"), "{later}");
    }

    #[test]
    fn invalid_inventories_are_refused() {
        let good = inventory(b"data").text().expect("it is valid");
        for (from, to) in [
            ("format = 1", "format = 2"),
            ("format = 1", ""),
            ("made = \"2026", "made = \"x"),
            ("log/a", "/a"),
            ("log/a", "../a"),
            ("bytes = 4", "bytes = -4"),
            ("sha256 = \"", "sha256 = \"0"),
            ("[[file]]", "[file]"),
            ("[[file]]", "[[file"),
        ] {
            let text = good.replacen(from, to, 1);
            assert!(text != good && Inventory::parse(&text).is_err(), "{to}");
        }
    }

    #[test]
    fn recorded_names_stay_inside_the_directory() {
        let origin = inventory(b"").origin;
        assert_eq!(origin.file_name("dbfilename", "default"), "a.rdb");
        assert_eq!(origin.file_name("appenddirname", "default"), "default");
    }

    #[test]
    fn files_are_verified() {
        let (disk, inventory) = (MemoryDisk::default(), inventory(b"data"));
        let path = Path::new("b/log/a.1.base.rdb");
        let verify = || inventory.verify(&disk, Path::new("b"), &mut |_, _| {});
        assert!(matches!(verify(), Err(BackupFault::Disk(..))));
        disk.put(path, b"data");
        assert!(verify().is_ok());
        disk.put(path, b"dates");
        assert!(matches!(verify(), Err(BackupFault::Length(_, 5, 4))));
        disk.put(path, b"date");
        assert!(matches!(verify(), Err(BackupFault::Changed(_))));
    }
}

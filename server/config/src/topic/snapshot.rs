//! Snapshots: conditions, file and format.

use crate::value::{Kind, MemoryShare, Reason, Text, Value, ValueLine, choice};

choice! {
    /// Sources of values that are checked in depth when they are loaded.
    pub enum SanitizeDump {
        /// None.
        No = "no",
        /// All.
        Yes = "yes",
        /// RESTORE and MIGRATE, but not files and the primary.
        Clients = "clients",
    }
}

/// The value of `rdbcompression`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Compression {
    /// True if long strings are compressed. Their codec is always LZF, which all servers read.
    pub is_on: bool,
}

impl Value for Compression {
    fn assign(&mut self, words: &[&[u8]], kind: &Kind) -> Result<(), Reason> {
        let names_codec = |word: &[u8]| {
            let mut codecs = ["lzf", "lz4", "zstd"].iter();
            codecs.any(|codec| word.eq_ignore_ascii_case(codec.as_bytes()))
        };
        match words {
            [word] if names_codec(word) => self.is_on = true,
            _ => self.is_on.assign(words, kind)?,
        }
        Ok(())
    }

    fn show(&self) -> Vec<u8> {
        self.is_on.show()
    }
}

topic! {
    /// Snapshots: conditions, file and format.
    pub struct Snapshot in snapshot {
        /// Save points: a snapshot is written after this number of seconds if there were at least this number of changes.
        save: SavePoints = SavePoints::default(), "save", Kind::Special("seconds changes .."), [MULTI];
        /// Name of the snapshot file in the working directory.
        dbfilename: Text = "dump.rdb".into(), "dbfilename", Kind::Checked(file_name), [PROTECTED | LOCAL];
        /// Compresses strings in snapshots. Valkey's `lzf`, `lz4` and `zstd` mean `yes`.
        rdbcompression: Compression = Compression { is_on: true }, "rdbcompression", Kind::Switch;
        /// Version of the snapshot format: 10 as in Redis 7.0, or 11 as in 7.2. Version 12 (Redis 7.4) is always used for
        /// hashes with expiring fields, and only for these: 12 has the same effect as 11. 13 and 14 are those of Redis 8.6 and 8.8.
        /// A snapshot with an array, or a stream with an ambiguous length, always has version 14.
        rdb_version: u16 = 10, "rdb-version", Kind::Integer(10, 14), [DARTER];
        /// Appends a checksum to snapshots, and verifies it when loading.
        rdbchecksum: bool = true, "rdbchecksum", Kind::Switch, [IMMUTABLE];
        /// Sources of values that are checked in depth when they are loaded.
        sanitize_dump_payload: SanitizeDump = SanitizeDump::No, "sanitize-dump-payload",
            Kind::Choice(SanitizeDump::WORDS),
            ignored "all values are checked in depth when they are loaded";
        /// Refuses writes if the last snapshot failed.
        stop_writes_on_bgsave_error: bool = true, "stop-writes-on-bgsave-error", Kind::Switch;
        /// Syncs a snapshot repeatedly while it is written.
        rdb_save_incremental_fsync: bool = true, "rdb-save-incremental-fsync", Kind::Switch;
        /// Largest amount of memory for snapshot data that waits for the disk or for replicas, in bytes or as a percentage of
        /// maxmemory. A snapshot that needs more is aborted; 0 disables the limit.
        snapshot_memory_limit: MemoryShare = MemoryShare::Percent(100), "snapshot-memory-limit", Kind::MemoryOrPercent, [DARTER];
        /// Deletes snapshot files made for replication if no persistence is enabled.
        rdb_del_sync_files: bool = false, "rdb-del-sync-files", Kind::Switch;
    }
}

fn file_name(name: &[u8]) -> Result<(), Reason> {
    if is_base_name(name) {
        Ok(())
    } else {
        Err("dbfilename can't be a path, just a filename".into())
    }
}

/// True if the text is the name of a file, not a path.
pub(super) fn is_base_name(name: &[u8]) -> bool {
    !name.contains(&b'/') && !name.contains(&b'\\')
}

/// A save point.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SavePoint {
    /// Time since the last snapshot in seconds, at least 1.
    pub seconds: u64,
    /// Number of changes since the last snapshot.
    pub changes: u64,
}

/// Save points in the order given. An empty list disables automatic snapshots.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SavePoints(pub Vec<SavePoint>);

impl Default for SavePoints {
    fn default() -> Self {
        Self(
            [(3600, 1), (300, 100), (60, 10_000)]
                .map(|(seconds, changes)| SavePoint { seconds, changes })
                .into(),
        )
    }
}

impl SavePoint {
    fn read(pair: &[&[u8]]) -> Option<Self> {
        let [seconds, changes] = pair else {
            return None;
        };
        let number = |word: &[u8]| {
            std::str::from_utf8(word)
                .ok()?
                .parse::<i64>()
                .ok()?
                .try_into()
                .ok()
        };
        let point = Self {
            seconds: number(seconds)?,
            changes: number(changes)?,
        };
        (point.seconds >= 1).then_some(point)
    }
}

impl Value for SavePoints {
    fn assign(&mut self, words: &[&[u8]], _kind: &Kind) -> Result<(), Reason> {
        let words = if matches!(words, [word] if word.is_empty()) {
            &[]
        } else {
            words
        };
        let points: Option<Vec<SavePoint>> = words.chunks(2).map(SavePoint::read).collect();
        self.0 = points.ok_or("Invalid save parameters")?;
        Ok(())
    }

    fn show(&self) -> Vec<u8> {
        let points: Vec<String> = self
            .0
            .iter()
            .map(|point| format!("{} {}", point.seconds, point.changes))
            .collect();
        points.join(" ").into_bytes()
    }

    /// Writes one line for each save point, even for the defaults: a file without a `save` line would restore them.
    fn lines(&self, _default: &Self, _kind: &Kind) -> Vec<ValueLine> {
        let line = |text: String| ValueLine::needed(text.into_bytes());
        if self.0.is_empty() {
            return vec![line("\"\"".to_owned())];
        }
        self.0
            .iter()
            .map(|point| line(format!("{} {}", point.seconds, point.changes)))
            .collect()
    }
}

//! The append-only file.

use super::snapshot::is_base_name;
use super::{NATURAL, SIZE};
use crate::value::{Kind, Reason, Text, choice};

choice! {
    /// Time at which appended data is synced to disk.
    pub enum AppendFsync {
        /// Once a second.
        Everysec = "everysec",
        /// Before the reply is sent.
        Always = "always",
        /// When the operating system decides.
        No = "no",
    }
}

topic! {
    /// The append-only file.
    pub struct AppendOnly in append_only {
        /// Appends every change of the data to a file.
        appendonly: bool = false, "appendonly", Kind::Switch, [NOT_LOADING];
        /// Prefix of the names of the append-only files.
        appendfilename: Text = "appendonly.aof".into(), "appendfilename", Kind::Checked(file_name), [IMMUTABLE | LOCAL];
        /// Directory of the append-only files, inside the working directory.
        appenddirname: Text = "appendonlydir".into(), "appenddirname", Kind::Checked(directory_name), [IMMUTABLE | LOCAL];
        /// Time at which appended data is synced to disk: once a second, before each reply, or when the operating system
        /// decides.
        appendfsync: AppendFsync = AppendFsync::Everysec, "appendfsync", Kind::Choice(AppendFsync::WORDS);
        /// Suspends syncing while a snapshot or rewrite runs.
        no_appendfsync_on_rewrite: bool = false, "no-appendfsync-on-rewrite", Kind::Switch;
        /// Growth in percent since the last rewrite that triggers the next one; 0 disables automatic rewrites.
        auto_aof_rewrite_percentage: u32 = 100, "auto-aof-rewrite-percentage", NATURAL;
        /// Smallest size of the file for automatic rewrites.
        auto_aof_rewrite_min_size: u64 = 64 << 20, "auto-aof-rewrite-min-size", SIZE;
        /// Loads a file that ends within a command, up to the last complete one.
        aof_load_truncated: bool = true, "aof-load-truncated", Kind::Switch;
        /// Writes rewritten files in the format of snapshots.
        aof_use_rdb_preamble: bool = true, "aof-use-rdb-preamble", Kind::Switch;
        /// Records timestamps in the file.
        aof_timestamp_enabled: bool = false, "aof-timestamp-enabled", Kind::Switch;
        /// Syncs a rewritten file repeatedly while it is written.
        aof_rewrite_incremental_fsync: bool = true, "aof-rewrite-incremental-fsync", Kind::Switch;
    }
}

fn file_name(name: &[u8]) -> Result<(), Reason> {
    match name {
        [] => Err("appendfilename can't be empty".into()),
        name if is_base_name(name) => Ok(()),
        _ => Err("appendfilename can't be a path, just a filename".into()),
    }
}

fn directory_name(name: &[u8]) -> Result<(), Reason> {
    match name {
        [] => Err("appenddirname can't be empty".into()),
        name if is_base_name(name) => Ok(()),
        _ => Err("appenddirname can't be a path, just a dirname".into()),
    }
}

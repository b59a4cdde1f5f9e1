//! nodes.conf on disk: its lock, its replacement, and the copy of its last good generation.
//!
//! Invariants:
//! - The file under the configured name is always complete, and locked by this process.
//! - A damaged file is never overwritten, and never becomes the copy.

use cluster::file::{Found, choose};
use cluster::machine::Start;
use config::replace::replace_through;
use persistence::disk::{LocalFile, LockedFile};
use runtime::host::disk;
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};

/// The locked file.
#[derive(Debug)]
pub(crate) struct NodesFile {
    /// Absolute, so that CONFIG SET dir does not separate the node from its file.
    pub(crate) path: PathBuf,
    lock: Box<dyn LockedFile>,
    /// True if the current file may become the copy.
    is_good: bool,
}

impl NodesFile {
    /// Locks and reads the file. Creates an empty one if there is none.
    ///
    /// # Errors
    /// The reason why the node can't start, for the operator.
    pub(crate) fn open(path: &Path, uses_tls: bool) -> Result<(NodesFile, Start), String> {
        let shown = path.display();
        let failed = |error| format!("Can't use the cluster configuration file {shown}: {error}");
        let path = std::path::absolute(path).map_err(failed)?;
        let status = disk().status(&path);
        let is_new = status.is_err_and(|error| error.kind() == ErrorKind::NotFound);
        let Some(mut lock) = disk().lock_file(&path).map_err(failed)? else {
            return Err(format!(
                "The cluster configuration file {shown} is already used by a different node: give each node its own `dir` or \
                 `cluster-config-file`"
            ));
        };
        let (mut text, copy) = (Vec::new(), path.with_added_extension("before"));
        lock.read_to_end(&mut text).map_err(failed)?;
        if is_new {
            // Operators remove the file to make a node forget everything, so its copy must not return later.
            remove(&copy).map_err(failed)?;
        }
        let copied = disk().read_all(&copy).ok();
        let (start, is_good) = match choose(Some(&text), copied.as_deref(), uses_tls) {
            Found::Nothing => (Start::New, false),
            Found::Current(file) => (Start::File(file), true),
            Found::Before { file, fault } => {
                let kept = keep_damaged(&path, &text).map_err(failed)?;
                tracing::warn!(
                file = %shown,
                                    "The cluster configuration file {shown} is damaged ({fault}). It is kept as {}, and the node starts from {}",
                                    kept.display(),
                                    copy.display()
                                );
                (Start::Before(file), false)
            }
            Found::Damaged(fault) => {
                return Err(format!(
                    "The cluster configuration file {shown} is damaged ({fault}). Correct it, or remove it to start a new node"
                ));
            }
        };
        let file = NodesFile {
            path,
            lock,
            is_good,
        };
        Ok((file, start))
    }

    /// Replaces the content and makes it durable.
    ///
    /// # Errors
    /// The file has its old or its new content, but the new one may not be durable.
    pub(crate) fn save(&mut self, text: &str) -> io::Result<()> {
        let prepare = |file: Box<dyn LocalFile>| {
            // The lock belongs to the file, not to its name.
            let lock = file.lock()?;
            if self.is_good {
                // Some file systems have no hard links. The node works without the copy.
                let copy = self.path.with_added_extension("before");
                let _ = remove(&copy).and_then(|()| disk().link(&self.path, &copy));
            }
            Ok(lock)
        };
        let draft = self.path.with_added_extension("new");
        let replaced = replace_through(&draft, &self.path, text.as_bytes(), prepare)?;
        (self.lock, self.is_good) = (replaced.prepared, true);
        replaced.synced
    }
}

/// Stores the content of a damaged file under a name that no file has yet.
fn keep_damaged(path: &Path, text: &[u8]) -> io::Result<PathBuf> {
    let mut number = 1_u64;
    loop {
        let name = path.with_added_extension(format!("damaged-{number}"));
        match disk().create_private(&name, path) {
            Ok(mut file) => {
                file.write(text)?;
                return file.sync_with_metadata().map(|()| name);
            }
            Err(error) if error.kind() == ErrorKind::AlreadyExists => number += 1,
            Err(error) => return Err(error),
        }
    }
}

fn remove(path: &Path) -> io::Result<()> {
    match disk().remove(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    struct Folder(PathBuf);

    impl Folder {
        fn new(name: &str) -> Folder {
            let name = format!("darter-nodes-{name}-{}", std::process::id());
            let path = std::env::temp_dir().join(name);
            fs::create_dir_all(&path).expect("the folder can be created");
            Folder(path)
        }

        fn open(&self) -> Result<(NodesFile, Start), String> {
            NodesFile::open(&self.0.join("nodes.conf"), false)
        }

        fn save(&self, epochs: &[u64]) -> NodesFile {
            let (mut file, _) = self.open().expect("the file is free");
            for epoch in epochs {
                file.save(&text(*epoch)).expect("the disk works");
            }
            file
        }

        fn write(&self, text: &str) {
            fs::write(self.0.join("nodes.conf"), text).expect("the disk works");
        }

        fn read(&self, name: &str) -> Option<String> {
            fs::read_to_string(self.0.join(name)).ok()
        }
    }

    impl Drop for Folder {
        fn drop(&mut self) {
            let _ = fs::remove_dir_all(&self.0);
        }
    }

    fn text(epoch: u64) -> String {
        let id = "a".repeat(40);
        format!(
            "{id} :1@2 myself,master - 0 0 0 connected\nvars currentEpoch {epoch} lastVoteEpoch 0\n"
        )
    }

    #[test]
    fn the_lock_follows_the_file_through_saves() {
        let folder = Folder::new("lock");
        let _file = folder.save(&[1, 2]);
        let why = folder.open().expect_err("the file is locked");
        assert!(why.contains("already used"), "{why}");
        assert_eq!(folder.read("nodes.conf"), Some(text(2)));
    }

    #[test]
    fn a_damaged_file_is_kept_and_its_copy_is_used() {
        let folder = Folder::new("copy");
        drop(folder.save(&[1, 2]));
        folder.write("nonsense\n");
        let (mut file, start) = folder.open().expect("there is a copy");
        assert!(matches!(start, Start::Before(file) if file.current_epoch == 1));
        file.save(&text(3)).expect("the disk works");
        let kept = folder.read("nodes.conf.damaged-1");
        assert_eq!(kept.as_deref(), Some("nonsense\n"));
        assert_eq!(folder.read("nodes.conf.before"), Some(text(1)));
    }

    #[test]
    fn a_damaged_file_without_a_copy_stops_the_start() {
        let folder = Folder::new("damaged");
        let damaged = text(1) + "nonsense\n";
        folder.write(&damaged);
        let why = folder.open().expect_err("there is no copy");
        assert!(why.contains("line 3"), "{why}");
        assert_eq!(folder.read("nodes.conf"), Some(damaged));
    }

    #[test]
    fn a_removed_file_makes_a_new_node() {
        let folder = Folder::new("removed");
        drop(folder.save(&[1, 2]));
        fs::remove_file(folder.0.join("nodes.conf")).expect("the file exists");
        let (_file, start) = folder.open().expect("the file is free");
        assert!(matches!(start, Start::New));
        assert_eq!(folder.read("nodes.conf.before"), None);
    }
}

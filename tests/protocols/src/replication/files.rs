//! Log files of a simulated primary, and the parts of them that are sent to replicas after a long absence.

use std::path::Path;
use std::sync::Arc;

use replication::ReplicationOffset;
use replication::trail::{Older, Passage, Stretch, TrailNumber};

use super::around::Around;
use super::fault::Fault;
use super::server::Server;

/// Log files of a simulated primary.
#[derive(Debug, Default)]
pub(super) struct Files {
    /// Names and contents. If there is no file, the log is not written.
    all: Vec<(Arc<Path>, Vec<u8>)>,
    begun: usize,
    /// Parts of the stream that are being written to the last file.
    pending: Vec<(TrailNumber, ReplicationOffset, Vec<u8>)>,
}

impl Files {
    /// Files of a server at its start. Three of four servers write a log.
    pub(super) fn new(around: &mut Around) -> Self {
        let mut files = Files::default();
        if around.chance(75) {
            files.begin();
        }
        files
    }

    fn begin(&mut self) {
        let name = Arc::from(Path::new(&self.begun.to_string()));
        self.all.push((name, Vec::new()));
        self.begun += 1;
    }

    fn bytes(&self, part: Older) -> Vec<u8> {
        match part {
            Older::Copied(bytes) => bytes,
            Older::Written { file, at, len } => {
                let found = self.all.iter().find(|(name, _)| *name == file);
                let (_, bytes) = found.expect("the index names only files that exist");
                bytes[at as usize..][..len as usize].to_vec()
            }
        }
    }

    /// Data for a replica from these parts of the stream.
    pub(super) fn read(&self, mut older: Vec<Older>, around: &Around) -> Vec<u8> {
        if around.is_broken(Fault::SilenceLeftOut) {
            older.retain(|part| !matches!(part, Older::Copied(_)));
        }
        older
            .into_iter()
            .flat_map(|part| self.bytes(part))
            .collect()
    }

    /// True if the log is written to a file.
    pub(super) fn is_open(&self) -> bool {
        !self.all.is_empty()
    }

    /// Records that a part of the stream is being written.
    pub(super) fn expect(&mut self, trail: TrailNumber, start: ReplicationOffset, bytes: &[u8]) {
        self.pending.push((trail, start, bytes.to_vec()));
    }
}

impl Server {
    /// Completes the pending writes.
    pub(super) fn write_files(&mut self) {
        let Some((name, file)) = self.files.all.last_mut() else {
            return;
        };
        for (trail, start, bytes) in self.files.pending.drain(..) {
            let stretch = Stretch {
                start,
                len: bytes.len() as u64,
                at: file.len() as u64,
            };
            file.extend_from_slice(&bytes);
            let passage = Passage {
                trail,
                stretches: vec![stretch],
                end: start + bytes.len(),
            };
            self.primary.filed(name, passage);
        }
    }

    /// Starts a new log file, and sometimes deletes the previous ones, or all.
    pub(super) fn change_files(&mut self, around: &mut Around) {
        self.write_files();
        match around.dice.below(4) {
            0 => {
                self.files.all.clear();
                self.primary.forget_files();
            }
            1 if self.files.all.len() > 1 => {
                let last = self.files.all.split_off(self.files.all.len() - 1);
                self.primary.keep_file(&last[0].0, &last[0].0);
                self.files.all = last;
            }
            _ => self.files.begin(),
        }
    }
}

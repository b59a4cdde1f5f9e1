//! The file of a Sentinel. Writing takes time, may fail, and may be cut off by a crash.

use sentinel_protocol::{Event, SaveId};

use super::Ours;
use crate::sentinel::around::Around;
use crate::sentinel::event::Event as Due;
use crate::sentinel::fault::Fault;

/// Condition of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::sentinel) enum DiskState {
    Normal,
    Full,
    Slow,
}

/// Time for a write on a slow disk, in milliseconds.
const SLOW: u64 = 3000;

#[derive(Debug)]
struct Request {
    save: SaveId,
    lines: Vec<String>,
}

/// The file and the writes in progress.
#[derive(Debug)]
pub(in crate::sentinel) struct Disk {
    file: Vec<String>,
    first_file: Vec<String>,
    /// Number of lines of `file` and bytes of the last one that exist; all unless a fault is injected.
    cut_at: Option<(usize, usize)>,
    current: Option<Request>,
    /// The last request that waits for the current one. It replaces earlier ones.
    next: Option<Request>,
    pub(in crate::sentinel) state: DiskState,
    /// The process ends at a random time of its next write.
    pub(in crate::sentinel) is_fatal: bool,
}

impl Disk {
    pub(super) fn new(file: Vec<String>) -> Self {
        Disk {
            first_file: file.clone(),
            file,
            cut_at: None,
            current: None,
            next: None,
            state: DiskState::Normal,
            is_fatal: false,
        }
    }

    /// Lines of the file, or of its first version.
    pub(super) fn read(&mut self, is_first: bool) -> Vec<String> {
        let mut lines = if is_first {
            self.first_file.clone()
        } else {
            self.file.clone()
        };
        if let Some((count, bytes)) = self.cut_at.take() {
            lines.truncate(count);
            if let Some(last) = lines.last_mut() {
                last.truncate(bytes);
            }
        }
        lines.retain(|line| !line.is_empty());
        lines
    }

    /// Contents of the file, to be copied to another Sentinel.
    pub(in crate::sentinel) fn lines(&self) -> &[String] {
        &self.file
    }

    /// Replaces the file while the process does not run.
    pub(in crate::sentinel) fn replace(&mut self, lines: Vec<String>) {
        self.file = lines;
    }

    pub(super) fn write(
        &mut self,
        node: usize,
        save: SaveId,
        lines: Vec<String>,
        around: &mut Around,
    ) {
        let request = Request { save, lines };
        if self.current.is_some() {
            self.next = Some(request);
        } else {
            self.begin(node, request, around);
        }
    }

    fn begin(&mut self, node: usize, request: Request, around: &mut Around) {
        self.current = Some(request);
        let longest = match self.state {
            DiskState::Slow => SLOW,
            _ => around.settings.saving,
        };
        let time = around.now + around.dice.below(longest) as i64;
        let life = around.processes[node].life;
        let node = node as u8;
        if std::mem::take(&mut self.is_fatal) {
            let time = around.now + around.dice.below(longest + 5) as i64;
            around.queue.push(time, Due::Crash { node, life });
        }
        around.queue.push(time, Due::Disk { node, life });
    }

    /// Ends the current write.
    fn finish(&mut self, node: usize, around: &mut Around) -> Option<Event> {
        let Request { save, lines } = self.current.take()?;
        let has_failed = self.state == DiskState::Full;
        // The file may have been replaced before the error.
        if !has_failed || around.chance(20) {
            around.file_written(node, &lines);
            self.file = lines;
        }
        if let Some(next) = self.next.take() {
            self.begin(node, next, around);
        }
        let why = "No space left on device".to_owned();
        Some(match has_failed {
            true => Event::NotSaved { save, why },
            false => Event::Saved { save },
        })
    }

    /// Ends the process: the current write is complete or did not happen.
    pub(super) fn crash(&mut self, around: &mut Around) {
        self.next = None;
        self.is_fatal = false;
        let Some(request) = self.current.take() else {
            return;
        };
        if around.is_broken(Fault::FileCut) {
            let count = 1 + around.dice.below(request.lines.len() as u64) as usize;
            let last = request.lines[count - 1].len();
            self.cut_at = Some((count, around.dice.below(last as u64 + 1) as usize));
            self.file = request.lines;
        } else if around.chance(50) {
            self.file = request.lines;
        }
    }
}

impl Ours {
    /// The disk completed a write.
    pub(in crate::sentinel) fn disk_done(&mut self, around: &mut Around) {
        if let Some(event) = self.disk.finish(self.node, around) {
            self.feed(event, around);
        }
    }
}

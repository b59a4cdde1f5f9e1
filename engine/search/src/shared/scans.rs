//! The progress of the scans with which an index finds the keys that existed before it, or before a field.
//!
//! Scans have the numbers of [`Index::scans`]. A partition that has finished one has also read all that earlier ones needed.

use data::key::partition::Partition;

use crate::schema::Index;

#[derive(Default)]
pub(super) struct Scans {
    /// The scan that finds the documents themselves.
    for_documents: u32,
    /// The scan that each field needs.
    for_fields: Vec<u32>,
    latest: u32,
    /// By partition. Empty once all have finished the latest scan.
    partitions: Vec<Progress>,
}

#[derive(Clone, Copy)]
struct Progress {
    finished: u32,
    /// The part of its present scan that is done, from 0 to 1.
    share: f32,
}

impl Scans {
    pub(super) fn are_running(&self) -> bool {
        !self.partitions.is_empty()
    }

    /// Takes the first definition, or a later one.
    pub(super) fn define(&mut self, index: &Index, partitions: u16) {
        let fields = index.definition.fields.len();
        let is_new_scan = index.scans > self.latest;
        if is_new_scan {
            if self.for_fields.is_empty() || self.for_fields.len() == fields {
                self.for_documents = index.scans;
            }
            self.partitions.resize(
                partitions.into(),
                Progress {
                    finished: self.latest,
                    share: 0.0,
                },
            );
            self.latest = index.scans;
        }
        if fields > self.for_fields.len() {
            self.for_fields
                .resize(fields, if is_new_scan { index.scans } else { 0 });
        }
    }

    pub(super) fn note_share(&mut self, partition: Partition, share: f32) {
        if let Some(progress) = self.partitions.get_mut(partition.index()) {
            progress.share = share;
        }
    }

    pub(super) fn note_end(&mut self, partition: Partition, scan: u32) {
        if let Some(progress) = self.partitions.get_mut(partition.index()) {
            *progress = Progress {
                finished: scan,
                share: 0.0,
            };
        }
        if self
            .partitions
            .iter()
            .all(|progress| progress.finished >= self.latest)
        {
            self.partitions = Vec::new();
        }
    }

    /// The partitions for which a query on these fields has to wait.
    pub(super) fn awaited(&self, fields: &[usize]) -> Vec<Partition> {
        let needed = fields
            .iter()
            .map(|field| self.for_fields[*field])
            .fold(self.for_documents, u32::max);
        let numbered = self.partitions.iter().zip(0..);
        numbered
            .filter(|(progress, _)| progress.finished < needed)
            .map(|(_, number)| Partition(number))
            .collect()
    }

    /// The part of the latest scan that is done. None after its end.
    pub(super) fn share(&self) -> Option<f32> {
        let share = |progress: &Progress| {
            if progress.finished >= self.latest {
                1.0
            } else {
                progress.share
            }
        };
        let sum: f32 = self.partitions.iter().map(share).sum();
        self.are_running()
            .then(|| sum / self.partitions.len() as f32)
    }
}

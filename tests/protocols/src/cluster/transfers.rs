//! The data of atomic moves: a source copies the writes to the slots in small steps, as long as it reaches the target.

use std::collections::BTreeSet;

use cluster::machine::{Event, Progress, Task};
use cluster::slots::{JobName, SlotSet};

use super::failure::Failure;
use super::fault::Fault;
use super::world::World;

/// A server's work for a move.
#[derive(Clone, Debug)]
pub(super) enum Work {
    Export {
        slots: SlotSet,
        target: Option<usize>,
        sent: BTreeSet<u32>,
        is_final: bool,
        has_reported: bool,
    },
    Import {
        received: u64,
        /// The result that the next step reports.
        due: Option<Progress>,
    },
}

impl World {
    pub(super) fn begin_task(&mut self, server: usize, name: JobName, task: Task) {
        self.say(|_| format!("{server}: {task:?}"));
        let (fault, it) = (self.fault, &mut self.servers[server]);
        match (task, &mut it.work) {
            (Task::Stop, work) => return *work = None,
            (Task::Export(slots, endpoint), None) => {
                let target = endpoint
                    .address
                    .and_then(|it| self.at_address(&it, endpoint.bus_port));
                let work = Work::Export {
                    slots,
                    target,
                    sent: BTreeSet::new(),
                    is_final: false,
                    has_reported: false,
                };
                self.servers[server].work = Some((name, work));
            }
            (
                Task::FinishExport,
                Some((
                    _,
                    Work::Export {
                        is_final,
                        has_reported,
                        ..
                    },
                )),
            ) => {
                return (*is_final, *has_reported) = (true, false);
            }
            (Task::Import(slots), work @ None) => {
                it.data.delete(slots);
                *work = Some((
                    name,
                    Work::Import {
                        received: 0,
                        due: Some(Progress::Cleared),
                    },
                ));
            }
            (Task::Flush { bytes, is_final }, Some((_, Work::Import { received, due }))) => {
                assert!(*received == bytes || *received > bytes && !is_final);
                it.data.flush();
                let offset = if fault == Fault::CopyUnreplicated {
                    0
                } else {
                    it.data.offset()
                };
                *due = Some(Progress::Flushed(offset));
                it.sync();
            }
            (task, work) => panic!("{task:?} comes during {work:?}"),
        }
        self.schedule_work(server, name);
    }

    pub(super) fn continue_work(&mut self, server: usize, name: JobName) {
        let Some((_, mut work)) = self.servers[server].work.take_if(|it| it.0 == name) else {
            return;
        };
        let progress = match &mut work {
            Work::Import { due, .. } => due.take(),
            Work::Export {
                is_final: true,
                has_reported: true,
                ..
            } => None,
            Work::Export {
                slots,
                target,
                sent,
                is_final,
                has_reported,
            } => {
                self.schedule_work(server, name);
                let result = match *has_reported || *is_final {
                    true if self.fault == Fault::TailDropped => Some(true),
                    _ => target
                        .and_then(|target| self.copy_some([server, target], name, slots, sent)),
                };
                match result {
                    None => Some(Progress::Failed("The connection is lost".to_owned())),
                    Some(is_all) if !is_all || std::mem::replace(has_reported, true) => None,
                    Some(_) if *is_final => Some(Progress::Sent(sent.len() as u64)),
                    Some(_) => Some(Progress::CaughtUp(sent.len() as u64)),
                }
            }
        };
        self.servers[server].work = Some((name, work));
        if let Some(progress) = progress {
            self.feed(server, Event::Transfer(name, progress));
        }
    }

    /// Returns true if the target has all writes, and None if it refuses them.
    fn copy_some(
        &mut self,
        [source, target]: [usize; 2],
        name: JobName,
        slots: &SlotSet,
        sent: &mut BTreeSet<u32>,
    ) -> Option<bool> {
        if self.is_up(target) && !(self.is_awake(target) && self.network.is_whole(source, target)) {
            return Some(false);
        }
        let most = 1 + self.dice.below(30) as usize;
        let [source, target] = self.servers.get_disjoint_mut([source, target]).ok()?;
        let Some((_, Work::Import { received, .. })) =
            target.work.as_mut().filter(|it| it.0 == name)
        else {
            return None;
        };
        source.data.flush();
        target.data.flush();
        let writes = source.data.writes();
        let mut missing =
            writes.filter(|(number, slot)| slots.contains(*slot) && sent.insert(*number));
        for _ in 0..most {
            let Some((number, slot)) = missing.next() else {
                return Some(true);
            };
            if target.data.has(number) || !target.view.hidden.contains(slot) {
                self.checks.fail(Failure::BrokenMove(format!(
                    "the copy of write {number} is doubled or visible"
                )));
            }
            target.data.write(number, slot);
            *received += 1;
        }
        Some(false)
    }
}

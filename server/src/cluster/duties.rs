//! Duties of core 0: changes of role, pauses and replies, one after the other.

use cluster::machine::Stored;
use engine::command::error::CommandError;
use engine::shard::DbIndex;

use super::exchange::{Asker, Duty, ToBus};
use super::slot_keys::find_used_slots;
use crate::config::topic::replication::Primary;
use crate::core::ServerCore;
use crate::core::own_units::own_command;
use crate::core::waiting::Waiting;
use crate::sessions::pause::Reason;

impl ServerCore {
    /// Begins the next duties, until one has to wait for other cores.
    pub(super) fn run_duties(&mut self) {
        // The data on disk is loaded in the role that the node had at its start.
        if self.cluster().is_starting {
            self.cluster().is_starting = self.process.replication.following.is_starting();
        }
        while self.cluster().may_begin_duty()
            && let Some(duty) = self.cluster().duties.pop_front()
        {
            self.cluster().is_on_duty = true;
            self.begin_duty(duty);
        }
    }

    /// Adds a duty.
    pub(super) fn take_duty(&mut self, duty: Duty) {
        match duty {
            // The script holds all locks, which an earlier duty may be waiting for.
            Duty::Reply(asker, result) if matches!(asker.waiting, Waiting::Script(..)) => {
                self.reply_to_order(asker, result);
            }
            duty => self.cluster().duties.push_back(duty),
        }
    }

    fn reply_to_order(&mut self, asker: Asker, result: Result<String, String>) {
        self.tell_one(asker.core, move |core| {
            core.reply_to(asker.waiting, |_, reply| {
                reply.simple(&result.map_err(CommandError::with)?);
                Ok(())
            });
        });
    }

    fn begin_duty(&mut self, duty: Duty) {
        match duty {
            Duty::Follow(primary) => self.change_role(Some(primary), ToBus::Followed),
            Duty::Promote { epoch } => self.change_role(None, ToBus::Promoted { epoch }),
            Duty::PauseWrites => {
                let complete = |core: &mut ServerCore| {
                    let offset = core.process.replication.history().offset().0;
                    core.end_duty(Some(ToBus::WritesPaused { offset }));
                };
                self.pause_writes(Reason::Failover, Waiting::NoReply, |_, _| (), complete);
            }
            Duty::ResumeWrites => {
                self.resume_writes(Reason::Failover);
                self.end_duty(None);
            }
            Duty::DeleteAll => {
                let flush = own_command("flushall", DbIndex(0), &[b"ASYNC"]);
                self.run_as_one(vec![flush], None, |core, _| core.end_duty(None));
            }
            Duty::CheckKeys { is_from_log } => find_used_slots(self, move |core, slots| {
                let stored = Box::new(Stored { slots, is_from_log });
                core.end_duty(Some(ToBus::Loaded(stored)));
            }),
            Duty::Reply(asker, result) => {
                self.reply_to_order(asker, result);
                self.end_duty(None);
            }
        }
    }

    fn end_duty(&mut self, result: Option<ToBus>) {
        self.cluster().is_on_duty = false;
        if let Some(result) = result {
            self.tell_bus(result);
        }
    }

    fn change_role(&mut self, wanted: Option<Primary>, result: ToBus) {
        if self.settings.replication.replicaof == wanted {
            return self.end_duty(Some(result));
        }
        self.turn_and(wanted, "cluster".to_owned(), Waiting::NoReply, |core, _| {
            core.end_duty(Some(result));
        });
    }
}

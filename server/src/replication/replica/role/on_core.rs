//! Methods of [`ServerCore`] for `role.rs`, which has the state and its invariants.

use super::ALWAYS;
use crate::config::topic::replication::Primary;
use crate::core::ServerCore;
use crate::core::exclusive::NO_CLIENT;
use crate::core::reconfigure::Change;
use crate::core::waiting::Waiting;
use crate::launch::logging::{self, Role};
use crate::replication::replica::apply::Applying;
use crate::replication::replica::following::{ReplicationRole, Report};
use crate::replication::replica::link::Followed;
use crate::snapshot::job::{AtCut, record_from};
use engine::command::error::CommandError;
use engine::effect::readers::Reader;
use engine::order::{Exclusive, ShardId, ShardTask};
use engine::shard::Shard;
use engine::shard::context::Caller;
use engine::time::SteadyMillis;
use std::sync::Arc;

/// Continuation after all cores have taken the new role.
type Then = Box<dyn FnOnce(&mut ServerCore, Waiting)>;

/// Result of a request for another role.
enum Turn {
    /// Nothing to do: this server already follows that primary.
    Already,
    /// This replica lacks a write of its primary, so it does not become a primary.
    Refused(CommandError),
    /// The role is changing. All cores must adopt these parameters.
    Begun(Change),
}

impl ServerCore {
    /// REPLICAOF: follows the primary `wanted`, or becomes a primary if None. `from` names the requesting client in the log.
    pub(crate) fn turn(&mut self, wanted: Option<Primary>, from: String, waiting: Waiting) {
        self.turn_and(wanted, from, waiting, |core, waiting| {
            core.reply_to(waiting, |_, reply| {
                reply.ok();
                Ok(())
            });
        });
    }

    /// Like [`ServerCore::turn`], but runs `then` after the change instead of replying OK.
    pub(crate) fn turn_and(
        &mut self,
        wanted: Option<Primary>,
        from: String,
        waiting: Waiting,
        then: impl FnOnce(&mut ServerCore, Waiting) + 'static,
    ) {
        let core_zero = std::iter::once(ShardId(0));
        let begin = move |core: &mut ServerCore| core.begin_wanted_turn(wanted.clone(), &from);
        self.ask(
            core_zero,
            waiting,
            begin,
            |core, waiting, mut turns| match turns.pop() {
                Some(Turn::Begun(change)) => core.spread_turn(change, waiting, Box::new(then)),
                Some(Turn::Refused(error)) => core.reply_to(waiting, |_, _| Err(error)),
                Some(Turn::Already) | None => core.reply_to(waiting, |_, reply| {
                    reply.simple("OK Already connected to specified master");
                    Ok(())
                }),
            },
        );
    }

    fn begin_wanted_turn(&mut self, wanted: Option<Primary>, from: &str) -> Turn {
        if wanted.is_none()
            && let Err(error) = self.check_promotion()
        {
            tracing::warn!("{}", error.line());
            return Turn::Refused(error);
        }
        let followed = self.replication.followed.as_ref();
        let is_halted = followed.is_some_and(|followed| followed.applying.refusal.is_some());
        let present = &self.settings.replication.replicaof;
        if wanted.is_some() && *present == wanted && !is_halted {
            tracing::info!(
                "REPLICAOF would result into synchronization with the master we are already connected with. No operation \
                 performed."
            );
            return Turn::Already;
        }
        match &wanted {
            Some(primary) => {
                let host = String::from_utf8_lossy(primary.host.as_bytes());
                let port = primary.port;
                tracing::info!("REPLICAOF {host}:{port} enabled (user request from '{from}')");
            }
            None if present.is_some() => {
                tracing::info!("MASTER MODE enabled (user request from '{from}')");
            }
            None => {}
        }
        Turn::Begun(self.begin_turn(wanted))
    }

    /// Applies the commands that have arrived, and checks that none of them was refused. A node of a cluster has won its
    /// election by now, for which it stands only with complete data.
    fn check_promotion(&mut self) -> Result<(), CommandError> {
        let Some(mut followed) = self.replication.followed.take() else {
            return Ok(());
        };
        if let Err(why) = self.apply_rest(&mut followed.applying) {
            tracing::warn!("{why}");
        }
        let is_allowed =
            self.settings.replication.promote_incomplete || self.settings.cluster.enabled;
        let refusal = followed.applying.refusal.as_ref().filter(|_| !is_allowed);
        let error = refusal.map(|refusal| {
            CommandError::with(format!(
                "ERR This replica lacks writes of its master, as it could not {}. Set replica-promote-incomplete to \
                 yes to promote it anyway",
                refusal.failed_step()
            ))
        });
        self.replication.followed = Some(followed);
        error.map_or(Ok(()), Err)
    }

    /// On core 0: starts to follow `wanted`, or to become a primary if None. The caller passes the result to
    /// [`ServerCore::spread_turn`].
    pub(in crate::replication) fn begin_turn(&mut self, wanted: Option<Primary>) -> Change {
        if let Some(primary) = &wanted {
            let mut report = Report::begun(primary.clone(), self.steady);
            let followed = self.replication.followed.as_ref();
            report.is_unrelated = followed.is_some_and(|followed| followed.is_unrelated);
            report.refusal = followed.and_then(|followed| followed.applying.refusal.clone());
            let following = &self.process.replication.following;
            following.set(ReplicationRole::Disconnected, Some(report));
        }
        self.leave_primary();
        let mut settings = (*self.settings).clone();
        settings.replication.replicaof = wanted;
        self.replace_settings(settings)
    }

    /// Closes the link to the primary. Complete commands that have already arrived are still applied.
    fn leave_primary(&mut self) {
        let Some(mut followed) = self.replication.followed.take() else {
            return;
        };
        if let Err(why) = self.apply_rest(&mut followed.applying) {
            tracing::warn!("{why}");
        }
        self.disconnect(&mut followed);
        followed.link.stop();
        self.replication.followed = Some(followed);
    }

    /// Completes on all cores the change of role that [`ServerCore::begin_turn`] started, and runs `then`.
    pub(in crate::replication) fn spread_turn(
        &mut self,
        change: Change,
        waiting: Waiting,
        then: Then,
    ) {
        let adopt = move |core: &mut ServerCore| {
            core.adopt(&change);
            core.take_role();
        };
        let cores = self.process.all_cores();
        self.ask(cores, waiting, adopt, |core, waiting, _: Vec<()>| {
            core.lock_everything(NO_CLIENT, Caller::default(), move |core, locks, _| {
                core.complete_log(move |core| core.end_turn(locks, waiting, then));
            });
        });
    }

    fn end_turn(&mut self, locks: Exclusive, waiting: Waiting, then: Then) {
        let core_zero = std::iter::once(ShardId(0));
        let begin = |core: &mut ServerCore| core.begin_role();
        self.ask(
            core_zero,
            waiting,
            begin,
            move |core, waiting, _: Vec<()>| {
                let cores = core.process.all_cores();
                let take = |core: &mut ServerCore| core.take_role();
                core.ask(cores, waiting, take, move |core, waiting, _: Vec<()>| {
                    core.resume_in_role(locks, waiting, then);
                });
            },
        );
    }

    fn resume_in_role(&mut self, locks: Exclusive, waiting: Waiting, then: Then) {
        let record = self.recording();
        let task = move |shard| {
            let record = record.clone()?;
            Some(ShardTask::new(move |on: &mut Shard, _| record(on, shard)))
        };
        self.unlock_everything(locks, task, move |core| then(core, waiting));
    }

    /// On core 0, while all locks are held and nothing else runs: starts the new role.
    fn begin_role(&mut self) {
        let former = self.replication.followed.take();
        match self.settings.replication.replicaof.clone() {
            Some(primary) => self.begin_to_follow(primary, former),
            // There may be no link to a primary yet, if REPLICAOF NO ONE came right after another REPLICAOF.
            None if self.process.replication.following.is_replica() => self.begin_own_history(),
            None => {}
        }
    }

    fn begin_to_follow(&mut self, primary: Primary, former: Option<Box<Followed>>) {
        let (applying, is_resumable, is_unrelated) = match former {
            Some(former) => (former.applying, former.is_resumable, former.is_unrelated),
            None => {
                tracing::info!(
                    "Before turning into a replica, using my own master parameters to synthesize a cached master: I may be \
                     able to synchronize with the new master with just a partial transfer."
                );
                (Applying::default(), true, false)
            }
        };
        logging::set_role(Role::Replica);
        self.resign_as_member();
        let mut followed = Followed::new(primary, applying, is_resumable);
        followed.is_unrelated = is_unrelated;
        self.replication.followed = Some(Box::new(followed));
    }

    /// Recording of writes in the new role, set on each shard. A primary with a backlog records for its stream, and selects the
    /// database again at the start. A replica records nothing for replicas, as it passes on the stream of its primary.
    fn recording(&self) -> Option<AtCut> {
        let state = &self.process.replication;
        if state.following.is_replica() {
            return Some(Arc::new(|shard: &mut Shard, _| {
                shard.log.set_reader(Reader::Replicas, false);
            }));
        }
        let has_backlog = state.primary().backlog().is_some();
        has_backlog.then(|| record_from(self.process.append_only.next_mark(), Reader::Replicas))
    }

    fn begin_own_history(&mut self) {
        self.lead_members();
        let state = &self.process.replication;
        let id = state.new_id();
        let mut history = state.history();
        tracing::warn!(
            "Setting secondary replication ID to {}, valid up to offset: {}. New replication ID is {id}",
            history.id(),
            history.offset().next_byte()
        );
        history.branch(id);
        drop(history);
        state.primary().begin(self.steady);
        state.following.set(ReplicationRole::Primary, None);
        logging::set_role(Role::Primary);
        // The replicas reconnect, and get the new replication ID with a partial resync.
        self.dismiss_replicas();
    }

    /// Takes the current role on this core. A replica hides expired keys until its primary deletes them. Blocked clients get an
    /// error when the server becomes a replica; they stay blocked when it becomes a primary.
    pub(crate) fn take_role(&mut self) {
        self.keep_expired();
        if self.settings.replication.replicaof.is_none() {
            return self.check_waits_again();
        }
        let waiting = self.connections.iter().filter(|it| it.blocked.is_some());
        let is_planned = self.process.replication.failover().is_under_way();
        for conn in waiting.map(|it| it.conn).collect::<Vec<_>>() {
            match is_planned {
                // Workers of Celery end at the error, but reconnect after a closed connection, as in any other switch of Sentinel.
                true => self.drop_wait(conn),
                false => self.refuse_any_wait(conn, UNBLOCKED),
            }
        }
    }

    /// Sets the role at the start of the process. Called on each core.
    pub(crate) fn start_role(&mut self) {
        let wanted = &self.settings.replication;
        self.begin_membership(wanted.replicaof.is_none());
        let Some(primary) = wanted.replicaof.clone() else {
            let state = &self.process.replication;
            state.following.set_read_only(wanted.read_only);
            let has_backlog = state.primary().backlog().is_some();
            let log = &mut self.engine.shard().log;
            return log.set_reader(Reader::Replicas, has_backlog);
        };
        if self.me() == ShardId(0) {
            let report = Report::begun(primary.clone(), SteadyMillis(0));
            let following = &self.process.replication.following;
            following.set(ReplicationRole::Disconnected, Some(report));
            following.set_read_only(self.settings.replication.read_only);
            let followed = Followed::new(primary, Applying::default(), false);
            self.replication.followed = Some(Box::new(followed));
        }
        // This core may start before core 0 has set the role of the process.
        let shard = self.engine.shard();
        shard.keep_expired_until = ALWAYS;
        shard.own_expiries.keep(true);
    }

    /// On core 0: replaces parameters that CONFIG SET does not change. The caller passes the result to the other cores.
    fn replace_settings(&mut self, settings: crate::config::Settings) -> Change {
        let change = self.next_change(Arc::new(settings));
        self.adopt(&change);
        change
    }
}

const UNBLOCKED: CommandError = CommandError::new(
    "UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)",
);

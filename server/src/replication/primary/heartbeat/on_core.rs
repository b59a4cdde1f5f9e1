//! Methods of [`ServerCore`] for `heartbeat.rs`, which has the state and its invariants.

use crate::core::ServerCore;
use crate::core::waiting::Waiting;
use crate::log::feed::PING;
use engine::effect::readers::Reader;
use engine::order::ShardId;
use engine::time::SteadyMillis;
use replication::primary::{Limit, LogStatus, ReplicaId, Stage};

/// Milliseconds between two checks of the replicas.
const PERIOD: i64 = 1000;
/// Bytes of the stream after which the output buffer limits are checked without waiting for the periodic work.
const MOST_UNCHECKED: usize = 1 << 20;

impl ServerCore {
    /// Does the periodic work for replicas. Does nothing on other cores than core 0.
    pub(crate) fn run_replica_tasks(&mut self) {
        if self.me() != ShardId(0) {
            return;
        }
        // Runs even without replicas: a failover or shutdown must not wait for one that has disconnected.
        self.check_replica_progress();
        self.run_member_tasks();
        crate::replication::restart::run_tasks(self);
        if !self.process.replication.is_active() {
            return;
        }
        self.drop_unwanted_sync();
        self.check_full_sync();
        self.drop_overdue();
        let period = i64::from(self.settings.replication.ping_replica_period) * 1000;
        if self.steady.0 - self.replication.heartbeat.pinged.0 >= period {
            self.replication.heartbeat.pinged = self.steady;
            self.ping_replicas();
        }
        if self.steady >= self.replication.heartbeat.next_look {
            self.replication.heartbeat.next_look = SteadyMillis(self.steady.0 + PERIOD);
            self.show_life_to_waiting();
            self.drop_silent();
            self.count_good_replicas();
            self.forget_stream();
        }
    }

    fn ping_replicas(&mut self) {
        // A replica passes on the PINGs of its primary, because offsets must be the same along the whole chain.
        let is_own = !self.process.replication.following.is_replica();
        let has_replicas = !self.process.replication.primary().replicas().is_empty();
        // During a failover the target must acknowledge the whole stream, so the stream must not grow.
        let is_still = self.process.replication.failover().is_under_way();
        if is_own && has_replicas && !is_still {
            self.feed(PING, LogStatus::NoData);
        }
    }

    /// Keeps up the connections of replicas that wait for a snapshot or for its next part, as silence would count as a failure.
    /// Replicas that connected less than a period ago don't need this yet.
    fn show_life_to_waiting(&mut self) {
        let primary = self.process.replication.primary();
        let waits = primary
            .replicas()
            .iter()
            .filter(|replica| match replica.stage {
                Stage::Waits { since } => self.steady.0 - since.0 >= PERIOD,
                Stage::Loads { .. } => true,
                _ => false,
            });
        let links: Vec<_> = waits.map(|replica| replica.link).collect();
        drop(primary);
        for link in links {
            self.at_replica(link, |core, conn| core.show_life(conn));
        }
    }

    fn drop_silent(&mut self) {
        let timeout = i64::from(self.settings.replication.timeout) * 1000;
        let silent = self
            .process
            .replication
            .primary()
            .silent(timeout, self.steady);
        self.drop_replicas(&silent, |name, is_online| {
            let what = if is_online {
                "streaming sync"
            } else {
                "full sync"
            };
            tracing::warn!("Disconnecting timedout replica ({what}): {name}");
        });
    }

    /// Counts bytes that were added to the stream.
    pub(crate) fn count_stream_bytes(&mut self, len: usize) {
        self.replication.heartbeat.unchecked += len;
    }

    /// Checks the output buffer limits if the stream has grown much. Fast writers add tens of megabytes between periodic checks.
    #[inline]
    pub(crate) fn limit_replica_buffers(&mut self) {
        if self.replication.heartbeat.unchecked >= MOST_UNCHECKED {
            self.drop_overdue();
        }
    }

    /// Disconnects replicas that lag by more than `client-output-buffer-limit replica`. Writers never wait for replicas.
    fn drop_overdue(&mut self) {
        let wanted = self.settings.memory.client_output_buffer_limit.replica;
        let backlog = self.settings.replication.backlog_size;
        // Bytes within the size of the backlog are kept anyway, so a smaller limit would save no memory.
        let least = |bytes: u64| if bytes == 0 { 0 } else { bytes.max(backlog) };
        let limit = Limit {
            hard: least(wanted.hard),
            soft: least(wanted.soft),
            soft_time: i64::from(wanted.soft_seconds) * 1000,
        };
        let mut overdue = self
            .process
            .replication
            .primary()
            .overdue(limit, self.steady);
        let heartbeat = &mut self.replication.heartbeat;
        heartbeat.unchecked = 0;
        let closing = std::mem::replace(&mut heartbeat.overdue, overdue.clone());
        overdue.retain(|id| !closing.contains(id));
        self.statistics.counts.output_buffer_limit_disconnections += overdue.len() as u64;
        self.drop_replicas(&overdue, |name, _| {
            tracing::warn!("Replica {name} closed for overcoming of output buffer limits.");
        });
    }

    fn drop_replicas(&mut self, ids: &[ReplicaId], tell: impl Fn(&str, bool)) {
        for id in ids {
            let primary = self.process.replication.primary();
            let Some(replica) = primary.replica(*id).cloned() else {
                continue;
            };
            drop(primary);
            tell(&replica.introduction.name(), replica.is_online());
            self.at_replica(replica.link, |core, conn| core.kill(conn));
        }
    }

    /// Frees the backlog after `repl-backlog-ttl` seconds without replicas.
    fn forget_stream(&mut self) {
        let ttl = self.settings.replication.backlog_ttl;
        let state = &self.process.replication;
        // Without a backlog, writes would not count in the offset that members acknowledge.
        if state.following.is_replica() || self.waits_for_replicas() {
            return;
        }
        let mut primary = state.primary();
        let since = primary.alone_since();
        if ttl == 0 || since.is_none_or(|since| self.steady.0 - since.0 <= ttl * 1000) {
            return;
        }
        tracing::info!("Replication backlog freed after {ttl} seconds without connected replicas.");
        primary.drop_backlog();
        let id = state.new_id();
        state.history().begin_anew(id);
        state.note(&primary);
        drop(primary);
        self.stop_stream();
    }

    /// Stops recording writes for replicas, on all cores.
    fn stop_stream(&mut self) {
        let stop = |core: &mut ServerCore| {
            core.ship_log();
            core.engine.shard().log.set_reader(Reader::Replicas, false);
        };
        let cores = self.process.all_cores();
        self.ask(cores, Waiting::NoReply, stop, |core, _, _: Vec<()>| {
            core.keep_log();
        });
    }
}

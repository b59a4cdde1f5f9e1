//! Copies the figures that belong to no core from the shared state of the server's features.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use config::Settings;
use engine::time::{SteadyMillis, UnixMillis};
use replication::replica::LinkState;
use reports::info::OnDemand;
use reports::info::budgets::Budget;
use reports::info::clients::ClientFigures;
use reports::info::memory::MemoryFigures;
use reports::info::metrics::Gauges;
use reports::info::persistence::{AofFigures, PersistenceFigures};
use reports::info::replication::{Link, ReplicationFigures};
use reports::info::server::ServerFigures;
use reports::info::stats::ProcessCounts;
use reports::info::tiering::TierState;

use crate::aof::state::Phase;
use crate::core::context::CoreContext;
use crate::core::process::Process;
use crate::monitoring::progress;
use crate::pubsub::Kind;
use crate::scripting::cache::{MAX_EVICTABLE_BYTES, loaded_budget};
use crate::sessions::budgets::Buffer;
use crate::snapshot::job::Purpose;
use launch::supervised::Supervisor;

/// Approximate bytes for a tracked key with one reader.
const TRACKED_KEY: u64 = 128;

/// The process at the time of a report.
pub(crate) struct Moment {
    pub(crate) process: Arc<Process>,
    pub(crate) settings: Arc<Settings>,
    now: UnixMillis,
    steady: SteadyMillis,
}

impl Moment {
    pub(crate) fn of(context: &CoreContext) -> Arc<Self> {
        Arc::new(Moment {
            process: context.process.clone(),
            settings: context.settings.clone(),
            now: context.now,
            steady: context.steady,
        })
    }

    /// Leaves `copy` to the thread that first reads its figures.
    pub(crate) fn on_demand<T>(
        self: &Arc<Self>,
        copy: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> OnDemand<T> {
        let moment = self.clone();
        OnDemand::new(Box::new(move || copy(&moment)))
    }

    pub(super) fn server(&self) -> ServerFigures {
        let Moment {
            process, settings, ..
        } = self;
        let layout = process.balance.layout().clone();
        ServerFigures {
            supervisor: match Supervisor::detect(settings.general.supervised) {
                Supervisor::Absent => "no",
                Supervisor::Upstart => "upstart",
                Supervisor::Systemd(_) => "systemd",
            },
            shutdown_millis: process.shutdown.remaining(self.steady),
            listeners: crate::listeners::describe(settings),
            tls: process.tls.figures(),
            json_source: process.replication.following.json_source(settings).name(),
            active_cores: layout.active.len(),
            serving_cores: layout.serving.len(),
        }
    }

    pub(super) fn clients(&self) -> ClientFigures {
        let process = &self.process;
        let replicas = process.replication.primary().replicas().len();
        ClientFigures {
            connected: process.clients(),
            replicas,
            tracking: process.tracking.clients(),
            cluster_links: process.cluster.as_ref().map_or(0, |bus| bus.links()),
        }
    }

    pub(super) fn memory(&self, gauges: &Gauges) -> MemoryFigures {
        let Moment { process, .. } = self;
        let (scripts, script_bytes) = process.scripts.size();
        let (libraries, functions) = process.libraries.size();
        let replication = &process.replication;
        let stream = replication.primary().backlog().map_or(0, |kept| kept.len());
        MemoryFigures {
            data: process.ledger.data_bytes(),
            uncounted: process.not_counted_for_eviction(),
            stream,
            stream_excess: replication.excess(),
            aof_waiting: process.append_only.pressure.waiting(),
            defrag_effort: process.defrag.effort(),
            scripts,
            script_bytes,
            libraries,
            functions,
            library_bytes: process.libraries.bytes(),
            budgets: self.budgets(gauges, stream),
        }
    }

    /// All users of memory other than data. `stream` is the number of bytes kept for replicas.
    #[rustfmt::skip]
    fn budgets(&self, gauges: &Gauges, stream: u64) -> Vec<Budget> {
        let Moment { process, settings, .. } = self;
        let (memory, cores) = (&settings.memory, u64::from(process.threads.cores));
        let (maxmemory, pressure) = (memory.maxmemory.bytes(), &process.append_only.pressure);
        let replica_limit = memory.client_output_buffer_limit.replica.hard;
        let stream_limit = match replica_limit {
            0 => 0,
            limit => limit.max(settings.replication.backlog_size),
        };
        let budget = |name, used, limit| Budget { name, used, limit };
        vec![
            budget("input", gauges.input_bytes, Buffer::Input.budget(settings)),
            budget("replies", gauges.reply_bytes, Buffer::Replies.budget(settings)),
            budget("transactions", gauges.transaction_bytes, Buffer::Transactions.budget(settings)),
            budget("subscribers", gauges.push_bytes, Buffer::Pushes.budget(settings)),
            budget("forwarding", gauges.link_bytes, gauges.links.max(1) * cluster::forwarding::MAX_LINK_BYTES as u64),
            budget("aof", pressure.waiting(), pressure.ceiling()),
            budget("replication", stream, stream_limit),
            budget("snapshot", process.saves.memory().total(), settings.snapshot.snapshot_memory_limit.of(maxmemory)),
            budget("loading", process.loading.memory() as u64, process.loading.budget() as u64),
            budget("slot_moves", gauges.move_bytes, replica_limit),
            budget("tier", gauges.tier_bytes, cores * engine::shard::tiering::QUEUE_BYTES as u64),
            budget("eval_scripts", process.scripts.evictable_bytes() as u64, MAX_EVICTABLE_BYTES as u64),
            budget("loaded_scripts", process.scripts.loaded_bytes(), loaded_budget(settings)),
            budget("search_cursors", process.search.cursors.bytes() as u64, engine::search::Cursors::budget(maxmemory) as u64),
            budget("lua", gauges.lua_bytes, cores * lua::MAX_MACHINE_BYTES as u64),
            budget("tracking", gauges.tracked_keys * TRACKED_KEY, memory.tracking_table_max_keys.saturating_mul(TRACKED_KEY)),
        ]
    }

    pub(super) fn tier(&self) -> TierState {
        let tier = &self.process.tier;
        TierState {
            trouble: tier.trouble(self.steady),
            reads_on_threads: tier.reads_on_threads.load(Relaxed),
            is_direct: tier.is_direct.load(Relaxed),
        }
    }

    pub(super) fn persistence(&self) -> PersistenceFigures {
        let process = &self.process;
        let loading = &process.loading;
        // The end of a load or a snapshot is read before its results, so that no client sees it with those of the one before.
        let (load_holds_clients, is_loading) = (loading.keeps_clients(), loading.is_under_way());
        let (running, last) = (process.saves.running(), process.saves.last());
        let (began, summary) = (loading.began(), loading.summary());
        let purpose = running.as_ref().map(|running| running.purpose);
        PersistenceFigures {
            load_holds_clients,
            is_loading,
            load: began.and_then(|_| progress::of_load(process)),
            load_began: began.map_or(0, |began| began.at),
            loaded_keys: summary.kept,
            expired_at_load: summary.expired,
            snapshot: running.map(progress::of_snapshot),
            is_bgsave: matches!(purpose, Some(Purpose::Background | Purpose::Replicas)),
            saved_at: last.saved,
            last_save: process.last_save(self.now),
            saved_changes: last.changes,
            saves: last.count,
            bgsave_took: last.took,
            bgsave_failed: last.has_failed,
            aof: self.append_only(),
        }
    }

    fn append_only(&self) -> AofFigures {
        let aof = &self.process.append_only;
        let report = aof.report().clone();
        let journal = aof.journal.current();
        AofFigures {
            is_on: report.phase != Phase::Off,
            rewriting: report.rewriting.map(|since| since.elapsed()),
            is_scheduled: report.is_scheduled,
            last_rewrite: report.last_rewrite,
            rewrite_failed: report.rewrite_failed,
            rewrites: report.rewrites,
            failures: report.failures,
            write_failed: report.error.is_some(),
            size: report.size,
            base_size: report.base_size,
            waiting: aof.pressure.waiting(),
            is_full: aof.pressure.is_full(),
            journal_size: journal.map_or(0, |journal| journal.capacity() as u64),
            delayed_syncs: report.delayed_syncs,
        }
    }

    pub(super) fn stats(&self) -> ProcessCounts {
        let process = &self.process;
        let syncs = process.replication.primary().counts;
        ProcessCounts {
            syncs,
            evicted_scripts: process.scripts.evicted(),
            channels: process.directory.len(Kind::Channel),
            patterns: process.directory.len(Kind::Pattern),
            shard_channels: process.directory.len(Kind::ShardChannel),
            migrate_sockets: process.links.idle.count(),
            defrag_total_millis: process.defrag.total_time(self.steady),
            defrag_current_millis: process.defrag.current_time(self.steady),
        }
    }

    pub(crate) fn replication(&self) -> ReplicationFigures {
        let state = &self.process.replication;
        let failover = state.failover().name();
        let members = state.members.lock();
        let offset = state.history().offset();
        let membership = members.membership.as_ref();
        let member = membership.map(|membership| membership.report(offset, String::new()));
        let counted_members = members.counted();
        drop(members);
        let restart_claims = match state.following.is_replica() {
            true => Vec::new(),
            false => state.guard.claimants(),
        };
        let is_outdated = !restart_claims.is_empty();
        let mut claimants = state.members.ahead();
        claimants.extend(restart_claims);
        let group = state.guard.group().map(|group| group.to_string());
        // This lock keeps the offset, the backlog and the replicas in agreement.
        let primary = state.primary();
        let link = self.link();
        let history = state.history().clone();
        ReplicationFigures {
            link,
            replicas: primary.replicas().to_vec(),
            good_replicas: state.good(),
            claimants,
            is_outdated,
            failover,
            history,
            backlog: primary.backlog().map(|backlog| {
                let first = backlog.start().next_byte();
                first..first + backlog.len()
            }),
            group,
            member,
            counted_members,
        }
    }

    fn link(&self) -> Option<Link> {
        let link = self.process.replication.following.report()?;
        let refusal = link.refusal.as_ref();
        Some(Link {
            state: link.state,
            is_up: link.shown_state() == LinkState::Connected,
            down_since: link.was_joined.then(|| link.lost.unwrap_or(self.steady)),
            received_at: link.received_at,
            arriving: link.arriving,
            is_unrelated: link.is_unrelated,
            unapplied: link.unapplied,
            refusal: refusal.map(|refusal| (refusal.command.clone(), refusal.reason().to_string())),
            primary: link.primary,
        })
    }

    pub(super) fn search_cursors(&self) -> usize {
        self.process.search.cursors.count(None)
    }
}

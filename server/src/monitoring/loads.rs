//! Passes the loads of this core's clients to the tables of `client-stats`, and to an analysis of the status page.

use super::core_state::CoreMonitoring;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::sessions::Connection;
use engine::command::args::Args;
use engine::order::ShardId;
use engine::order::slow::ClientTime;
use engine::random::Random;
use engine::time::SteadyMillis;
use reports::http::{ClientTraffic, CoreTraffic, KeySampler, KeyUse};
use reports::records::Records;
use reports::records::client_stats::{ClientLoad, ClientStats};
use reports::records::identity::ClientIdentity;
use runtime::net::{ConnId, PeerAddr};

/// A core's part of an analysis.
pub(super) struct Analysis {
    since: SteadyMillis,
    sampler: KeySampler,
    traffic: CoreTraffic,
}

/// The work of a client since it has connected.
fn load_of(client: &Connection) -> ClientLoad {
    let traffic = client.socket.traffic;
    ClientLoad {
        commands: traffic.commands,
        time: client.monitoring.time(),
        received: traffic.received,
        sent: traffic.sent,
        disconnections: 0,
    }
}

fn traffic_of(client: &Connection, identity: Option<ClientIdentity>) -> ClientTraffic {
    ClientTraffic {
        id: client.id,
        load: load_of(client),
        command: client.last_command,
        identity: identity.map(Box::new),
    }
}

/// Adds the part of a client's `total` to the tables that they don't have yet.
fn count(records: &Records, client: &mut Connection, total: ClientLoad) {
    let counted = &mut client.monitoring.details().counted;
    let new = total.since(*counted);
    counted.add(new);
    if new != ClientLoad::default() {
        let identity = client.identity();
        records.client_stats.lock().add(identity, new);
    }
}

/// Brings the tables up to date for a client whose identity may change.
#[cold]
#[inline(never)]
pub(crate) fn count_client(context: &CoreContext, client: &mut Connection) {
    // Requests are counted after their batch. Without earlier ones, the input belongs to the name that this batch introduces.
    if context.settings.slow_log.client_stats
        && client.socket.traffic.commands > client.monitoring.details().counted.commands
    {
        count(&context.process.records, client, load_of(client));
    }
}

/// Brings the tables up to date for the active clients that are `due`. Invariant: a dormant client has nothing to add.
pub(crate) fn count_clients(context: &mut CoreContext, due: impl Fn(&Connection) -> bool) {
    if context.settings.slow_log.client_stats {
        context.connections.for_each_present(|client| {
            if due(client) {
                count(&context.process.records, client, load_of(client));
            }
        });
    }
}

/// Adds a time that shards have reported to its client. `current` is the client that is being served.
pub(super) fn add_time(
    context: &mut CoreContext,
    current: Option<&mut Connection>,
    time: ClientTime,
) {
    let current = current.filter(|client| client.conn.bits() == time.connection);
    if let Some(client) = current.or_else(|| {
        context
            .connections
            .get_mut(ConnId::from_bits(time.connection))
    }) {
        client.monitoring.add_time(time.took);
    } else if context.settings.slow_log.client_stats
        && let Some(client) = context.departed.get(time.connection)
    {
        let load = ClientLoad {
            time: time.took,
            ..ClientLoad::default()
        };
        context
            .process
            .records
            .client_stats
            .lock()
            .add(client.clone(), load);
    }
}

/// Empties the tables, and keeps the earlier work of this core's clients out of them (CONFIG RESETSTAT).
pub(crate) fn reset(context: &mut CoreContext) {
    skip_earlier_work(context);
    *context.process.records.client_stats.lock() = ClientStats::default();
}

fn skip_earlier_work(context: &mut CoreContext) {
    if context.settings.slow_log.client_stats {
        for client in context.connections.iter_mut() {
            client.monitoring.details().counted = load_of(client);
        }
    }
}

impl CoreMonitoring {
    /// Follows a change of `client-stats`, or the start or end of an analysis.
    pub(super) fn follow_loads(&mut self, context: &mut CoreContext) {
        let counts = context.settings.slow_log.client_stats;
        if std::mem::replace(&mut self.counts_loads, counts) != counts {
            // Core 0 is the first to get a new configuration. A parked core gets it much later.
            if context.me() == ShardId(0) {
                reset(context)
            } else {
                skip_earlier_work(context)
            }
        }
        context.engine.shard().meter.times_clients = counts || self.analysis.is_some();
    }

    /// True while the status page analyses the traffic.
    pub(crate) fn samples_keys(&self) -> bool {
        self.analysis.is_some()
    }

    /// Passes a command of this replica's primary to a running analysis.
    pub(crate) fn sample_replicated(&mut self, primary: &Connection, args: Args<'_>) {
        if let Some(analysis) = &mut self.analysis {
            analysis.sample(primary, std::iter::once(args));
        }
    }

    /// Passes the keys that a client's script has used to a running analysis.
    pub(crate) fn sample_script(&mut self, uses: Vec<KeyUse>, client: ClientIdentity) {
        if let Some(analysis) = &mut self.analysis {
            (analysis.sampler).adopt(&mut analysis.traffic.keys, uses, client);
        }
    }

    /// Counts the last work of a client, and the end of its connection.
    pub(super) fn count_closed(&mut self, context: &CoreContext, client: &mut Connection) {
        let load = ClientLoad {
            disconnections: 1,
            ..load_of(client)
        };
        if self.counts_loads {
            count(&context.process.records, client, load);
        }
        let Some(analysis) = &mut self.analysis else {
            return;
        };
        if client.socket.since >= analysis.since {
            analysis
                .traffic
                .short_lived
                .add(client.identity().into(), load);
        } else {
            analysis
                .traffic
                .clients
                .push(traffic_of(client, Some(client.identity())));
        }
    }

    /// Counts a connection that is refused. At `maxclients`, a storm consists of these.
    pub(crate) fn count_refused(&mut self, context: &CoreContext, peer: &PeerAddr) {
        let load = ClientLoad {
            disconnections: 1,
            ..ClientLoad::default()
        };
        let client = || ClientIdentity {
            peer: peer.to_string(),
            ..ClientIdentity::default()
        };
        if self.counts_loads {
            context
                .process
                .records
                .client_stats
                .lock()
                .add(client(), load);
        }
        if let Some(analysis) = &mut self.analysis {
            analysis.traffic.short_lived.add(client().into(), load);
        }
    }

    /// Begins to sample keys and to time clients. Returns the loads so far.
    pub(crate) fn begin_analysis(&mut self, context: &mut CoreContext) -> CoreTraffic {
        self.analysis = Some(Box::new(Analysis {
            since: context.steady,
            sampler: KeySampler::new(Random::new(context.engine.shard().random().next_u64())),
            traffic: CoreTraffic::default(),
        }));
        self.follow_loads(context);
        self.outdate_observers();
        CoreTraffic {
            clients: context
                .connections
                .iter()
                .map(|client| traffic_of(client, None))
                .collect(),
            ..CoreTraffic::default()
        }
    }

    /// Returns the samples, and the loads of the clients that have been active.
    pub(crate) fn end_analysis(&mut self, context: &mut CoreContext) -> CoreTraffic {
        let Some(mut analysis) = self.analysis.take() else {
            return CoreTraffic::default();
        };
        self.follow_loads(context);
        self.outdate_observers();
        let active = context
            .connections
            .iter()
            .filter(|client| client.socket.last_active >= analysis.since);
        analysis
            .traffic
            .clients
            .extend(active.map(|client| traffic_of(client, Some(client.identity()))));
        analysis.traffic
    }
}

impl Analysis {
    #[cold]
    pub(super) fn sample<'a>(
        &mut self,
        client: &Connection,
        mut requests: impl ExactSizeIterator<Item = Args<'a>>,
    ) {
        self.sampler
            .sample(&mut self.traffic.keys, &mut requests, &|| client.identity());
    }
}

/// Lets a core that is activated take part in a running analysis.
pub(super) fn join_analysis(core: &mut ServerCore, first: &ServerCore) {
    if first.monitoring.analysis.is_some() {
        core.monitoring.begin_analysis(&mut core.context);
    }
}

/// Leaves the samples of a core that is being parked to core 0.
pub(super) fn leave_analysis(core: &mut ServerCore, first: &mut ServerCore) {
    let own = core.monitoring.end_analysis(&mut core.context);
    if let Some(kept) = &mut first.monitoring.analysis {
        kept.traffic.add(own);
    }
}

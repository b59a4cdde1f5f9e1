//! State of forwarding on one core. It exists once a client of `plain-port` has needed it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cluster::view::View;
use engine::time::SteadyMillis;
use replication::ReplicationId;
use runtime::net::ConnId;

use super::links::Links;
use super::local_reads::Freshness;
use super::topology::{Node, Topology};
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use config::Settings;

/// State of forwarding on one core.
#[derive(Default)]
pub(crate) struct CoreForwarding {
    pub(super) topology: Topology,
    /// Increases with each change of the topology.
    pub(super) version: u64,
    /// The sources of the topology.
    settings: Option<Arc<Settings>>,
    pub(super) view: Option<Arc<View>>,
    /// Set while the primary is one to which a redirection has led: the history of this replica at that time.
    shortcut: Option<ReplicationId>,
    pub(super) links: Links,
    pub(super) agenda: Agenda,
    pub(super) freshness: Freshness,
}

impl CoreForwarding {
    /// Number of links, and the bytes of their unanswered requests.
    pub(crate) fn links_and_bytes(&self) -> (usize, usize) {
        let links = self.links.all.values();
        (links.len(), links.map(|link| link.bytes).sum())
    }

    /// Replaces the topology, and schedules the clients that may profit.
    fn set_topology(&mut self, context: &CoreContext, topology: Topology) {
        if topology == self.topology {
            return;
        }
        self.topology = topology;
        self.version += 1;
        self.freshness = Freshness::default();
        for client in context.connections.iter() {
            if client.forwarding.has_jobs() || client.forwarding.has_leases() {
                self.agenda.add(client.conn, context.steady);
            }
        }
    }

    /// Sends all commands to the server that this replica's primary follows: the top of a chain, or a successor.
    pub(super) fn take_shortcut(&mut self, context: &CoreContext, primary: Node) {
        self.shortcut = Some(context.process.replication.history().id());
        self.topology.primary = Some(primary);
        self.version += 1;
        self.freshness = Freshness::default();
    }

    /// Returns to this replica's own primary.
    pub(super) fn end_shortcut(&mut self, context: &CoreContext) {
        if self.shortcut.take().is_some() {
            self.set_topology(context, Topology::of_group(&context.settings));
        }
    }

    /// Ends the shortcut if a server within the chain has left it.
    pub(super) fn check_shortcut(&mut self, context: &CoreContext) {
        if self
            .shortcut
            .is_some_and(|id| id != context.process.replication.history().id())
        {
            self.end_shortcut(context);
        }
    }

    #[cold]
    fn update(&mut self, context: &CoreContext, view: Option<&Arc<View>>) {
        let topology = match view {
            Some(view) => Topology::of_cluster(view, &context.settings),
            None => Topology::of_group(&context.settings),
        };
        (self.settings, self.view) = (Some(context.settings.clone()), view.cloned());
        self.set_topology(context, topology);
    }
}

/// The state of forwarding with the current topology, and the context.
#[inline]
pub(super) fn current(core: &mut ServerCore) -> (&mut CoreForwarding, &mut CoreContext) {
    let (state, context) = (core.forwarding.get_or_insert_default(), &mut core.context);
    let view = core.cluster.as_ref().map(|cluster| &*cluster.view);
    if state.settings.as_ref().map(Arc::as_ptr) != Some(Arc::as_ptr(&context.settings))
        || state.view.as_ref().map(Arc::as_ptr) != view.map(Arc::as_ptr)
    {
        state.update(context, view);
    }
    (state, context)
}

/// The times of the next attempts of clients with waiting jobs.
#[derive(Default)]
pub(super) struct Agenda {
    by_time: BTreeSet<(SteadyMillis, ConnId)>,
    by_client: BTreeMap<ConnId, SteadyMillis>,
}

impl Agenda {
    /// Schedules a client for `time`, unless it is due earlier.
    pub(super) fn add(&mut self, conn: ConnId, time: SteadyMillis) {
        let due = self.by_client.entry(conn).or_insert(time);
        self.by_time.remove(&(*due, conn));
        *due = time.min(*due);
        self.by_time.insert((*due, conn));
    }

    /// Schedules another attempt of a client that has waited `since` then. The end of a slot move takes milliseconds and a failover
    /// seconds, so the pauses grow.
    pub(super) fn add_retry(&mut self, conn: ConnId, since: SteadyMillis, now: SteadyMillis) {
        let pause = ((now.0 - since.0) / 4).clamp(1, 100);
        self.add(conn, SteadyMillis(now.0 + pause));
    }

    pub(super) fn first(&self) -> Option<SteadyMillis> {
        self.by_time.first().map(|(time, _)| *time)
    }

    pub(super) fn take_due(&mut self, now: SteadyMillis) -> Option<ConnId> {
        self.first().filter(|time| *time <= now)?;
        let (_, conn) = self.by_time.pop_first()?;
        self.by_client.remove(&conn);
        Some(conn)
    }
}

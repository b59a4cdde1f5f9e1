//! A simulated server: the state machine, and a model of what the real server does around it.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use cluster::file::{Found, choose};
use cluster::machine::{Machine, Replication, SaveId, Settings, Start, Sync};
use cluster::nodes::{Endpoint, NodeId};
use cluster::slots::{JobName, Slot};
use cluster::view::View;
use engine::time::SteadyMillis;
use replication::lifecycle::{Lifecycle, Service};

use super::copies::Link;
use super::data::Data;
use super::members::{MemberState, Stop};
use super::transfers::Work;

/// State of the server's replication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Primary,
    Replica { of: NodeId, state: Copying },
}

/// State of a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Copying {
    Waiting,
    Loading { until: i64 },
    Synced { received_at: i64 },
}

/// Files of a server.
#[derive(Clone, Debug, Default)]
pub(super) struct Disk {
    pub(super) file: Option<String>,
    pub(super) before: Option<String>,
    /// Save that is under way.
    pub(super) saving: Option<(SaveId, String)>,
    pub(super) is_failing: bool,
    /// Saves have failed at some time. Such a node can't be elected, so its data may be lost.
    pub(super) has_failed: bool,
    /// The file is damaged, so it must not become the good generation.
    pub(super) is_damaged: bool,
    /// Largest duration of a save.
    pub(super) slowness: u64,
}

/// A simulated server.
#[derive(Clone, Debug)]
pub(super) struct Server {
    /// None while it is down.
    pub(super) machine: Option<Machine>,
    /// Number of starts. What belongs to an earlier life is dropped.
    pub(super) life: u32,
    pub(super) ip: IpAddr,
    pub(super) port: u16,
    pub(super) settings: Settings,
    pub(super) disk: Disk,
    pub(super) role: Role,
    /// Epoch of the promotion that is under way.
    pub(super) promotion: Option<u64>,
    /// Address of a replica's primary, and the connection to it.
    pub(super) source: Endpoint,
    pub(super) link: Link,
    pub(super) data: Data,
    pub(super) is_loaded: bool,
    pub(super) cycle: Lifecycle,
    /// None without `replicas-before-reply`.
    pub(super) member: Option<MemberState>,
    /// The ways in which it has ended as a member.
    pub(super) stops: Vec<Stop>,
    pub(super) work: Option<(JobName, Work)>,
    /// A client has written since the start.
    pub(super) is_written: bool,
    pub(super) view: Arc<View>,
    pub(super) serves_until: SteadyMillis,
    pub(super) is_paused: bool,
    pub(super) frozen_until: i64,
    /// Error of the wall clock.
    pub(super) clock_error: i64,
    /// Number of accepted links.
    pub(super) accepted: u64,
}

impl Server {
    pub(super) fn new(number: usize, settings: Settings) -> Self {
        Server {
            machine: None,
            life: 0,
            ip: IpAddr::V4(Ipv4Addr::new(10, 0, 0, number as u8 + 1)),
            port: settings.port,
            settings,
            disk: Disk::default(),
            role: Role::Primary,
            promotion: None,
            source: Endpoint::default(),
            link: Link::Resting { until: 0 },
            is_written: false,
            work: None,
            member: None,
            stops: Vec::new(),
            is_loaded: false,
            cycle: Lifecycle::starting(),
            data: Data::new(number as u64 + 1),
            view: Arc::new(View::unserved()),
            serves_until: SteadyMillis(0),
            is_paused: false,
            frozen_until: 0,
            clock_error: 0,
            accepted: 0,
        }
    }

    /// State with which the machine starts. Panics if the files are unusable: the simulation always keeps a good one.
    pub(super) fn start_state(&self) -> Start {
        let (file, before) = (self.disk.file.as_deref(), self.disk.before.as_deref());
        let (file, before) = (file.map(str::as_bytes), before.map(str::as_bytes));
        match choose(file, before, false) {
            Found::Nothing => Start::New,
            Found::Current(file) => Start::File(file),
            Found::Before { file, .. } => Start::Before(file),
            Found::Damaged(fault) => panic!("nodes.conf is unusable: {fault}"),
        }
    }

    /// Finishes the save that is under way, if there is one with this number.
    pub(super) fn finish_save(&mut self, save: SaveId) -> Option<bool> {
        let (_, text) = self.disk.saving.take_if(|(number, _)| *number == save)?;
        if self.disk.is_failing {
            return Some(false);
        }
        let old = self.disk.file.replace(text);
        if !std::mem::take(&mut self.disk.is_damaged) {
            self.disk.before = old;
        }
        Some(true)
    }

    /// True if this server accepts writes to a slot now.
    pub(super) fn serves(&self, slot: Slot, now: i64, ignores_lease: bool) -> bool {
        let may_serve = now <= self.serves_until.0 || ignores_lease;
        self.machine.is_some()
            && self.view.is_ok
            && self.view.mine.contains(slot)
            && may_serve
            && self.role == Role::Primary
            && self.cycle.service() == Service::Serving
    }

    /// Report of the replication for the state machine.
    pub(super) fn replication(&self, takes_any_data: bool) -> Replication {
        let source = match self.role {
            Role::Primary => None,
            Role::Replica { of, state } => {
                let sync = match state {
                    Copying::Waiting if takes_any_data => Sync::Synced {
                        received_at: SteadyMillis(i64::MAX / 2),
                        is_linked: false,
                    },
                    Copying::Waiting => Sync::Waiting,
                    Copying::Loading { .. } => Sync::Loading,
                    Copying::Synced { received_at } => Sync::Synced {
                        received_at: SteadyMillis(received_at),
                        is_linked: matches!(self.link, Link::Accepted { .. }),
                    },
                };
                Some((of, sync))
            }
        };
        Replication {
            offset: self.data.offset(),
            version: self.data.version(),
            service: self.cycle.service(),
            source,
        }
    }

    pub(super) fn id(&self) -> Option<NodeId> {
        self.machine.as_ref().map(Machine::id)
    }
}

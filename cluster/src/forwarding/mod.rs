//! Forwarding for `plain-port`: takes the commands of a core's clients to the owners of their data,
//! through failovers and slot moves. [`Forwarder`] is the sending end, [`owner`] the other one.
//!
//! ```text
//!   command ─> route ─┬─> runs here, or waits for the client's jobs
//!                     └─> job ─> link ─> the owner's main port ─┬─> reply ─> the client
//!                          ^                                    │
//!                          └────────── refusal: it has not run ─┘
//! ```
//!
//! Invariants:
//! 1. A write is sent again only after a refusal, which no command can imitate (see [`wire`]).
//!    Only a flush of a cluster is repeated, if keys have moved meanwhile.
//! 2. No command overtakes an earlier one of its client, if one of them writes: they are under way
//!    together only on one link, and after a refusal the owner skips the rest of that link.
//!    Without `plain-ordered` this holds for each server. A write that got UNCERTAIN may run late,
//!    but not after a later command of its client on the same server.
//! 3. Each job ends with one reply, or with its client. Until then exactly one link expects its
//!    reply, or it waits for its client's next attempt or other jobs.
//! 4. Commands are written only to a link whose greeting is answered. So a connection that fails
//!    to open leaves none in doubt.
//! 5. A leased link belongs to one client, and the counted bytes are those of unanswered requests.
//! 6. Commands from a link are never forwarded, so there are no loops.
//!
//! The first is asserted where a job is taken back, 2 to 5 by [`Forwarder::assert_invariants`].

mod abandoned;
mod action;
mod agenda;
mod caching;
mod clients;
mod event;
mod everywhere;
mod feeds;
mod greeting;
mod invariants;
mod jobs;
mod last_ids;
mod links;
mod local_reads;
pub mod owner;
mod parts;
mod publishers;
mod receiving;
mod sending;
mod shard_order;
mod shortcut;
mod split;
mod topology;
mod watch;
pub mod wire;
mod writes;

use engine::time::SteadyMillis;

pub use action::{Action, Counter, Frame};
use agenda::Agenda;
pub use caching::Tracking;
use clients::Clients;
pub use clients::{ClientId, Identity, Load, Password, Sender};
pub use event::{Event, Facts, Settings};
pub use everywhere::Reach;
use feeds::Feeds;
pub use feeds::{Topic, TopicKind};
pub use greeting::OPENING;
use jobs::Job;
pub use jobs::{Command, JobKind};
pub use links::{LinkId, MAX_LINK_BYTES};
use links::{Links, Origin};
use local_reads::Freshness;
pub use local_reads::{Coverage, LocalRead};
pub use sending::{Decision, SEVERAL_NODES};
use shortcut::Shortcut;
pub use split::{Division, Split};
use topology::Topology;
pub use topology::{Address, Goal, Node, Owners, Tls};
pub use watch::{WatchError, WatchRoute};
pub use writes::Writes;

/// The sending end of forwarding on one core.
#[derive(Default)]
pub struct Forwarder {
    /// Time of the current event.
    now: SteadyMillis,
    settings: Settings,
    owners: Owners,
    topology: Topology,
    /// Increases with each change of the topology.
    version: u64,
    shortcut: Option<Shortcut>,
    /// The time of the next check of the shortcut. Never while one runs.
    way_check_at: SteadyMillis,
    clients: Clients,
    links: Links,
    agenda: Agenda,
    freshness: Freshness,
    feeds: Feeds,
}

impl Forwarder {
    /// Handles an event, and appends the actions that follow from it. Events about unknown clients
    /// and links are ignored.
    #[inline]
    pub fn handle(&mut self, now: SteadyMillis, event: Event<'_>, out: &mut Vec<Action>) {
        self.now = now;
        match event {
            Event::Configured(settings, owners) => {
                self.version += u64::from(settings.delays_writes != self.settings.delays_writes);
                (self.settings, self.owners) = (settings, owners);
                self.update_topology();
            }
            Event::Joined(client, writes) => self.clients.add(client, writes),
            Event::Left(client) => {
                self.feeds.forget(client);
                self.forget_client(client, out);
            }
            Event::GaveUp(client) => self.give_up(client),
            Event::Forward(sender, command) => self.submit(sender, Job::new(command, now)),
            Event::Displaced(sender, command) => {
                let mut job = Job::new(command, now);
                job.failures = 1;
                self.submit(sender, job);
            }
            Event::Split(sender, split) => self.split(sender, &split),
            Event::Everywhere(sender, command, merge, reach) => {
                self.everywhere(sender, command, merge, reach)
            }
            Event::Wait(sender, command, wanted) => self.wait(sender, &command, wanted),
            Event::WroteHere(client) => {
                if let Some(client) = self.clients.get_mut(client) {
                    client.writes.note(&Origin::HERE);
                }
            }
            Event::Publishing(sender, goal) => self.prepare_publishing(sender, goal),
            Event::TimedOut(client) => self.cancel_wait(client, None),
            Event::Cancelled(client, why) => self.cancel_wait(client, Some(why)),
            Event::Watch(client, goal) => self.watch(client, goal),
            Event::Unwatch(client) => self.unwatch(client),
            Event::Subscribed(sender, topic) => self.feeds.subscribe(sender, topic, now),
            Event::Unsubscribed(client, topic) => self.feeds.unsubscribe(client, &topic),
            Event::Track(sender) => self.track(sender),
            Event::Confirm(client, place) => self.feeds.confirm(client, place, now),
            Event::StreamSkipped => self.dismiss_stream_subscribers(out),
            Event::WayChecked(way, has_changed) => self.take_check_of_way(way, has_changed),
            Event::Crowded => self.links.close_idle(),
            Event::ReadTooEarly(sender, facts) => self.refresh(sender, facts, out),
            Event::Covered(coverage) => self.take_coverage(coverage),
            Event::Connected(link, facts) => self.greet(link, facts),
            Event::Received(link, bytes, facts) => self.receive(link, bytes, facts, out),
            Event::Closed(link, why) => self.break_link(link, why, out),
            Event::Buffer(link, buffer) => self.links.give_buffer(link, buffer),
            Event::Flush(facts) => {
                self.check_shortcut(facts);
                self.flush(facts, out);
            }
            Event::Periodic(facts) => {
                self.check_shortcut(facts);
                self.check_links(SteadyMillis(self.now.0 - facts.input_lag()), out);
                self.request_check_of_way(out);
                self.give_up_receipts(out);
                self.feeds.touch();
                if cfg!(debug_assertions) {
                    self.assert_invariants();
                }
            }
        }
    }

    /// The time at which [`Event::Flush`] is due even without another event.
    pub fn deadline(&self) -> Option<SteadyMillis> {
        self.agenda.first()
    }

    /// Number of links, and the bytes of their unanswered requests.
    pub fn links_and_bytes(&self) -> (usize, usize) {
        let links = self.links.all.values();
        (links.len(), links.map(|link| link.bytes).sum())
    }

    /// True if nothing is left of any client or link.
    pub fn is_empty(&self) -> bool {
        self.clients.iter().next().is_none()
            && self.links.is_empty()
            && self.feeds.is_empty()
            && self.deadline().is_none()
    }

    /// Derives the topology from the owners, and schedules the clients that may profit.
    #[cold]
    fn update_topology(&mut self) {
        let topology = Topology::of(&self.owners, self.settings.tls);
        let former = std::mem::replace(&mut self.topology, topology);
        self.feeds.touch();
        if self.topology.has_same_owners(&former) {
            return;
        }
        self.version += 1;
        self.freshness = Freshness::default();
        self.await_former_owners();
        for client in self.clients.iter_mut() {
            client.note_new_owners();
            let has_moved =
                |job: &Job| former.resolve(&job.goal) != self.topology.resolve(&job.goal);
            if client.has_given_up && client.jobs.iter().any(has_moved) {
                client.obstacle = "the owner has changed".to_owned();
            }
            // The end of a shortcut changes only the way to the primary.
            if self.shortcut.is_none() {
                client
                    .writes
                    .note_replaced(|node| former.is_owner(node) && !self.topology.is_owner(node));
            }
            if client.load() != Load::default() {
                self.agenda.add(client.id, self.now);
            }
        }
    }
}

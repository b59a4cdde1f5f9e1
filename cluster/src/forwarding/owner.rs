//! The owner's end of a link: refuses the commands that have to run elsewhere or later, and skips
//! those behind them.

use std::sync::Arc;

use engine::command::error::CommandError;
use engine::ordered::OrderedMap;

use super::wire::{Redirection, Refusal};
use super::{Address, Tls};
use crate::redirect;
use crate::slots::{Slot, SlotSet};
use crate::view::View;

/// State of a link at the owner's end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct IncomingLink(Stage);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Stage {
    #[default]
    Serving,
    /// FORWARD SCRIPTS applies to the next command.
    WithScripts,
    /// A command was refused. All are skipped until FORWARD RESUME.
    Fenced,
}

/// Kind of a request on a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Request {
    /// FORWARD RESUME.
    Resume,
    /// FORWARD SCRIPTS.
    Scripts,
    /// A request that runs no command on data now: another form of FORWARD, or one that is queued.
    Other,
    /// A command, or the end of a transaction.
    Command,
}

/// Decision about a request on a link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// It is dropped without a reply.
    Skip,
    /// Its reply is [`RESUMED`](super::wire::RESUMED).
    Resumed,
    /// It has to be [refused](IncomingLink::refuse).
    Refuse(Refusal),
    /// It goes on to the other checks.
    Pass {
        /// True if the sender has passed on its scripts, so that a refusal would bring no more.
        has_scripts: bool,
    },
}

impl IncomingLink {
    /// Decides about the next request. `is_revoked` is true if the link's login is no longer valid.
    #[inline]
    pub fn admit(&mut self, request: Request, is_revoked: bool) -> Verdict {
        let has_scripts = self.0 == Stage::WithScripts;
        match (self.0, request) {
            (Stage::Fenced, Request::Resume) => {
                self.0 = Stage::Serving;
                return Verdict::Resumed;
            }
            (Stage::Fenced, _) => return Verdict::Skip,
            _ if is_revoked => return Verdict::Refuse(Refusal::Revoked),
            (_, Request::Scripts) => self.0 = Stage::WithScripts,
            (_, Request::Command) => self.0 = Stage::Serving,
            (_, Request::Resume | Request::Other) => {}
        }
        Verdict::Pass { has_scripts }
    }

    /// Refuses a command that has had no effect, and returns its reply. The caller ends the link's
    /// transaction and watch.
    #[must_use]
    pub fn refuse(&mut self, refusal: &Refusal) -> Vec<u8> {
        self.0 = Stage::Fenced;
        refusal.line().into_bytes()
    }
}

/// For each slot, how often it has begun to leave this node. From then on its keys may change
/// elsewhere, which a watch on this node does not notice.
#[derive(Clone, Debug, Default)]
pub struct Departures(Vec<u32>);

impl Departures {
    /// Counts the slots that a new view opens, pauses or takes away.
    pub fn note(&mut self, former: &View, view: &View) {
        for slot in whole_slots(former).difference(&whole_slots(view)).iter() {
            self.0.resize(Slot::COUNT.into(), 0);
            self.0[slot.index()] = self.of(slot).wrapping_add(1);
        }
    }

    fn of(&self, slot: Slot) -> u32 {
        self.0.get(slot.index()).copied().unwrap_or(0)
    }
}

/// The slots whose keys can change only on this node.
fn whole_slots(view: &View) -> SlotSet {
    let open: SlotSet = view.migrating.keys().copied().collect();
    view.mine
        .union(&view.claiming)
        .difference(&view.paused)
        .difference(&open)
}

/// The slots in which a connection watches keys, with their [`Departures`] at that time.
#[derive(Clone, Debug, Default)]
pub struct WatchedSlots(OrderedMap<Slot, u32>);

impl WatchedSlots {
    /// Adds the slot of a key that is watched from now on.
    pub fn add(&mut self, slot: Slot, departures: &Departures) {
        self.0.entry(slot).or_insert_with(|| departures.of(slot));
    }

    /// A reason not to run the connection's transaction.
    pub fn obstacle(&self, departures: &Departures) -> Option<Refusal> {
        let has_moved = self
            .0
            .iter()
            .any(|(slot, count)| departures.of(*slot) != *count);
        has_moved.then(|| Refusal::Later("a watched key may have moved".to_owned()))
    }
}

/// Role of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Role {
    /// It follows no server.
    Primary,
    /// It follows a server, whose address it may know.
    Replica(Option<Arc<Address>>),
}

/// The state of a server from which its refusals follow.
#[derive(Clone, Debug)]
pub struct Owner<'a> {
    /// Its role.
    pub role: Role,
    /// Its view, in a cluster.
    pub view: Option<&'a View>,
    /// Its use of TLS.
    pub tls: Tls,
}

impl Owner<'_> {
    /// A reason not to run a command here that the main port does not know. A replica would serve
    /// old data. While MIGRATE moves a slot, a script could stop halfway at a key that has left,
    /// and a watched key could change elsewhere: `whole_slots` lists the slots of such commands.
    #[inline]
    pub fn obstacle(&self, whole_slots: impl FnOnce(&mut dyn FnMut(Slot))) -> Option<Refusal> {
        self.as_replica().or_else(|| {
            let (migrating, mut is_moving) = (&self.view?.migrating, false);
            if !migrating.is_empty() {
                whole_slots(&mut |slot| is_moving |= migrating.contains_key(&slot));
            }
            is_moving.then(|| Refusal::Later("the slot is being moved".to_owned()))
        })
    }

    /// A reason not to answer a request about all keys, or all of `slot`. `has_data` is false while
    /// the server loads its keys, or may have lost some.
    pub fn obstacle_for_all_keys(&self, slot: Option<Slot>, has_data: bool) -> Option<Refusal> {
        let is_settled = self.view.zip(slot).is_none_or(|(view, slot)| {
            view.is_ok && view.mine.contains(slot) && !view.migrating.contains_key(&slot)
        });
        self.as_replica().or_else(|| {
            (!is_settled || !has_data)
                .then(|| Refusal::Later("the keys are being moved or loaded".to_owned()))
        })
    }

    /// The refusal that replaces an error of the main port. A redirection names the address for
    /// nodes instead of that for clients.
    pub fn refusal_for(&self, error: &CommandError) -> Refusal {
        let redirection = || {
            let slot = Slot::new(error.line().split(' ').nth(1)?.parse().ok()?)?;
            let (target, asks) = match (error.code(), self.view?.other_place(slot)?) {
                ("MOVED", redirect::Refusal::Moved(_, target)) => (target, false),
                ("ASK", redirect::Refusal::Ask(_, target)) => (target, true),
                _ => return None,
            };
            let address = Address::of_node(target, self.tls);
            Some(Refusal::Elsewhere(Redirection { address, asks }))
        };
        // A write within MULTI meets the gates of the main port before [`Owner::obstacle`] is asked.
        let refusal = match self.view {
            Some(_) => redirection(),
            None => self.as_replica(),
        };
        refusal.unwrap_or_else(|| Refusal::Later(error.line().to_owned()))
    }

    #[inline]
    fn as_replica(&self) -> Option<Refusal> {
        match (&self.role, self.view) {
            (Role::Primary, _) => None,
            (Role::Replica(Some(address)), None) => Some(Refusal::Elsewhere(Redirection {
                address: address.clone(),
                asks: false,
            })),
            (Role::Replica(_), _) => {
                Some(Refusal::Later("the owner has become a replica".to_owned()))
            }
        }
    }
}

/// True for an error with which the main port stops a command during a failover or a slot move.
pub fn is_transient(error: &CommandError) -> bool {
    matches!(
        error.code(),
        "MOVED"
            | "ASK"
            | "TRYAGAIN"
            | "CLUSTERDOWN"
            | "REDIRECT"
            | "READONLY"
            | "MASTERDOWN"
            | "LOADING"
            | "OUTDATED"
            | "NOREPLICAS"
    )
}

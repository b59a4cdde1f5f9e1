//! Decides whether a node runs a command on a slot, redirects its client, or refuses it. The order of the checks is that of
//! Redis, because clients see it.

use crate::describe::EndpointKind;
use crate::slots::Slot;
use crate::view::{Target, View};

/// Properties of a command and its client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Access {
    /// The command writes.
    pub writes: bool,
    /// It names sharded channels instead of keys.
    pub is_channel: bool,
    /// It is MIGRATE.
    pub moves_keys: bool,
    /// It names several different keys.
    pub has_several_keys: bool,
    /// The client has sent READONLY.
    pub reads_replicas: bool,
    /// The client has sent ASKING.
    pub is_asking: bool,
    /// Presence of its keys on this node, if it is known.
    pub presence: Option<Presence>,
}

/// Share of a command's keys that exist on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// All of them.
    All,
    /// Some, but not all.
    Partial,
    /// None of them.
    Absent,
}

/// State of the cluster, and the commands that the configuration allows while it is down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Service {
    /// The cluster is ok.
    Up,
    /// The cluster is down.
    Down {
        /// `cluster-allow-reads-when-down`.
        allows_reads: bool,
        /// `cluster-allow-pubsubshard-when-down`.
        allows_channels: bool,
    },
}

/// Decision about a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route<'v> {
    /// It runs on this node.
    Here,
    /// It waits for the next view: this node's claim to the slot is being saved, or the slot is changing its owner.
    Later,
    /// The decision depends on [`Access::presence`].
    NeedsPresence,
    /// It gets an error.
    Refused(Refusal<'v>),
}

/// Reason why a command does not run on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal<'v> {
    /// The slot belongs to another node.
    Moved(Slot, &'v Target),
    /// The keys have left for the node that imports the slot.
    Ask(Slot, &'v Target),
    /// Some of the keys have left, others have not.
    TryAgain,
    /// The keys are in several slots.
    CrossSlot,
    /// The keys are in several slots, and this node does not serve all of them.
    CrossNode,
    /// The slot has no owner.
    Unserved,
    /// The cluster is down.
    Down,
    /// The cluster is down, and serves only reads.
    OnlyReads,
}

impl View {
    /// Decides about a command whose keys are all in `slot`.
    pub fn route(&self, slot: Slot, access: Access, service: Service) -> Route<'_> {
        if self.claiming.contains(slot) {
            return Route::Later;
        }
        let Some(owner) = self.owner(slot) else {
            return Route::Refused(Refusal::Unserved);
        };
        if let Some(refusal) = service.refusal(access) {
            return Route::Refused(refusal);
        }
        // Channels stay with the owner until the slot is handed over, and MIGRATE skips keys that are missing.
        let needs_keys = !access.is_channel && !access.moves_keys;
        if self.mine.contains(slot) {
            let Some(target) = self.migrating.get(&slot).filter(|_| needs_keys) else {
                return Route::Here;
            };
            return by_presence(access, Refusal::Ask(slot, target));
        }
        if self.importing.contains_key(&slot) && (access.is_asking || access.moves_keys) {
            return match needs_keys && access.has_several_keys {
                true => by_presence(access, Refusal::TryAgain),
                false => Route::Here,
            };
        }
        let is_reader = (access.reads_replicas || access.is_channel) && !access.writes;
        match is_reader && self.copied.contains(slot) {
            true => Route::Here,
            false => Route::Refused(Refusal::Moved(slot, owner)),
        }
    }

    /// Decides about keys of several slots, with `cluster-cross-slot`. `first` is the decision about the first slot, which holds for
    /// all if they have one owner and none of them is being moved.
    #[inline]
    pub fn route_across_slots<'v>(&'v self, keys: &[Box<[u8]>], first: Route<'v>) -> Route<'v> {
        let slots: Vec<Slot> = keys.iter().map(|key| Slot::of(key)).collect();
        let owner = |slot: &Slot| self.owner(*slot).map(|owner| owner.id);
        if slots.iter().any(|slot| self.claiming.contains(*slot)) {
            Route::Later
        } else if slots
            .windows(2)
            .any(|pair| owner(&pair[0]) != owner(&pair[1]))
        {
            Route::Refused(Refusal::CrossNode)
        } else if slots.iter().any(|slot| self.is_open(*slot)) {
            Route::Refused(Refusal::TryAgain)
        } else {
            first
        }
    }

    /// Redirection for keys of `slot` that have left this node. None if they can't be elsewhere.
    pub fn other_place(&self, slot: Slot) -> Option<Refusal<'_>> {
        if self.mine.contains(slot) {
            return Some(Refusal::Ask(slot, self.migrating.get(&slot)?));
        }
        let is_here = self.importing.contains_key(&slot);
        Some(Refusal::Moved(slot, self.owner(slot).filter(|_| !is_here)?))
    }
}

fn by_presence(access: Access, if_absent: Refusal<'_>) -> Route<'_> {
    match access.presence {
        None => Route::NeedsPresence,
        Some(Presence::All) => Route::Here,
        Some(Presence::Partial) => Route::Refused(Refusal::TryAgain),
        Some(Presence::Absent) => Route::Refused(if_absent),
    }
}

impl Service {
    fn refusal(self, access: Access) -> Option<Refusal<'static>> {
        match self {
            Service::Up => None,
            Service::Down {
                allows_channels, ..
            } if access.is_channel => (!allows_channels).then_some(Refusal::Down),
            Service::Down { allows_reads, .. } if allows_reads => {
                access.writes.then_some(Refusal::OnlyReads)
            }
            Service::Down { .. } => Some(Refusal::Down),
        }
    }
}

impl Refusal<'_> {
    /// The error reply. `kind` is the form of the address in redirections, whose port suits a client `with_tls` or without.
    pub fn line(&self, kind: EndpointKind, with_tls: bool, is_ipv6: bool) -> String {
        let redirect = |code: &str, slot: &Slot, target: &Target| {
            let endpoint = target.for_clients.instead_of(&target.endpoint, is_ipv6);
            let host = match kind {
                EndpointKind::Address => endpoint.address_text(),
                EndpointKind::HostName => target.host_name.as_ref().map_or("?", |it| it.as_str()),
                EndpointKind::Unknown => "",
            };
            format!(
                "{code} {} {host}:{}",
                slot.index(),
                endpoint.port_for(with_tls)
            )
        };
        let text = match self {
            Refusal::Moved(slot, target) => return redirect("MOVED", slot, target),
            Refusal::Ask(slot, target) => return redirect("ASK", slot, target),
            Refusal::TryAgain => "TRYAGAIN Multiple keys request during rehashing of slot",
            Refusal::CrossSlot => "CROSSSLOT Keys in request don't hash to the same slot",
            Refusal::CrossNode => "CROSSSLOT Keys in request don't hash to the same node",
            Refusal::Unserved => "CLUSTERDOWN Hash slot not served",
            Refusal::Down => "CLUSTERDOWN The cluster is down",
            Refusal::OnlyReads => "CLUSTERDOWN The cluster is down and only accepts read commands",
        };
        text.to_owned()
    }
}

#[cfg(test)]
mod tests {
    use engine::random::Random;

    use super::*;
    use crate::nodes::{Address, Endpoint, NodeId};
    use crate::slots::SlotSet;

    const MINE: u16 = 0;
    const MIGRATING: u16 = 1;
    const FOREIGN: u16 = 2;
    const IMPORTING: u16 = 3;
    const COPIED: u16 = 4;
    const CLAIMING: u16 = 5;
    const UNOWNED: u16 = 6;

    fn slot(number: u16) -> Slot {
        Slot::new(number).unwrap()
    }

    fn target(port: u16) -> Target {
        Target {
            id: NodeId::draw(&mut Random::new(port.into())),
            endpoint: Endpoint {
                address: Address::parse(b"10.0.0.1"),
                port,
                ..Endpoint::default()
            },
            host_name: None,
            for_clients: Default::default(),
        }
    }

    /// The decision in short: `here`, `later`, `presence`, or the error.
    fn decide(number: u16, access: Access, service: Service) -> String {
        let range = |first, last| SlotSet::range(slot(first), slot(last));
        let mut view = View::unserved();
        view.mine = range(MINE, MIGRATING);
        view.copied = range(COPIED, COPIED);
        view.claiming = range(CLAIMING, CLAIMING);
        view.add_owner(target(1), &range(MINE, MIGRATING));
        view.add_owner(target(2), &range(FOREIGN, COPIED));
        view.migrating.insert(slot(MIGRATING), target(3));
        view.importing.insert(slot(IMPORTING), target(2));
        match view.route(slot(number), access, service) {
            Route::Here => "here".to_owned(),
            Route::Later => "later".to_owned(),
            Route::NeedsPresence => "presence".to_owned(),
            Route::Refused(refusal) => refusal.line(EndpointKind::Address, false, false),
        }
    }

    fn access(words: &str) -> Access {
        let presences = [
            ("all", Presence::All),
            ("partial", Presence::Partial),
            ("absent", Presence::Absent),
        ];
        let presence = presences.into_iter().find(|(word, _)| words.contains(word));
        Access {
            writes: words.contains("write"),
            is_channel: words.contains("channel"),
            moves_keys: words.contains("migrate"),
            has_several_keys: words.contains("several"),
            reads_replicas: words.contains("readonly"),
            is_asking: words.contains("asking"),
            presence: presence.map(|(_, presence)| presence),
        }
    }

    #[test]
    fn the_state_of_the_slot_decides() {
        for (number, words, expected) in [
            (MINE, "write", "here"),
            (FOREIGN, "asking readonly", "MOVED 2 10.0.0.1:2"),
            (UNOWNED, "", "CLUSTERDOWN Hash slot not served"),
            (CLAIMING, "", "later"),
            (COPIED, "", "MOVED 4"),
            (COPIED, "readonly", "here"),
            (COPIED, "readonly write", "MOVED 4"),
            (COPIED, "channel", "here"),
            (MIGRATING, "", "presence"),
            (MIGRATING, "all", "here"),
            (MIGRATING, "absent", "ASK 1 10.0.0.1:3"),
            (MIGRATING, "partial", "TRYAGAIN"),
            (MIGRATING, "migrate", "here"),
            (MIGRATING, "channel", "here"),
            (IMPORTING, "", "MOVED 3"),
            (IMPORTING, "asking", "here"),
            (IMPORTING, "migrate several", "here"),
            (IMPORTING, "asking several", "presence"),
            (IMPORTING, "asking several absent", "TRYAGAIN"),
            (IMPORTING, "asking several all", "here"),
        ] {
            let decision = decide(number, access(words), Service::Up);
            assert!(
                decision.starts_with(expected),
                "{number} {words}: {decision}"
            );
        }
    }

    #[test]
    fn a_failed_cluster_serves_only_what_is_allowed() {
        let down = "CLUSTERDOWN The cluster is down";
        let only_reads = "CLUSTERDOWN The cluster is down and only accepts read commands";
        for (allows_reads, allows_channels, words, expected) in [
            (false, true, "", down),
            (false, true, "channel", "here"),
            (true, false, "channel", down),
            (true, false, "", "here"),
            (true, false, "write", only_reads),
        ] {
            let service = Service::Down {
                allows_reads,
                allows_channels,
            };
            assert_eq!(decide(MINE, access(words), service), expected, "{words}");
        }
    }
}

//! State of a monitored server: a primary or replica, as it reports itself.

use data::time::SteadyMillis;
use replication::DataVersion;
use replication::members::Report;
use replication::version::{Comparison, adapter};

use super::access::Access;
use super::address::Address;
use super::context::{Context, Owner};
use super::event::LinkId;
use super::identity::Identity;
use super::info::{Info, Role};
use super::link::{Link, Request};

/// Priority of a replica that reports none.
const DEFAULT_PRIORITY: i64 = 100;
/// Period of INFO requests while a change is expected, in milliseconds.
pub(super) const SHORT_INFO_PERIOD: i64 = 1000;

/// Shortest time between two INFO requests while a change of role is expected, in milliseconds.
const NEWS_PERIOD: i64 = 50;
/// Shortest time between two SLAVEOF, in milliseconds.
const ORDER_PERIOD: i64 = 1000;

/// Number of a server. Servers that are created anew get a new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ServerId(pub(super) u64);

/// A state that a server or Sentinel enters and leaves, such as `s_down`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Down {
    pub(super) is_down: bool,
    /// Start of the last time. It stays after a recovery.
    pub(super) since: Option<SteadyMillis>,
}

impl Down {
    /// Changes the state. True if it was different.
    pub(super) fn set(&mut self, is_down: bool, now: SteadyMillis) -> bool {
        let has_changed = self.is_down != is_down;
        if has_changed && is_down {
            self.since = Some(now);
        }
        self.is_down = is_down;
        has_changed
    }
}

/// Progress of a replica on its way to a new primary.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Reconf {
    /// Not requested.
    #[default]
    None,
    /// SLAVEOF was sent.
    Sent(SteadyMillis),
    /// The replica names the new primary.
    InProgress,
    /// Its link to the new primary is up.
    Done,
}

/// Text of the last reply to INFO.
#[derive(Clone, Debug)]
pub(super) struct InfoText {
    pub(super) at: SteadyMillis,
    pub(super) text: Vec<u8>,
    /// Connection on which it arrived.
    link: Option<LinkId>,
}

/// Changes that a reply to INFO has shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Changes {
    /// The server was restarted.
    pub(super) is_rebooted: bool,
    pub(super) has_new_role: bool,
}

/// Last known state of a replica and its primary while only the replica was down.
#[derive(Debug)]
pub(super) struct Absence {
    /// Replication ID of the replica.
    pub(super) history: Option<String>,
    /// End of the primary's stream.
    pub(super) written: u64,
}

/// A monitored primary or replica.
#[derive(Debug)]
pub(super) struct Server {
    pub(super) id: ServerId,
    pub(super) address: Address,
    pub(super) link: Link,
    pub(super) run_id: Option<String>,
    pub(super) info: Option<InfoText>,
    info_asked: Option<SteadyMillis>,
    pub(super) role: Role,
    pub(super) role_since: SteadyMillis,
    /// Last time at which it reported the role of a primary, or else the time at which it became known.
    pub(super) was_primary_at: SteadyMillis,
    /// Host of the primary that it follows, as text.
    pub(super) primary_host: Option<String>,
    pub(super) primary_port: u16,
    /// Time since which it follows this primary.
    pub(super) primary_since: SteadyMillis,
    pub(super) is_link_up: bool,
    /// Time since its link to the primary was lost, in milliseconds.
    pub(super) link_down: i64,
    pub(super) priority: i64,
    pub(super) offset: u64,
    /// None for a server that keeps no version of its data.
    pub(super) version: Option<DataVersion>,
    /// End of the stream of a primary.
    pub(super) written: u64,
    /// Set until this replica has the writes that it has missed.
    pub(super) absence: Option<Absence>,
    pub(super) is_announced: bool,
    /// A handover by FAILOVER is in progress on this primary.
    pub(super) hands_over: bool,
    /// It was sent FAILOVER, and has not ended its clients' connections since.
    pub(super) has_old_clients: bool,
    /// State of a server with `replicas-before-reply`.
    pub(super) member: Option<Report>,
    /// It was a member, and an operator has turned that off.
    pub(super) has_left_members: bool,
    /// Replicas that this primary lists, by the names that it knows.
    pub(super) listed: Vec<(String, u16)>,
    /// The listed replicas that have finished their full sync.
    pub(super) online: Vec<(String, u16)>,
    pub(super) is_loading: bool,
    /// Time of the last hello message to it.
    pub(super) greeted: Option<SteadyMillis>,
    pub(super) down: Down,
    pub(super) reconf: Reconf,
    /// Time of the last SLAVEOF.
    pub(super) ordered: Option<SteadyMillis>,
    /// Time since which a restarted primary has not answered PONG.
    pub(super) rebooted: Option<SteadyMillis>,
    /// It has had the role of a primary, and may return with it.
    pub(super) was_primary: bool,
    /// It may lack many writes of the primary, because it has not been its replica since a failover or an absence.
    pub(super) is_stale: bool,
    /// Time since which it is known, up, and not restarted.
    pub(super) up_since: SteadyMillis,
    /// None if it has not reported this.
    pub(super) has_keys: Option<bool>,
    /// This primary has restarted, and lacks data that the replicas in `listed` have.
    pub(super) is_outdated: bool,
    pub(super) identity: Identity,
    /// Time since which its name leads to another server of the group.
    pub(super) mistaken: Option<SteadyMillis>,
    /// Replication ID of its data.
    pub(super) history: Option<String>,
    /// Replication ID before the last change of the primary, if there was one.
    pub(super) former: Option<String>,
    /// Arguments of the SLAVEOF in the last transaction, unless the server has refused that command.
    pub(super) order: Option<[String; 2]>,
    /// SCRIPT KILL was sent since the server is down.
    pub(super) is_script_killed: bool,
}

impl Server {
    /// A server that should have this role. It is connected by the next timer.
    pub(super) fn new(address: Address, role: Role, cx: &mut Context) -> Server {
        Server {
            id: cx.next_server(),
            address,
            link: Link::new(true, cx.now),
            run_id: None,
            info: None,
            info_asked: None,
            role,
            role_since: cx.now,
            was_primary_at: cx.now,
            primary_host: None,
            primary_port: 0,
            primary_since: cx.now,
            is_link_up: false,
            link_down: 0,
            priority: DEFAULT_PRIORITY,
            offset: 0,
            version: None,
            written: 0,
            absence: None,
            is_announced: true,
            hands_over: false,
            has_old_clients: false,
            member: None,
            has_left_members: false,
            listed: Vec::new(),
            online: Vec::new(),
            is_loading: false,
            greeted: None,
            down: Down::default(),
            reconf: Reconf::None,
            ordered: None,
            rebooted: None,
            was_primary: role == Role::Primary,
            is_stale: false,
            up_since: cx.now,
            has_keys: None,
            is_outdated: false,
            identity: Identity::default(),
            mistaken: None,
            history: None,
            former: None,
            order: None,
            is_script_killed: false,
        }
    }

    /// Keeps the connections open, and sends PING and INFO when they are due.
    pub(super) fn keep(
        &mut self,
        group: &str,
        access: &Access,
        down_after: i64,
        info_period: i64,
        cx: &mut Context,
    ) {
        let server = self.id;
        let owner = || Owner::Server {
            group: group.to_owned(),
            server,
        };
        self.link.reconnect(&self.address, owner, cx);
        if !self.link.has_room(1) {
            return;
        }
        let last = self.info.as_ref().map(|info| info.at).max(self.info_asked);
        if last.is_none_or(|at| cx.age(at) > info_period) {
            self.request_info(access, cx);
        }
        self.link.keep_alive(down_after, access, cx);
    }

    /// Requests INFO, unless a reply is pending.
    pub(super) fn request_info(&mut self, access: &Access, cx: &mut Context) {
        let is_free = !self.link.waits_for(&Request::Info);
        if is_free && self.link.send(Request::Info, access.encode(&["INFO"]), cx) {
            self.info_asked = Some(cx.now);
        }
    }

    /// Requests INFO while a change of role is expected. Replies must not cause the next request, or servers would get thousands.
    pub(super) fn request_news(&mut self, access: &Access, cx: &mut Context) {
        if self.info_asked.is_none_or(|at| cx.age(at) >= NEWS_PERIOD) {
            self.request_info(access, cx);
        }
    }

    /// Records what the server reports. Lines that are missing leave the old values.
    pub(super) fn record(&mut self, info: &Info, text: &[u8], cx: &Context) -> Changes {
        let now = cx.now;
        let is_first = self.info.is_none();
        let text = text.to_vec();
        let link = self.link.id();
        self.info = Some(InfoText {
            at: now,
            text,
            link,
        });
        let is_rebooted =
            info.run_id.is_some() && self.run_id.is_some() && self.run_id != info.run_id;
        self.run_id = info.run_id.clone().or(self.run_id.take());
        let role = info.role.unwrap_or(self.role);
        let has_new_role = role != self.role;
        if has_new_role {
            (self.role, self.role_since) = (role, now);
        }
        if role == Role::Primary {
            (self.was_primary, self.was_primary_at) = (true, now);
        }
        if is_rebooted {
            self.up_since = now;
        }
        // A replica that is promoted keeps its process, and has been seen in its old role.
        self.is_stale |= role == Role::Primary && (is_first || is_rebooted);
        (self.has_keys, self.is_outdated) = (info.has_keys, info.is_outdated);
        self.link_down = info.link_down_seconds.unwrap_or(0).saturating_mul(1000);
        self.hands_over = info.hands_over.unwrap_or(false);
        self.has_left_members =
            info.member.is_none() && (self.has_left_members || self.member.is_some());
        self.history.clone_from(&info.history);
        self.former.clone_from(&info.former);
        self.member.clone_from(&info.member);
        self.listed.clone_from(&info.replicas);
        self.online.clone_from(&info.online);
        (self.is_loading, self.version) = (info.is_loading, info.version);
        self.written = info.written.unwrap_or(self.written);
        if role == Role::Replica {
            self.record_replication(info, has_new_role, now);
        }
        Changes {
            is_rebooted,
            has_new_role,
        }
    }

    fn record_replication(&mut self, info: &Info, has_new_role: bool, now: SteadyMillis) {
        let host = info.primary_host.as_ref();
        let has_new_host = host.is_some() && host != self.primary_host.as_ref();
        let port = info.primary_port.unwrap_or(self.primary_port);
        if has_new_role || has_new_host || port != self.primary_port {
            self.primary_since = now;
        }
        self.primary_host = host.cloned().or(self.primary_host.take());
        self.primary_port = port;
        self.is_link_up = info.is_link_up.unwrap_or(self.is_link_up);
        self.priority = info.priority.unwrap_or(self.priority);
        self.offset = info.offset.unwrap_or(self.offset);
        self.is_announced = info.is_announced.unwrap_or(self.is_announced);
    }

    /// True if the last report has arrived on the present connection, so that it is about the process that would get a command.
    pub(super) fn is_identified(&self) -> bool {
        self.link.is_connected()
            && self
                .info
                .as_ref()
                .is_some_and(|info| info.link == self.link.id())
    }

    /// True if this replica has had neither data nor a link since its start.
    pub(super) fn is_blank(&self) -> bool {
        let lacks_keys = self.has_keys == Some(false);
        self.version
            .map_or(lacks_keys, |version| version.is_blank())
            && self.link_down < 0
    }

    /// The relation of this replica's data to that of another replica.
    pub(super) fn compare(&self, other: &Server) -> Comparison {
        let by_offsets = || {
            (
                adapter::of_offset(self.offset),
                adapter::of_offset(other.offset),
            )
        };
        let (own, others) = self.version.zip(other.version).unwrap_or_else(by_offsets);
        own.compare(&others)
    }

    /// True if the server is not down, and no reply to PING is overdue.
    pub(super) fn responds(&self, cx: &Context) -> bool {
        !self.down.is_down && self.link.silence(cx) <= cx.periods.ping
    }

    /// False right after SLAVEOF, which a server refuses while it loads data.
    pub(super) fn may_be_ordered(&self, cx: &Context) -> bool {
        self.ordered.is_none_or(|at| cx.age(at) >= ORDER_PERIOD)
    }

    /// Address of the primary that this replica follows.
    pub(super) fn follows(&self) -> Option<Address> {
        Address::new(self.primary_host.as_deref()?, self.primary_port)
    }

    /// True if it was not marked as down in the last `period` milliseconds.
    pub(super) fn was_up_for(&self, period: i64, cx: &Context) -> bool {
        self.down.since.is_none_or(|since| cx.age(since) > period)
    }
}

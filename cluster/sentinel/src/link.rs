//! Connections to one server or Sentinel: one for commands and, for servers, one for the channel of hello messages.
//!
//! Invariants:
//! - Replies arrive in the order of the requests, so the oldest pending request explains a reply.
//! - `unanswered` is set as long as a valid reply to PING is missing, even if no connection can be opened.

use std::collections::VecDeque;
use std::net::IpAddr;

use data::resp::value::Value;
use data::time::SteadyMillis;

use super::access::Access;
use super::action::{Action, Level};
use super::address::Address;
use super::context::{Context, Owner};
use super::event::LinkId;
use super::names::Lookup;

/// Channel on which Sentinels find each other.
pub(super) const HELLO_CHANNEL: &str = "__sentinel__:hello";
/// Most unanswered commands on a connection, for each group that shares it.
const MOST_PENDING: usize = 100;

/// Time in milliseconds between lookups of the name of a peer whose address is in doubt, and of any other.
const LOOKUP_PERIODS: (i64, i64) = (1000, 10_000);
/// Age in milliseconds up to which a connection may be based on an outdated answer. Kubernetes caches answers for 30 s.
const CACHE_TIME: i64 = 60_000;
/// Time in milliseconds for which a name must have another address before working connections are closed. Name servers with
/// separate caches alternate between the old and the new one for a while.
const SETTLING_TIME: i64 = 3000;

/// Time after which an error is logged again, in milliseconds.
const COMPLAINT_PERIOD: i64 = 600_000;
/// Most errors that are logged in this time.
const MOST_COMPLAINTS: usize = 16;

/// A command whose reply is pending. Groups are given by name, because they share connections to Sentinels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Request {
    /// A command of this name, whose reply matters only if it is an error.
    Other(&'static str),
    Ping,
    Info,
    Subscribe,
    /// MYID, which shows whether a name has led to the expected Sentinel.
    Id,
    Hello {
        group: String,
    },
    Opinion {
        group: String,
    },
    /// SENTINELS, which returns the Sentinels that another one knows.
    Census {
        group: String,
    },
    /// FAILOVER, which hands the role over to a replica.
    HandOver,
    /// SLAVEOF within a transaction.
    QueueRole,
    /// EXEC at the end of a change of role, or SLAVEOF without a transaction.
    ChangeRole,
    /// CLIENT KILL outside of a transaction.
    EndClients,
}

impl Request {
    /// Name of the command for the log.
    pub(super) fn name(&self) -> &'static str {
        match self {
            Request::Other(name) => name,
            Request::Ping => "PING",
            Request::Info => "INFO",
            Request::Subscribe => "SUBSCRIBE",
            Request::Id => "SENTINEL MYID",
            Request::Hello { .. } => "PUBLISH",
            Request::Opinion { .. } => "SENTINEL IS-MASTER-DOWN-BY-ADDR",
            Request::Census { .. } => "SENTINEL SENTINELS",
            Request::HandOver => "FAILOVER",
            Request::QueueRole => "SLAVEOF",
            Request::ChangeRole => "change of role",
            Request::EndClients => "CLIENT KILL",
        }
    }
}

/// Meaning of a reply to PING.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Pong {
    /// The server works.
    Ready,
    /// The server is alive, but loads data or has lost its primary.
    Alive,
    /// A script blocks the server.
    Busy,
    /// A replica has newer data than this primary. It counts as no reply.
    Outdated,
    /// Any other reply counts as none.
    Invalid,
}

#[derive(Clone, Debug)]
struct Connection {
    id: LinkId,
    remote: IpAddr,
    /// It leads to a Sentinel whose address has come from a name server.
    asks_for_id: bool,
    since: SteadyMillis,
    /// Local address, once the socket exists.
    local: Option<IpAddr>,
    has_replied: bool,
    pending: VecDeque<Request>,
}

/// The connections to one server or Sentinel.
#[derive(Debug)]
pub(super) struct Link {
    commands: Option<Connection>,
    channel: Option<Connection>,
    has_channel: bool,
    /// Time of the last attempt to connect.
    tried: Option<SteadyMillis>,
    /// Time since which the peer's name has another address than the connections.
    moved: Option<SteadyMillis>,
    /// True if the last connection ended before a reply, and was repeated at once all the same.
    is_repeated: bool,
    /// Time of the first PING since the last valid reply.
    unanswered: Option<SteadyMillis>,
    pinged: Option<SteadyMillis>,
    /// Time of the last valid reply to PING.
    valid: SteadyMillis,
    /// Time of the last reply to PING.
    replied: SteadyMillis,
    /// Time of the last message on the channel.
    received_at: SteadyMillis,
    /// Errors that were logged, with the time.
    complaints: Vec<(String, SteadyMillis)>,
}

impl Link {
    /// A link without connections. `has_channel` is true for servers.
    pub(super) fn new(has_channel: bool, now: SteadyMillis) -> Link {
        Link {
            commands: None,
            channel: None,
            has_channel,
            tried: None,
            moved: None,
            is_repeated: false,
            unanswered: Some(now),
            pinged: None,
            valid: now,
            replied: now,
            received_at: now,
            complaints: Vec::new(),
        }
    }

    /// True if all connections exist.
    pub(super) fn is_connected(&self) -> bool {
        let exists = |connection: &Option<Connection>| {
            connection
                .as_ref()
                .is_some_and(|connection| connection.local.is_some())
        };
        exists(&self.commands) && (!self.has_channel || exists(&self.channel))
    }

    /// True if all connections exist, and the server has replied on that for commands. Clients get this as the absence of the flag
    /// `disconnected`: they ask when a server has just died, and must not be sent to it while a new connection is being tried.
    pub(super) fn is_established(&self) -> bool {
        self.is_connected() && self.commands.as_ref().is_some_and(|one| one.has_replied)
    }

    /// Local address of the connection for commands. None if it does not exist, so that nothing can be sent.
    pub(super) fn local(&self) -> Option<IpAddr> {
        self.commands.as_ref()?.local
    }

    /// The connection for commands.
    pub(super) fn id(&self) -> Option<LinkId> {
        self.commands.as_ref().map(|connection| connection.id)
    }

    /// Number of commands without a reply.
    pub(super) fn pending(&self) -> usize {
        self.commands
            .as_ref()
            .map_or(0, |connection| connection.pending.len())
    }

    /// True if the reply to such a request is pending.
    pub(super) fn waits_for(&self, request: &Request) -> bool {
        self.commands
            .as_ref()
            .is_some_and(|connection| connection.pending.contains(request))
    }

    /// Time of the first PING since the last valid reply.
    pub(super) fn unanswered(&self) -> Option<SteadyMillis> {
        self.unanswered
    }

    /// Time of the last valid reply to PING.
    pub(super) fn valid(&self) -> SteadyMillis {
        self.valid
    }

    /// Time of the last reply to PING.
    pub(super) fn replied(&self) -> SteadyMillis {
        self.replied
    }

    /// Opens missing connections, once in a ping period.
    pub(super) fn reconnect(
        &mut self,
        address: &Address,
        owner: impl Fn() -> Owner,
        cx: &mut Context,
    ) {
        self.follow_name(address, cx);
        let is_complete = self.commands.is_some() && (self.channel.is_some() || !self.has_channel);
        let is_early = self.tried.is_some_and(|at| cx.age(at) < cx.periods.ping);
        self.is_repeated &= is_early || self.tried.is_none();
        if is_complete || is_early || address.port() == 0 {
            return;
        }
        let ip = match cx.names.look_up(address, cx.now, &mut cx.out) {
            Lookup::Waiting => return,
            Lookup::Ready(ip) => Some(ip),
            Lookup::Unknown => None,
        };
        self.tried = Some(cx.now);
        let Some(ip) = ip else { return };
        let asks_for_id = !self.has_channel && address.ip().is_none();
        let mut open = |connection: &mut Option<Connection>| {
            connection.get_or_insert_with(|| Connection {
                id: cx.connect(ip, address.port(), owner()),
                remote: ip,
                asks_for_id,
                since: cx.now,
                local: None,
                has_replied: false,
                pending: VecDeque::new(),
            });
        };
        open(&mut self.commands);
        if self.has_channel {
            open(&mut self.channel);
        }
    }

    /// Closes the connections if the peer's name no longer has their address. No error shows that: a former address may drop all
    /// packets, or belong to another server that replies.
    fn follow_name(&mut self, address: &Address, cx: &mut Context) {
        let connections = || self.commands.iter().chain(&self.channel);
        let youngest = connections().map(|one| cx.age(one.since)).min();
        let (Some(age), None) = (youngest, address.ip()) else {
            self.moved = None;
            return;
        };
        let (short, long) = LOOKUP_PERIODS;
        let responds = self.is_established() && self.silence(cx) <= short;
        let current = cx.names.ip(address);
        let other = current.filter(|ip| connections().any(|one| one.remote != *ip));
        self.moved = other.map(|_| self.moved.unwrap_or(cx.now));
        if let Some((ip, since)) = other.zip(self.moved)
            && (!responds || cx.age(since) > SETTLING_TIME)
        {
            let line = format!("{address} is at {ip} now");
            cx.log_about(address, Level::Notice, line);
            self.close(cx);
            (self.tried, self.moved) = (None, None);
            return;
        }
        let is_in_doubt = age < CACHE_TIME || !responds || other.is_some();
        let period = if is_in_doubt { short } else { long };
        cx.names.refresh(address, period, cx.now, &mut cx.out);
    }

    /// Starts to use a connection: authentication, name, then PING or the subscription.
    pub(super) fn connected(
        &mut self,
        link: LinkId,
        local: IpAddr,
        access: &Access,
        cx: &mut Context,
    ) {
        let is_channel = self
            .channel
            .as_ref()
            .is_some_and(|channel| channel.id == link);
        let Some(connection) = self.connection(link) else {
            return;
        };
        connection.local = Some(match cx.source {
            Some(source) if local.is_unspecified() => source,
            _ => local.to_canonical(),
        });
        connection.since = cx.now;
        let mut bytes = Vec::new();
        if let Some(login) = access.login() {
            connection.pending.push_back(Request::Other("AUTH"));
            bytes.extend(login);
        }
        let kind = if is_channel { "pubsub" } else { "cmd" };
        let name = format!("sentinel-{}-{kind}", cx.id.get(..8).unwrap_or(&cx.id));
        connection.pending.push_back(Request::Other("CLIENT"));
        bytes.extend(access.encode(&["CLIENT", "SETNAME", &name]));
        if connection.asks_for_id {
            connection.pending.push_back(Request::Id);
            bytes.extend(access.encode(&["SENTINEL", "MYID"]));
        }
        if is_channel {
            connection.pending.push_back(Request::Subscribe);
            bytes.extend(access.encode(&["SUBSCRIBE", HELLO_CHANNEL]));
            self.received_at = cx.now;
        }
        cx.out.push(Action::Send { link, bytes });
        if !is_channel {
            self.ping(access, cx);
        }
    }

    /// Forgets a connection that has ended. If it worked, the next one is opened at once: a server that changes its role closes all
    /// connections, and must not seem down because of that.
    pub(super) fn closed(&mut self, link: LinkId) {
        let signs = [self.valid, self.received_at];
        for (connection, sign) in [&mut self.commands, &mut self.channel]
            .into_iter()
            .zip(signs)
        {
            let Some(ended) = connection.take_if(|one| one.id == link) else {
                continue;
            };
            // A change of role ends all connections of a server, also one that was just opened. That must not look like a failure.
            let has_worked = sign > ended.since;
            if has_worked || ended.local.is_some() && !self.is_repeated {
                (self.tried, self.is_repeated) = (None, !has_worked);
            }
        }
    }

    /// Closes all connections.
    pub(super) fn close(&mut self, cx: &mut Context) {
        self.close_commands(cx);
        self.close_channel(cx);
    }

    fn close_commands(&mut self, cx: &mut Context) {
        if let Some(connection) = self.commands.take() {
            cx.disconnect(connection.id);
        }
    }

    fn close_channel(&mut self, cx: &mut Context) {
        if let Some(connection) = self.channel.take() {
            cx.disconnect(connection.id);
        }
    }

    /// Closes connections that seem to work, but have been silent for too long.
    pub(super) fn close_silent(&mut self, down_after: i64, cx: &mut Context) {
        let is_old = |connection: &Option<Connection>| {
            connection
                .as_ref()
                .is_some_and(|one| cx.age(one.since) > cx.periods.min_reconnect)
        };
        let (has_old_commands, has_old_channel) = (is_old(&self.commands), is_old(&self.channel));
        let is_late = |at| cx.silence_since(at) > down_after / 2;
        if has_old_commands && self.unanswered.is_some_and(is_late) && is_late(self.replied) {
            self.close_commands(cx);
        }
        if has_old_channel
            && cx.silence_since(self.received_at) > cx.periods.publish.saturating_mul(3)
        {
            self.close_channel(cx);
        }
    }

    /// Sends a command. False if there is no connection, or if too many replies are pending.
    pub(super) fn send(&mut self, request: Request, bytes: Vec<u8>, cx: &mut Context) -> bool {
        self.send_all(vec![request], bytes, cx)
    }

    /// Sends several commands as one, with a request for each.
    pub(super) fn send_all(
        &mut self,
        requests: Vec<Request>,
        bytes: Vec<u8>,
        cx: &mut Context,
    ) -> bool {
        let Some(connection) = &mut self.commands else {
            return false;
        };
        if connection.local.is_none() {
            return false;
        }
        connection.pending.extend(requests);
        let link = connection.id;
        cx.out.push(Action::Send { link, bytes });
        true
    }

    /// True if the connection can take another periodic command. `groups` share it.
    pub(super) fn has_room(&self, groups: usize) -> bool {
        self.local().is_some() && self.pending() < MOST_PENDING * groups.max(1)
    }

    /// Sends PING if it is due.
    pub(super) fn keep_alive(&mut self, down_after: i64, access: &Access, cx: &mut Context) {
        let period = down_after.min(cx.periods.ping);
        let is_quiet = cx.age(self.replied) > period;
        if is_quiet && self.pinged.is_none_or(|at| cx.age(at) > period / 2) {
            self.ping(access, cx);
        }
    }

    fn ping(&mut self, access: &Access, cx: &mut Context) {
        if self.send(Request::Ping, access.encode(&["PING"]), cx) {
            self.pinged = Some(cx.now);
            self.unanswered.get_or_insert(cx.now);
        }
    }

    /// Returns the request that a reply belongs to. None for messages of the channel, and for replies without a request.
    pub(super) fn replied_to(&mut self, link: LinkId, now: SteadyMillis) -> Option<Request> {
        if self.channel.as_ref().is_some_and(|one| one.id == link) {
            self.received_at = now;
        }
        let connection = self.connection(link)?;
        connection.has_replied = true;
        connection.pending.pop_front()
    }

    /// Records a reply to PING.
    pub(super) fn ponged(&mut self, reply: &Value, now: SteadyMillis) -> Pong {
        self.replied = now;
        let (Value::Simple(text) | Value::Error(text)) = reply else {
            return Pong::Invalid;
        };
        let pong = if text.starts_with(b"PONG") {
            Pong::Ready
        } else if text.starts_with(b"LOADING") || text.starts_with(b"MASTERDOWN") {
            Pong::Alive
        } else if text.starts_with(b"BUSY") {
            Pong::Busy
        } else if text.starts_with(b"OUTDATED") {
            Pong::Outdated
        } else {
            Pong::Invalid
        };
        if matches!(pong, Pong::Ready | Pong::Alive) {
            (self.valid, self.unanswered) = (now, None);
        }
        pong
    }

    /// Time without a valid reply, in milliseconds.
    pub(super) fn silence(&self, cx: &Context) -> i64 {
        match self.unanswered {
            Some(since) => cx.silence_since(since),
            None if self.is_connected() => 0,
            None => cx.silence_since(self.valid),
        }
    }

    /// After a pause of this process: silence counts from now on, because replies may not have been read yet.
    pub(super) fn excuse_silence(&mut self, now: SteadyMillis) {
        if self.unanswered.is_some() || !self.is_connected() {
            self.unanswered = Some(now);
        }
        self.received_at = now;
    }

    /// True if the log should get this error: each at most once in a while. `error` has few values.
    pub(super) fn is_news(&mut self, error: &str, now: SteadyMillis) -> bool {
        self.complaints
            .retain(|(_, at)| now.0 - at.0 < COMPLAINT_PERIOD);
        let is_known = self.complaints.iter().any(|(known, _)| known == error);
        let is_news = !is_known && self.complaints.len() < MOST_COMPLAINTS;
        if is_news {
            self.complaints.push((error.to_owned(), now));
        }
        is_news
    }

    /// True if the channel has this number.
    pub(super) fn is_channel(&self, link: LinkId) -> bool {
        self.channel.as_ref().is_some_and(|one| one.id == link)
    }

    /// Closes one connection.
    pub(super) fn close_one(&mut self, link: LinkId, cx: &mut Context) {
        self.closed(link);
        cx.disconnect(link);
    }

    fn connection(&mut self, link: LinkId) -> Option<&mut Connection> {
        [&mut self.commands, &mut self.channel]
            .into_iter()
            .flatten()
            .find(|connection| connection.id == link)
    }
}

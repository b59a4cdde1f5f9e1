//! State of a client of `plain-port`, and of a link at the owner's end.

use super::core_state::{CoreForwarding, current};
use crate::core::context::CoreContext;
use crate::sessions::{Connection, Hold};
use acl::key_scope::KeyScope;
use cluster::forwarding::owner::{IncomingLink, WatchedSlots};
use cluster::forwarding::{ClientId, Event, Identity, Load, Password, Sender, Tracking, Writes};
use engine::resp::reply::Protocol;
use engine::time::SteadyMillis;
use peers::link_login::Grant;
use runtime::net::ConnId;
use std::sync::Arc;

/// The part that a connection has in forwarding; none for a client of the main port.
#[derive(Debug, Default)]
pub(crate) struct ClientForwarding(Option<Box<Role>>);

#[derive(Debug)]
enum Role {
    Plain(Plain),
    /// A link of this server to itself before FORWARD OPEN, which then needs no login.
    OwnLink,
    Link(Link),
}

/// State of a link at the owner's end.
#[derive(Clone, Debug, Default)]
struct Link {
    state: IncomingLink,
    watched: WatchedSlots,
    /// None for a link of this server to itself.
    grant: Option<Grant>,
    /// Set for a feed: the revision of the users that allows all its subscriptions.
    feed: Option<u64>,
    /// The keys that the sender allows the next command or transaction to find.
    scope: Option<KeyScope>,
}

/// State of a client of `plain-port`, besides that in the machine.
#[derive(Debug, Default)]
struct Plain {
    /// As of its last command. It does not change while there are jobs.
    identity: Arc<Identity>,
    /// A copy for code that has only the connection.
    load: Load,
    watched: WatchedSlots,
    /// Set until the machine of this core knows the client.
    arrival: Option<Writes>,
    /// True until the machine knows that the watch has ended.
    has_unwatched: bool,
    /// True until the machine knows its options of CLIENT TRACKING.
    has_new_tracking: bool,
    /// Number of its replies that wait until other servers know its subscriptions.
    unconfirmed: usize,
    /// True if it has got an error in place of those replies.
    is_dismissed: bool,
}

impl ClientForwarding {
    pub(super) fn begin_plain(&mut self, now: SteadyMillis) {
        self.0 = Some(Box::new(Role::Plain(Plain {
            arrival: Some(Writes::new(now)),
            ..Plain::default()
        })));
    }

    pub(super) fn begin_own_link(&mut self) {
        self.0 = Some(Box::new(Role::OwnLink));
    }

    pub(super) fn begin_link(&mut self, grant: Option<Grant>) {
        self.0 = Some(Box::new(Role::Link(Link {
            grant,
            ..Link::default()
        })));
    }

    pub(super) fn grant(&mut self) -> Option<&mut Grant> {
        match self.0.as_deref_mut()? {
            Role::Link(link) => link.grant.as_mut(),
            Role::Plain(_) | Role::OwnLink => None,
        }
    }

    /// Sets the scope of a link's next command. Returns the former scope.
    #[inline]
    pub(super) fn replace_scope(&mut self, scope: Option<KeyScope>) -> Option<KeyScope> {
        match self.0.as_deref_mut()? {
            Role::Link(link) => std::mem::replace(&mut link.scope, scope),
            Role::Plain(_) | Role::OwnLink => None,
        }
    }

    /// True for a client of `plain-port` and for a link.
    #[inline]
    pub(crate) fn takes_part(&self) -> bool {
        self.0.is_some()
    }

    /// True for a client of `plain-port`.
    pub(crate) fn is_plain(&self) -> bool {
        self.as_plain().is_some()
    }

    /// True for the link of a server that forwards to this one.
    pub(crate) fn is_link(&self) -> bool {
        matches!(self.0.as_deref(), Some(Role::OwnLink | Role::Link(..)))
    }

    /// True for a link that reports subscribers.
    #[inline]
    pub(crate) fn is_feed(&self) -> bool {
        matches!(self.0.as_deref(), Some(Role::Link(link)) if link.feed.is_some())
    }

    /// Makes a link a feed, which was checked with this revision of the users. Returns the former one.
    pub(super) fn check_feed(&mut self, revision: u64) -> Option<u64> {
        match self.0.as_deref_mut()? {
            Role::Link(link) => link.feed.replace(revision),
            Role::Plain(_) | Role::OwnLink => None,
        }
    }

    /// The state of a client of `plain-port`, as of its last command.
    pub(crate) fn identity(&self) -> Option<&Arc<Identity>> {
        Some(&self.as_plain()?.identity)
    }

    /// Number of replies that wait until other servers know the client's subscriptions.
    #[inline]
    pub(super) fn unconfirmed(&mut self) -> &mut usize {
        &mut self.plain().unconfirmed
    }

    pub(super) fn dismiss(&mut self) {
        self.plain().is_dismissed = true;
    }

    pub(super) fn is_dismissed(&self) -> bool {
        self.as_plain().is_some_and(|plain| plain.is_dismissed)
    }

    /// True while forwarded commands are unanswered.
    pub(crate) fn has_jobs(&self) -> bool {
        self.as_plain().is_some_and(|plain| plain.load.has_jobs())
    }

    /// True if the client keeps links of its core between commands.
    pub(crate) fn has_leases(&self) -> bool {
        self.as_plain()
            .is_some_and(|plain| plain.load.watches || plain.load.tracks || plain.has_new_tracking)
    }

    /// True if the client has sent WATCH, for keys of any server.
    pub(super) fn watches(&self) -> bool {
        self.as_plain()
            .is_some_and(|plain| plain.load.watches && !plain.has_unwatched)
    }

    /// The slots of its last watch on this server.
    pub(super) fn watched_slots(&self) -> Option<&WatchedSlots> {
        match self.0.as_deref()? {
            Role::Plain(Plain { watched, .. }) | Role::Link(Link { watched, .. }) => Some(watched),
            Role::OwnLink => None,
        }
    }

    pub(super) fn watched_slots_mut(&mut self) -> Option<&mut WatchedSlots> {
        match self.0.as_deref_mut()? {
            Role::Plain(Plain { watched, .. }) | Role::Link(Link { watched, .. }) => Some(watched),
            Role::OwnLink => None,
        }
    }

    /// A state of the same kind, for the stand-in of a client that moves to another core.
    pub(crate) fn stand_in(&self) -> ClientForwarding {
        ClientForwarding(self.0.as_deref().map(|role| match role {
            Role::Plain(_) => Box::new(Role::Plain(Plain::default())),
            Role::OwnLink => Box::new(Role::OwnLink),
            Role::Link(link) => Box::new(Role::Link(link.clone())),
        }))
    }

    /// Memory use in bytes.
    #[inline]
    pub(crate) fn memory(&self) -> usize {
        self.as_plain()
            .map_or(0, |plain| size_of::<Role>() + Load::BASE + plain.load.bytes)
    }

    #[inline]
    fn as_plain(&self) -> Option<&Plain> {
        match self.0.as_deref()? {
            Role::Plain(plain) => Some(plain),
            Role::OwnLink | Role::Link(..) => None,
        }
    }

    #[inline]
    fn plain(&mut self) -> &mut Plain {
        match self.0.as_deref_mut() {
            Some(Role::Plain(plain)) => plain,
            _ => unreachable!("only clients of plain-port have work for it"),
        }
    }

    pub(super) fn link(&mut self) -> Option<&mut IncomingLink> {
        match self.0.as_deref_mut()? {
            Role::Link(link) => Some(&mut link.state),
            Role::Plain(_) | Role::OwnLink => None,
        }
    }
}

impl CoreForwarding {
    /// Tells the machine what has happened to a client of `plain-port` since its last command.
    #[inline]
    pub(super) fn catch_up(&mut self, context: &CoreContext, client: &mut Connection) {
        update_identity(client);
        let (id, plain) = (client_id(client.conn), client.forwarding.plain());
        if let Some(writes) = plain.arrival.take() {
            self.handle(context, Event::Joined(id, writes));
        }
        // The machine must learn of CLIENT TRACKING together with its delayed reply. Otherwise it
        // would take the time until the owners track for a gap, and empty the client's cache.
        let is_running = client.hold == Hold::Answer && plain.unconfirmed > 0;
        if !is_running && std::mem::take(&mut plain.has_new_tracking) {
            self.handle(
                context,
                Event::Track(Sender {
                    client: id,
                    identity: &plain.identity,
                }),
            );
            plain.load = self.machine.load(id);
        }
        if std::mem::take(&mut plain.has_unwatched) {
            self.tell(context, client, Event::Unwatch(id));
        }
    }

    /// Passes on an event that changes the load of a client which is being served.
    pub(super) fn tell(
        &mut self,
        context: &CoreContext,
        client: &mut Connection,
        event: Event<'_>,
    ) {
        self.handle(context, event);
        self.copy_load(client);
    }

    /// Passes on a command that becomes one or more jobs.
    #[inline]
    pub(super) fn submit<'a>(
        &mut self,
        context: &mut CoreContext,
        client: &'a mut Connection,
        event: impl FnOnce(Sender<'a>) -> Event<'a>,
    ) {
        let (plain, client) = (client.forwarding.plain(), client_id(client.conn));
        let identity = &plain.identity;
        context.statistics.counts.forwarded += 1;
        debug_assert!(plain.arrival.is_none(), "the machine knows the client");
        self.handle(context, event(Sender { client, identity }));
        plain.load = self.machine.load(client);
    }

    #[inline]
    pub(super) fn copy_load(&self, client: &mut Connection) {
        client.forwarding.plain().load = self.machine.load(client_id(client.conn));
    }

    /// Forgets a client that goes to another core, and gives it the record of its writes.
    pub(crate) fn hand_over(&mut self, context: &mut CoreContext, conn: ConnId) {
        if let Some(writes) = self.machine.writes(client_id(conn))
            && let Some(client) = context.connections.get_mut(conn)
        {
            client.forwarding.plain().arrival = Some(writes.clone());
            self.handle(context, Event::Left(client_id(conn)));
        }
    }
}

pub(super) fn client_id(conn: ConnId) -> ClientId {
    ClientId(conn.bits())
}

pub(super) fn conn_of(client: ClientId) -> ConnId {
    ConnId::from_bits(client.0)
}

/// A client of `plain-port` as the machine sees it.
pub(super) fn sender(client: &Connection) -> Sender<'_> {
    let Some(plain) = client.forwarding.as_plain() else {
        unreachable!("only clients of plain-port have work for it")
    };
    Sender {
        client: client_id(client.conn),
        identity: &plain.identity,
    }
}

/// Stops watching the keys that a client of `plain-port` has on another server.
pub(crate) fn end_remote_watch(context: &mut CoreContext, client: &mut Connection) {
    if !client.forwarding.watches() {
        return;
    }
    client.forwarding.plain().has_unwatched = true;
    catch_up_soon(context, client.conn);
}

/// Lets the owners track keys for a client of `plain-port` as its own server does.
pub(crate) fn note_tracking(context: &mut CoreContext, client: &mut Connection) {
    if !client.forwarding.is_plain() {
        return;
    }
    let tracking = client.tracked.as_ref().map(|tracked| Tracking {
        client: client_id(client.conn),
        prefixes: tracked.prefixes().map(Box::from).collect(),
        no_loop: tracked.no_loop,
    });
    let plain = client.forwarding.plain();
    Arc::make_mut(&mut plain.identity).tracking = tracking.map(Arc::new);
    plain.has_new_tracking = true;
    catch_up_soon(context, client.conn);
}

fn catch_up_soon(context: &mut CoreContext, conn: ConnId) {
    context.tell_one(context.me(), move |core| {
        let (state, context) = current(core);
        if let Some(mut client) = context.connections.take(conn) {
            state.catch_up(context, &mut client);
            context.connections.put(client);
        }
    });
}

/// Keeps the password with which a client of `plain-port` has just logged in, for its links.
pub(crate) fn note_login(client: &mut Connection, password: Option<&[u8]>) {
    if client.forwarding.is_plain() {
        update_identity(client);
        // A user with `nopass` accepts any text, and each text would get links of its own.
        let password = password.filter(|_| !client.login.user().needs_no_password());
        Arc::make_mut(&mut client.forwarding.plain().identity).password =
            password.map(|password| Password(password.into()));
    }
}

/// Updates [`Plain::identity`].
#[inline]
fn update_identity(client: &mut Connection) {
    let (user, known) = (
        client.login.user().name(),
        &mut client.forwarding.plain().identity,
    );
    let (is_resp3, db, no_touch) = (
        client.protocol == Protocol::Resp3,
        client.db,
        client.options.no_touch(),
    );
    if (&*known.user, known.is_resp3, known.db, known.no_touch) != (user, is_resp3, db, no_touch) {
        let user = user.into();
        *known = Arc::new(Identity {
            user,
            password: known.password.clone(),
            tracking: known.tracking.clone(),
            is_resp3,
            db,
            no_touch,
            is_own: false,
        });
    }
}

//! State of a client of `plain-port`, and of a link at the owner's end.

use std::sync::Arc;

use engine::order::UnblockReason;
use engine::resp::reply::Protocol;
use engine::shard::DbIndex;
use engine::time::SteadyMillis;

use super::feeds::Feeds;
use super::jobs::Jobs;
use super::links::Origin;
use super::login::{Grant, Password};
use super::owner::IncomingLink;
use super::parts::Parts;
use super::transaction::Watch;
use crate::sessions::Connection;

/// The part that a connection has in forwarding; none for a client of the main port.
#[derive(Debug, Default)]
pub(crate) struct ClientForwarding(Option<Box<Role>>);

#[derive(Debug)]
enum Role {
    Plain(Plain),
    /// A link of this server to itself has no grant.
    Link(IncomingLink, Option<Grant>),
}

/// The state of a client that affects its commands. Clients share a link if it is equal.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Identity {
    pub(super) user: Box<[u8]>,
    pub(super) password: Option<Password>,
    pub(super) is_resp3: bool,
    pub(super) db: DbIndex,
    pub(super) no_touch: bool,
}

/// State of a client of `plain-port`.
#[derive(Debug, Default)]
pub(super) struct Plain {
    /// As of its last command on data. It does not change while there are jobs.
    pub(super) identity: Arc<Identity>,
    pub(super) jobs: Jobs,
    /// Set while the jobs are the parts of one command.
    pub(super) parts: Option<Box<Parts>>,
    pub(super) watch: Option<Box<Watch>>,
    pub(super) feeds: Option<Box<Feeds>>,
    /// Set if the blocked command is to end.
    pub(super) cancelled: Option<UnblockReason>,
    /// True if the timeout of the blocked command has passed.
    pub(super) is_late: bool,
    /// The last reason why a job had to wait.
    pub(super) obstacle: String,
    /// The servers with writes that no WAIT has confirmed.
    pub(super) written: Vec<Origin>,
    /// Time of the reply to its last write, or of its connection: it may have written by an earlier one.
    pub(super) wrote_at: SteadyMillis,
}

impl Plain {
    /// The reason not to send the blocked command any more. A short timeout does not end one that only waits for a new link, as its
    /// data may be there.
    pub(super) fn end_of_wait(&self) -> Option<UnblockReason> {
        let is_over = self.is_late && !self.obstacle.is_empty();
        self.cancelled.or(is_over.then_some(UnblockReason::Timeout))
    }

    /// Records that a server has accepted a write.
    pub(super) fn note_write(&mut self, origin: &Origin) {
        // An earlier process at the same address stays, as its writes may be lost.
        if !self.written.iter().any(|known| known.node == origin.node) {
            self.written.push(origin.clone());
        }
    }
}

impl ClientForwarding {
    pub(super) fn begin_plain(&mut self, now: SteadyMillis) {
        self.0 = Some(Box::new(Role::Plain(Plain {
            wrote_at: now,
            ..Plain::default()
        })));
    }

    pub(super) fn begin_link(&mut self, link: IncomingLink, grant: Option<Grant>) {
        self.0 = Some(Box::new(Role::Link(link, grant)));
    }

    pub(super) fn set_link(&mut self, state: IncomingLink) {
        if let Some(link) = self.link() {
            *link = state;
        }
    }

    pub(super) fn grant(&mut self) -> Option<&mut Grant> {
        match self.0.as_deref_mut()? {
            Role::Link(_, grant) => grant.as_mut(),
            Role::Plain(_) => None,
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
        matches!(self.0.as_deref(), Some(Role::Link(..)))
    }

    /// True while forwarded commands are unanswered.
    pub(crate) fn has_jobs(&self) -> bool {
        self.as_plain().is_some_and(|plain| !plain.jobs.is_empty())
    }

    /// True if the client keeps links of its core between commands.
    pub(crate) fn has_leases(&self) -> bool {
        self.as_plain()
            .is_some_and(|plain| plain.watch.is_some() || plain.feeds.is_some())
    }

    /// A state of the same kind, for the stand-in of a client that moves to another core.
    pub(crate) fn stand_in(&self) -> ClientForwarding {
        ClientForwarding(self.0.as_deref().map(|role| match role {
            Role::Plain(_) => Box::new(Role::Plain(Plain::default())),
            Role::Link(link, grant) => Box::new(Role::Link(*link, grant.clone())),
        }))
    }

    /// Memory use in bytes.
    #[inline]
    pub(crate) fn memory(&self) -> usize {
        self.as_plain()
            .map_or(0, |plain| size_of::<Role>() + plain.jobs.memory())
    }

    #[inline]
    pub(super) fn as_plain(&self) -> Option<&Plain> {
        match self.0.as_deref()? {
            Role::Plain(plain) => Some(plain),
            Role::Link(..) => None,
        }
    }

    #[inline]
    pub(super) fn plain(&mut self) -> &mut Plain {
        match self.0.as_deref_mut() {
            Some(Role::Plain(plain)) => plain,
            _ => unreachable!("only clients of plain-port have work for it"),
        }
    }

    pub(super) fn link(&mut self) -> Option<&mut IncomingLink> {
        match self.0.as_deref_mut()? {
            Role::Link(link, _) => Some(link),
            Role::Plain(_) => None,
        }
    }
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
pub(super) fn update_identity(client: &mut Connection) {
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
            is_resp3,
            db,
            no_touch,
        });
    }
}

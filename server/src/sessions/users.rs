//! ACL users on one core: the checks of their permissions, and the effects of changed users on connected clients.

use super::Connection;
use super::database_number::database_number;
use crate::commands::client::describe::describe;
use crate::core::ServerCore;
use crate::core::context::CoreContext;
use crate::forwarding::permissions::has_revoked_job;
use crate::pubsub::Kind;
use acl::channel_pattern::Named;
use acl::check::{Occasion, Refusal, admit};
use acl::log::{Context, Denied, Reason};
use acl::published::{Published, Version};
use acl::user::User;
use acl::users::Users;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::id::Known;
use engine::command::table::{CommandId, table};
use engine::shard::DbIndex;
use reports::records::audit;
use runtime::net::ConnId;
use std::sync::Arc;

/// ACL user of a client.
#[derive(Clone, Debug)]
pub(crate) struct Login {
    user: Arc<User>,
    /// True if the client has logged in or needs no password.
    is_authenticated: bool,
    /// True if commands need an ACL check, because the client has not logged in or its user has restrictions.
    is_checked: bool,
    /// True if the client was authenticated at an earlier time, such as before RESET.
    pub(super) was_authenticated: bool,
}

impl Login {
    /// `is_authenticated` is true if the client has logged in or needs no password.
    pub(super) fn new(user: Arc<User>, is_authenticated: bool) -> Self {
        Login {
            is_checked: !(is_authenticated && user.is_unrestricted()),
            is_authenticated,
            was_authenticated: false,
            user,
        }
    }

    /// The user.
    #[inline]
    pub(crate) fn user(&self) -> &Arc<User> {
        &self.user
    }

    /// True if the client has logged in or needs no password.
    #[inline]
    pub(crate) fn is_authenticated(&self) -> bool {
        self.is_authenticated
    }

    /// True if commands need an ACL check, because the client has not logged in or its user has restrictions.
    #[inline]
    pub(crate) fn is_checked(&self) -> bool {
        self.is_checked
    }
}

/// Effect of a new version of the ACL users on a client.
enum UserChange {
    /// The client's user is the same as before.
    Unchanged,
    /// The client's user has changed. The client stays connected with the new permissions.
    Changed,
    /// The client has to be disconnected: its user was deleted, or may no longer use a channel to which the client is
    /// subscribed.
    Disconnect,
}

impl ServerCore {
    /// Switches this core to a new version of the ACL users. Closes clients if their user was deleted or lost access to one of
    /// their channels or forwarded commands. The client with the ID `asker` still gets its reply. Returns true if it is a client
    /// of this core that has to be closed afterwards.
    pub(crate) fn adopt_users(&mut self, version: &Version, asker: u64) -> bool {
        if version.revision <= self.context.users.revision {
            return false;
        }
        self.context.users = version.clone();
        self.scripting
            .pool
            .borrow_mut()
            .set_users(version.users.clone());
        let is_current = |user: &Arc<User>| {
            version
                .users
                .find(user.name())
                .is_some_and(|current| Arc::ptr_eq(current, user))
        };
        if self.context.connections.users().all(is_current) {
            return false;
        }
        let mut out: Vec<(ConnId, u64)> = Vec::new();
        let mut has_changed = false;
        for connection in self.context.connections.iter_mut() {
            let before = connection.login.user().clone();
            match user_change(connection, &version.users) {
                UserChange::Unchanged => {}
                UserChange::Changed
                    if !has_revoked_job(self.forwarding.as_deref(), connection, &before) =>
                {
                    has_changed = true
                }
                // Only the end of its link keeps the owner from serving a forwarded command.
                UserChange::Changed | UserChange::Disconnect => {
                    tracing::info!(client = connection.id, peer = %connection.socket.peer, "Client {} is closed, as its user is deleted or has lost a channel or a forwarded command", connection.identity().logged());
                    out.push((connection.conn, connection.id));
                }
            }
        }
        for (conn, _) in out.iter().filter(|(_, id)| *id != asker) {
            self.kill(*conn);
        }
        if has_changed {
            self.check_waits_again();
        }
        out.iter().any(|(_, id)| *id == asker)
    }
}

/// Returns the current version of the ACL users, which all cores share. All changes of users are made there.
pub(crate) fn published_users(context: &CoreContext) -> &Published {
    context.process.acl.users(&context.settings)
}

impl Connection {
    /// True if the client has yet to authenticate. It need not if the password was removed after it had connected.
    #[inline]
    pub(super) fn is_stranger(&self, users: &Users) -> bool {
        !self.login.is_authenticated() && !users.default_user().is_open()
    }
}

/// True if `connection` is authenticated as far as `command` requires it.
fn is_authenticated_for(
    context: &CoreContext,
    connection: &Connection,
    command: CommandId,
) -> bool {
    !connection.is_stranger(&context.users.users)
        || table().row(command).flags.contains(Flags::NO_AUTH)
}

/// Checks authentication and permissions for a command that is about to run or to be queued.
pub(crate) fn admit_command(
    context: &mut CoreContext,
    connection: &mut Connection,
    command: CommandId,
    args: &Args<'_>,
) -> Result<(), CommandError> {
    if !is_authenticated_for(context, connection, command) {
        return Err(CommandError::new("NOAUTH Authentication required."));
    }
    let occasion = match connection.transaction.is_open() {
        true => Occasion::Queued,
        false => Occasion::Called,
    };
    let queue = connection.transaction.queue();
    let db = queue
        .and_then(|queue| queue.selected)
        .unwrap_or(connection.db);
    admit(connection.login.user(), db, command, args, occasion)
        .map_err(|refusal| note_refusal(context, connection, command, occasion, *refusal))?;
    if occasion == Occasion::Queued
        && command.is(Known::Select)
        && let Ok(db) = database_number(args.at(1), context.settings.general.databases)
    {
        connection.transaction.note_select(db);
    }
    Ok(())
}

/// Checks the permissions for a queued command when EXEC runs it, as the user may have changed since the command was
/// queued.
pub(super) fn admit_queued(
    context: &mut CoreContext,
    connection: &mut Connection,
    command: CommandId,
    args: &Args<'_>,
) -> Result<(), CommandError> {
    if !connection.login.is_checked() {
        return Ok(());
    }
    let user = connection.login.user().clone();
    admit_queued_as(context, &user, connection.db, connection, command, args)
}

/// As [`admit_queued`], for the user and the database that the client will have when the command runs.
pub(super) fn admit_queued_as(
    context: &mut CoreContext,
    user: &User,
    db: DbIndex,
    connection: &mut Connection,
    command: CommandId,
    args: &Args<'_>,
) -> Result<(), CommandError> {
    let occasion = Occasion::Executed;
    admit(user, db, command, args, occasion)
        .map_err(|refusal| note_refusal(context, connection, command, occasion, *refusal))
}

/// Counts and logs a refusal. Returns the error reply.
fn note_refusal(
    context: &mut CoreContext,
    connection: &mut Connection,
    command: CommandId,
    occasion: Occasion,
    refusal: Refusal,
) -> CommandError {
    if let Some(denied) = refusal.denied {
        if occasion != Occasion::Executed {
            connection.last_command = Some(command);
        }
        note_denied(context, connection, denied, 1);
    }
    refusal.error
}

/// Counts and logs a login as user `name` with a wrong password. `args` are the arguments of the command.
pub(crate) fn note_wrong_password(
    context: &mut CoreContext,
    connection: &Connection,
    args: &Args<'_>,
    name: &[u8],
) {
    let what = Denied {
        reason: Reason::Auth,
        context: context_of(connection),
        object: args.at(0).to_vec(),
        user: name.to_vec(),
    };
    note_denied(context, connection, what, 1);
}

/// Logs a new client in as the first enabled user among the `names` in its certificate. Without
/// one it stays the default user, and may use AUTH.
pub(crate) fn log_in_by_certificate(
    context: &mut CoreContext,
    connection: &mut Connection,
    names: &[Vec<u8>],
) {
    let mut users = names
        .iter()
        .filter_map(|name| context.users.users.find(name));
    if let Some(user) = users.find(|user| user.is_enabled()) {
        connection.set_user(user.clone(), true);
        if let Some(codec) = &mut connection.memcached {
            **codec = memcached::Codec::new(false);
        }
    } else if let Some(name) = names.first() {
        let what = Denied {
            reason: Reason::Certificate,
            context: Context::TopLevel,
            object: name.clone(),
            user: name.clone(),
        };
        note_denied(context, connection, what, 1);
    }
}

/// Counts and logs `times` equal refusals of a request of `connection`.
pub(crate) fn note_denied(
    context: &mut CoreContext,
    connection: &Connection,
    what: Denied,
    times: u64,
) {
    context.statistics.denied(what.reason, times);
    if context.settings.security.audit_log
        && matches!(what.reason, Reason::Auth | Reason::Certificate)
    {
        let user = context.users.users.find(&what.user);
        audit::log_failed_login(user.map(|user| user.name()), &connection.identity());
    }
    let client = describe(connection, context.steady, true);
    let most = context.settings.security.acllog_max_len;
    context
        .process
        .acl
        .log()
        .note(what, times, client, context.now, most);
}

/// Switches a client from an older version of the ACL users to that of this core. Returns false if it has to be closed.
pub(super) fn update_user(context: &CoreContext, connection: &mut Connection) -> bool {
    let change = user_change(connection, &context.users.users);
    !matches!(change, UserChange::Disconnect)
}

/// Returns the context of a command of `connection` for the ACL log.
fn context_of(connection: &Connection) -> Context {
    if connection.transaction.is_open() || connection.transaction.is_running() {
        Context::Multi
    } else {
        Context::TopLevel
    }
}

/// Switches a client to the new version of its user, and returns the effect.
fn user_change(connection: &mut Connection, users: &Users) -> UserChange {
    let before = connection.login.user().clone();
    let Some(now) = users
        .find(before.name())
        .filter(|user| user.is_same_as(&before))
    else {
        return UserChange::Disconnect;
    };
    if Arc::ptr_eq(now, &before) {
        return UserChange::Unchanged;
    }
    connection.set_user(now.clone(), connection.login.is_authenticated());
    if !now.keeps_channels_of(&before) && has_forbidden_subscription(connection) {
        return UserChange::Disconnect;
    }
    UserChange::Changed
}

/// True if a client is subscribed to a channel that its user may not use.
fn has_forbidden_subscription(connection: &Connection) -> bool {
    Kind::ALL.into_iter().any(|kind| {
        connection.pubsub.list(kind).iter().any(|name| {
            let named = match kind {
                Kind::Pattern => Named::Pattern(name),
                Kind::Channel | Kind::ShardChannel => Named::Channel(name),
            };
            !connection.login.user().may_listen(named)
        })
    })
}

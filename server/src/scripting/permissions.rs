//! The user with whose permissions a script runs: its commands are checked as if that user called them.
//!
//! A script keeps the permissions its user had when it began; `User` values are immutable, see `acl`.

use acl::check::{Occasion, Refusal, admit, may_run};
use acl::denial::Denial;
use acl::user::User;
use acl::users::Users;
use engine::command::args::{Args, OwnedArgs};
use engine::command::error::CommandError;
use engine::command::table::{CommandId, table};
use engine::shard::DbIndex;
use engine::shard::context::UserTicket;
use std::sync::Arc;

/// Permissions of a script.
#[derive(Default)]
pub(super) enum Permissions {
    /// Unrestricted, for example for scripts replayed from the log.
    #[default]
    Unrestricted,
    /// A user with ACL rules.
    User(Arc<User>),
}

impl Permissions {
    /// Looks up the user of a ticket.
    ///
    /// # Errors
    /// The user has been deleted; the client is about to be disconnected.
    pub(super) fn of(
        ticket: Option<UserTicket>,
        users: &Users,
    ) -> Result<Permissions, CommandError> {
        let Some(ticket) = ticket else {
            return Ok(Permissions::Unrestricted);
        };
        let user = users.of_ticket(ticket).ok_or(CommandError::new(
            "NOPERM The user executing the script does not exist any more",
        ))?;
        Ok(Permissions::User(user.clone()))
    }

    /// Name of the user, unless it may do everything.
    pub(super) fn user_name(&self) -> Option<&[u8]> {
        match self {
            Permissions::Unrestricted => None,
            Permissions::User(user) => Some(user.name()),
        }
    }

    /// True if the ACL rules allow this command (`redis.acl_check_cmd`).
    pub(super) fn may_run(&self, db: DbIndex, command: CommandId, args: &Args<'_>) -> bool {
        match self {
            Permissions::Unrestricted => true,
            Permissions::User(user) => {
                // Redis 7.2 also answers for too few words. The rules read keys and channels at fixed positions, so empty words stand in.
                const MAX_MISSING: usize = 16;
                let arity = table().row(command).arity;
                let missing = (0..MAX_MISSING).find(|missing| arity.admits(args.len() + missing));
                let mut words = OwnedArgs::copy(args);
                for _ in 0..missing.unwrap_or(0) {
                    words.push(b"");
                }
                match may_run(user, db, command, &words.as_args()) {
                    Err(Denial::Key(at) | Denial::Channel(at)) => at >= args.len(),
                    verdict => verdict.is_ok(),
                }
            }
        }
    }

    /// Checks a command that is about to run; the refusal carries what ACL LOG records.
    pub(super) fn admit(
        &self,
        db: DbIndex,
        command: CommandId,
        args: &Args<'_>,
    ) -> Result<(), Box<Refusal>> {
        match self {
            Permissions::Unrestricted => Ok(()),
            Permissions::User(user) => admit(user, db, command, args, Occasion::Scripted),
        }
    }
}

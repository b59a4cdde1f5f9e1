//! Missing permissions, and the messages about them.

use engine::command::args::Args;
use engine::command::error::{CommandError, printed};
use engine::command::table::{CommandId, table};

use super::check::Occasion;
use super::command_rules::as_clients_know_it;
use super::log::{Context, Denied, Reason};
use super::user::User;

/// Missing permission. If all selectors deny a command, the greatest value is reported: that of the selector that allowed the
/// most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Denial {
    /// Permission to run the command.
    Command,
    /// Permission for the database at this argument index; 0 if the command does not name it.
    Database(usize),
    /// Permission for the key at this argument index.
    Key(usize),
    /// Permission for the channel at this argument index.
    Channel(usize),
}

impl Denial {
    /// Detailed message, with the name of the key or channel.
    pub fn message(self, user: &User, command: CommandId, args: &Args<'_>) -> String {
        let user = printed(user.name());
        let word = |at: usize| printed(args.get(at).unwrap_or_default());
        match self {
            Denial::Command => no_command(&user, command),
            Denial::Database(at) => format!(
                "User {user} has no permissions to access database {}",
                word(at)
            ),
            Denial::Key(at) => {
                let key = word(at);
                format!("User {user} has no permissions to access the '{key}' key")
            }
            Denial::Channel(at) => {
                let channel = word(at);
                format!("User {user} has no permissions to access the '{channel}' channel")
            }
        }
    }

    /// Error reply for the client.
    pub(super) fn error(self, user: &User, command: CommandId, occasion: Occasion) -> CommandError {
        CommandError::with(match occasion {
            Occasion::Executed => format!("NOPERM {}", self.exec_message()),
            Occasion::Scripted => {
                let why = self.short_message(user, command);
                format!("ERR ACL failure in script: {why}")
            }
            Occasion::Called | Occasion::Queued => {
                format!("NOPERM {}", self.short_message(user, command))
            }
        })
    }

    /// Message without names of keys and channels, which only ACL LOG contains.
    fn short_message(self, user: &User, command: CommandId) -> String {
        match self {
            Denial::Command => no_command(&printed(user.name()), command),
            Denial::Database(_) => "No permissions to access database".to_owned(),
            Denial::Key(_) => "No permissions to access a key".to_owned(),
            Denial::Channel(_) => "No permissions to access a channel".to_owned(),
        }
    }

    fn exec_message(self) -> String {
        let why = match self {
            Denial::Command => "no permission to execute the command or subcommand",
            Denial::Database(_) => "no permission to access the database",
            Denial::Key(_) => "no permission to touch the specified keys",
            Denial::Channel(_) => "no permission to access one of the channels used as arguments",
        };
        format!(
            "ACLs rules changed between the moment the transaction was accumulated and the EXEC call. This command is no \
             longer allowed for the following reason: {why}"
        )
    }

    /// Entry for ACL LOG.
    pub(super) fn noted(
        self,
        user: &User,
        command: CommandId,
        args: &Args<'_>,
        context: Context,
    ) -> Denied {
        let word = |at: usize| args.get(at).unwrap_or_default().to_vec();
        let (reason, object) = match self {
            Denial::Command => (Reason::Command, shown_name(command).into()),
            Denial::Database(at) => (Reason::Database, word(at)),
            Denial::Key(at) => (Reason::Key, word(at)),
            Denial::Channel(at) => (Reason::Channel, word(at)),
        };
        Denied {
            reason,
            context,
            object,
            user: user.name().to_vec(),
        }
    }
}

fn no_command(user: &str, command: CommandId) -> String {
    let command = shown_name(command);
    format!("User {user} has no permissions to run the '{command}' command")
}

/// Name of a command in messages about permissions.
fn shown_name(command: CommandId) -> String {
    table().full_name(as_clients_know_it(command)).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::users::NewChannels;

    #[test]
    fn each_occasion_has_its_text() {
        crate::testing::register();
        let user = User::new(b"u", 0, NewChannels::None);
        let command = table().top(b"publish").expect("PUBLISH is a command");
        for (denial, occasion, text) in [
            (
                Denial::Command,
                Occasion::Called,
                "NOPERM User u has no permissions to run the 'publish' command",
            ),
            (
                Denial::Key(1),
                Occasion::Queued,
                "NOPERM No permissions to access a key",
            ),
            (
                Denial::Channel(1),
                Occasion::Called,
                "NOPERM No permissions to access a channel",
            ),
            (
                Denial::Channel(1),
                Occasion::Scripted,
                "ERR ACL failure in script: No permissions to access a channel",
            ),
        ] {
            assert_eq!(denial.error(&user, command, occasion).line(), text);
        }
        let message = Denial::Key(1).error(&user, command, Occasion::Executed);
        assert!(
            message.line().starts_with("NOPERM ACLs rules changed"),
            "{message:?}"
        );
        assert!(
            message
                .line()
                .ends_with(": no permission to touch the specified keys"),
            "{message:?}"
        );
    }

    #[test]
    fn the_selector_that_allows_the_most_determines_the_message() {
        let order = [
            Denial::Command,
            Denial::Key(1),
            Denial::Key(3),
            Denial::Channel(1),
        ];
        assert!(order.is_sorted());
    }
}

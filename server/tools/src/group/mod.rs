//! `darter group`: compares or changes the parameters and users of all servers of a group or cluster. It uses only CONFIG, ACL and
//! SENTINEL, and keeps no state, so a command that was interrupted is completed by running it again.

mod change;
pub(super) mod diff;
mod needs;
mod password;
mod save;

use super::reach::endpoint::LoginArguments;
use super::reach::location::{Address, Location};
use super::reach::members::Members;
use super::{complain, ended, say};
use save::Saving;
use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::process::ExitCode;

#[derive(Debug, clap::Subcommand)]
pub(super) enum Arguments {
    /// Shows the users, and the parameters that must agree, in which the servers differ. Exit status: 0 none, 1 some, 2 an error
    Diff {
        #[command(flatten)]
        group: Group,
        /// Compares all parameters but those that name a server's own addresses and files
        #[arg(long)]
        all: bool,
    },
    /// Changes parameters on all servers, and saves them. After a failure it takes the change back
    Set {
        #[command(flatten)]
        group: Group,
        #[command(flatten)]
        saving: Saving,
        /// Parameters and their values, as for CONFIG SET. Options must come before them
        #[arg(value_name = "NAME VALUE", required = true, allow_hyphen_values = true)]
        pairs: Vec<OsString>,
    },
    /// Creates, changes or deletes a user on all servers, and saves it. After a failure it takes the change back
    User {
        #[command(flatten)]
        group: Group,
        #[command(flatten)]
        saving: Saving,
        /// Deletes the user
        #[arg(long, conflicts_with = "rules")]
        delete: bool,
        /// The user's name
        name: OsString,
        /// Rules as for ACL SETUSER. Options must come before them
        #[arg(required_unless_present = "delete", allow_hyphen_values = true)]
        rules: Vec<OsString>,
    },
    /// Replaces the passwords of a user by a new one on all servers and Sentinels, and in the links between them
    Password {
        #[command(flatten)]
        group: Group,
        #[command(flatten)]
        saving: Saving,
        /// File with the new password
        #[arg(long, value_name = "FILE")]
        new_password_file: PathBuf,
        /// The user whose password changes. By default it is the one that logs in
        #[arg(long, value_name = "NAME")]
        of: Option<String>,
        /// Lets the old passwords work, too, until the command is run without this option
        #[arg(long)]
        keep_old: bool,
    },
}

/// The way to a group.
#[derive(Debug, clap::Args)]
pub(super) struct Group {
    /// HOST:PORT or URL of any server or Sentinel
    address: Location,
    /// Leaves out this server or Sentinel, for example because it is down for good
    #[arg(long, value_name = "HOST:PORT")]
    skip: Vec<Address>,
    #[command(flatten)]
    login: LoginArguments,
}

impl Group {
    fn find(&self, other_password: Option<&[u8]>) -> Result<Members, String> {
        let endpoint = self.login.endpoint(&self.address)?;
        let members = Members::find(&endpoint, other_password, &self.skip)?;
        if members.servers.is_empty() {
            return Err("--skip leaves no server".to_owned());
        }
        for (title, found) in [
            ("Servers", &members.servers),
            ("Sentinels", &members.sentinels),
        ] {
            let mut addresses = Vec::from_iter(
                found
                    .iter()
                    .map(|member| member.client.address().to_string()),
            );
            addresses.sort();
            if !addresses.is_empty() {
                say(format_args!("{title}: {}", addresses.join(" ")));
            }
        }
        Ok(members)
    }
}

pub(super) fn run(arguments: &Arguments) -> ExitCode {
    match arguments {
        Arguments::Diff { group, all } => match diff::run(group, *all) {
            Ok(has_differences) => ExitCode::from(u8::from(has_differences)),
            Err(why) => {
                complain(why);
                ExitCode::from(2)
            }
        },
        Arguments::Set {
            group,
            saving,
            pairs,
        } => ended(words_of(pairs).and_then(|pairs| change::set(group, *saving, &pairs))),
        Arguments::User {
            group,
            saving,
            delete,
            name,
            rules,
        } => ended(words_of(rules).and_then(|rules| {
            change::user(group, *saving, name.as_bytes(), (!delete).then_some(&rules))
        })),
        Arguments::Password {
            group,
            saving,
            new_password_file,
            of,
            keep_old,
        } => ended(password::run(
            group,
            *saving,
            new_password_file,
            of.as_deref(),
            *keep_old,
        )),
    }
}

/// The last arguments of the command line. They may begin with a hyphen, so the parser takes a late option for one of them.
fn words_of(arguments: &[OsString]) -> Result<Vec<Vec<u8>>, String> {
    let words = Vec::from_iter(arguments.iter().map(|word| word.as_bytes().to_vec()));
    if words.iter().any(|word| word.starts_with(b"--")) {
        return Err("put the options before the address".to_owned());
    }
    Ok(words)
}

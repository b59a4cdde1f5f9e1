//! Makes a change outlast a restart.

use crate::reach::client::{Client, text_of};

/// The choice whether changes are saved.
#[derive(Clone, Copy, Debug, clap::Args)]
pub(crate) struct Saving {
    /// Does not save the change on servers, for servers that get their settings from flags or from files that they can't write
    #[arg(long)]
    no_save: bool,
}

/// What has changed on a server.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Subject {
    Parameters,
    Users,
}

impl Saving {
    /// Checks before a change that a server can save it, and that its next start would use the saved values of these `names`.
    pub(super) fn try_on_server(
        self,
        server: &mut Client,
        subject: Subject,
        names: &[&str],
    ) -> Result<(), String> {
        if self.no_save {
            return Ok(());
        }
        let overridden = server
            .info("server", "darter_config_overridden")?
            .unwrap_or_default();
        match overridden.split(',').find(|name| names.contains(name)) {
            Some(name) => Err(format!(
                "it has `{name}` from a flag or an included file, which would undo the change at its next start"
            )),
            None => self.on_server(server, subject),
        }
    }

    pub(super) fn on_server(self, server: &mut Client, subject: Subject) -> Result<(), String> {
        if self.no_save {
            return Ok(());
        }
        let has_acl_file = subject == Subject::Users && !server.parameter("aclfile")?.is_empty();
        let command = if has_acl_file {
            ["ACL", "SAVE"]
        } else {
            ["CONFIG", "REWRITE"]
        };
        order(server, &command).map_err(|why| format!("it can't save: {why}"))
    }

    /// The end of the last line of a change.
    pub(super) fn result(self) -> &'static str {
        if self.no_save {
            "until a restart: change their flags or files, too"
        } else {
            "and saved"
        }
    }
}

/// A Sentinel saves each change of a group at once, so its users must be saved with it, also under `--no-save`.
pub(super) fn save_sentinel(sentinel: &mut Client) -> Result<(), String> {
    // A Sentinel has no CONFIG GET, so only the error tells that its users are in its configuration.
    let users = match order(sentinel, &["ACL", "SAVE"]) {
        Err(why) if why.contains("not configured to use an ACL file") => Ok(()),
        result => result,
    };
    let saved = users.and_then(|()| order(sentinel, &["SENTINEL", "FLUSHCONFIG"]));
    saved.map_err(|why| format!("it can't save: {why}"))
}

/// The error for a member that has failed the trial of saving, which comes before any change.
pub(super) fn unsaved(member: &Client, why: &str) -> String {
    format!(
        "{}: {why}\nNothing has changed. With --no-save, the change lasts until a restart",
        member.address()
    )
}

/// Runs a command whose reply only confirms it.
pub(super) fn order(client: &mut Client, command: &[impl AsRef<[u8]>]) -> Result<(), String> {
    match client.ask(command)? {
        error @ data::resp::value::Value::Error(_) => text_of(error).map(drop),
        _ => Ok(()),
    }
}

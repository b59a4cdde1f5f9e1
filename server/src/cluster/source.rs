//! Passes what the server at the primary's address says about itself to the bus thread, which decides whether it is copied.

use super::core_state::tell_bus;
use super::exchange::ToBus;
use super::slot_keys::find_used_slots;
use crate::core::context::CoreContext;
use cluster::machine::{Content, Identity, Source};
use cluster::nodes::NodeId;
use replication::replica::{Answer, Answers};

/// Requests a verdict for the replica's connection with the number `attempt`.
///
/// # Errors
/// The server can't answer at present, so the replica has to try again.
pub(crate) fn check_source(
    context: &mut CoreContext,
    attempt: u64,
    answers: Answers,
) -> Result<(), String> {
    let identity = identity(answers.id)?;
    let content = unless_withheld(answers.info)?.and_then(|info| Content::parse(&info));
    if content.is_none() {
        tracing::warn!(
            "The MASTER refuses INFO, so this replica can't tell whether it has lost its data. Allow INFO to masteruser"
        );
    }
    find_used_slots(context, move |core, own_slots| {
        tell_bus(
            &core.context,
            ToBus::Reached(Box::new(Source {
                attempt,
                identity,
                content,
                own_slots,
            })),
        );
    });
    Ok(())
}

fn identity(answer: Answer) -> Result<Identity, String> {
    if matches!(&answer, Err(error) if error.contains("cluster support disabled")) {
        return Ok(Identity::Standalone);
    }
    let Some(id) = unless_withheld(answer)? else {
        return Ok(Identity::Withheld);
    };
    Ok(NodeId::parse(id.as_bytes()).map_or(Identity::Standalone, Identity::Node))
}

/// The text of a reply. None if the command is forbidden or renamed; other errors, such as BUSY, will pass.
fn unless_withheld(answer: Answer) -> Result<Option<String>, String> {
    match answer {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.starts_with("NOPERM") || error.starts_with("ERR unknown") => Ok(None),
        Err(error) => Err(format!("it replies {error}")),
    }
}

//! Reads what the server at the primary's address says about itself.

use cluster::machine::{Identity, Source};
use cluster::nodes::NodeId;
use cluster::slots::SlotSet;
use replication::ReplicationId;
use replication::replica::{Answer, Answers};

/// Describes the server to which the replica's connection `attempt` leads. The caller adds the slots of its own keys.
/// `peer` is its address, for the log.
///
/// # Errors
/// The server can't answer at present, so the replica has to try again.
pub fn read_source(
    attempt: u64,
    answers: Answers,
    own_history: ReplicationId,
    peer: Option<String>,
) -> Result<Source, String> {
    let identity = identity(answers.id)?;
    let info = unless_withheld(answers.info)?;
    if info.is_none() {
        tracing::warn!(
            peer,
            "The MASTER refuses INFO, so this replica can't tell whether it has lost its data. Allow INFO to masteruser"
        );
    }
    Ok(Source {
        attempt,
        identity,
        info: info.unwrap_or_default(),
        own_slots: SlotSet::default(),
        own_history,
    })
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

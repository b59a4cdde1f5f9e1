//! Chooses between nodes.conf and the copy of its last good generation, `nodes.conf.before`.
//!
//! A damaged file gets a second name, so that the next save does not destroy it. It stays in place until then: if the node dies
//! earlier, it must not take itself for a new one. It never becomes the copy of a good generation.
//!
//! A file that Redis would read is used, with one exception: the copy shows that it is a server's own file and has lost its end.

use super::text::{FileFault, NodesFile};
use crate::nodes::NodeId;

/// Usable state, if there is any.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Found {
    /// There is no file, or both are empty: this is a new node.
    Nothing,
    /// The file is good.
    Current(NodesFile),
    /// The file is damaged or empty, the copy is good. Its last vote may be missing.
    Before {
        /// Content of the copy.
        file: NodesFile,
        /// Error in the file.
        fault: FileFault,
    },
    /// The file is damaged, and there is no good copy of the same node: the server must not start.
    Damaged(FileFault),
}

/// Chooses between the contents of both files. None: there is no such file.
pub fn choose(current: Option<&[u8]>, before: Option<&[u8]>, uses_tls: bool) -> Found {
    let parse = |text: &[u8]| NodesFile::parse(text, uses_tls);
    // Operators remove the file to make a node forget everything.
    let Some(text) = current else {
        return Found::Nothing;
    };
    let before = before.and_then(|text| parse(text).ok());
    let before = before.filter(|before| !is_of_another_node(text, before));
    let fault = match (parse(text), &before) {
        (Ok(file), Some(before)) if is_truncated(text, &file, before) => FileFault {
            line: None,
            why: "its end is missing".to_owned(),
        },
        (Ok(mut file), Some(before)) if !has_word(text, "lastVoteEpoch") => {
            file.current_epoch = file.current_epoch.max(before.current_epoch);
            file.last_vote_epoch = file.current_epoch;
            return Found::Current(file);
        }
        (Ok(file), _) => return Found::Current(file),
        (Err(fault), _) => fault,
    };
    match before {
        Some(file) => Found::Before { file, fault },
        // An empty file is what the lock leaves if a node dies before it saves for the first time.
        _ if text.is_empty() => Found::Nothing,
        _ => Found::Damaged(fault),
    }
}

/// True if the text names an own id, and the copy has another one. Then a new file was put into a used folder.
fn is_of_another_node(text: &[u8], before: &NodesFile) -> bool {
    let mut lines = text.split(|byte| *byte == b'\n');
    let own = lines.find(|line| has_word(line, "myself"));
    let id = own.and_then(|line| NodeId::parse(line.get(..NodeId::LEN)?));
    id.is_some_and(|id| !before.nodes.iter().any(|it| it.is_me() && it.id == id))
}

/// True if a file in the form that servers write ends before its last vote: within a line, or with fewer nodes than the copy.
fn is_truncated(text: &[u8], file: &NodesFile, before: &NodesFile) -> bool {
    let is_of_server = file.nodes.iter().all(|node| node.group.is_some());
    let is_short = !text.ends_with(b"\n") || file.nodes.len() < before.nodes.len();
    is_of_server && is_short && !has_word(text, "lastVoteEpoch")
}

fn has_word(text: &[u8], word: &str) -> bool {
    let mut parts = text.windows(word.len());
    parts.any(|part| part.eq_ignore_ascii_case(word.as_bytes()))
}

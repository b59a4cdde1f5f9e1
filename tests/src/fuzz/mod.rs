//! Fuzzing of a server without sockets, with almost valid commands and almost valid requests. All input is determined by a
//! seed, so that failures can be reproduced.

mod bytes;
mod episode;
mod lines;
pub mod recorded;
mod scripts;

pub use bytes::same_in_pieces;
pub use episode::{Figures, cold_values_agree, digests_agree, scripts_agree};
pub use lines::Lines;

use engine::resp::elements::element_len;

/// Replies that a connection received.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Elements {
    count: usize,
    /// Number of error replies.
    errors: usize,
}

/// Counts the replies in `received`.
///
/// # Errors
/// Index of the first byte that belongs to no complete reply.
fn whole_elements(received: &[u8]) -> Result<Elements, usize> {
    let (mut at, mut elements) = (0, Elements::default());
    while at < received.len() {
        if !b"+-:$*~%>|_,#!=(".contains(&received[at]) {
            return Err(at);
        }
        elements.errors += usize::from(received[at] == b'-');
        elements.count += 1;
        at += element_len(&received[at..]).ok_or(at)?;
    }
    Ok(elements)
}

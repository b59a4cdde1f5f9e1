//! Questions that a replica in a cluster asks on each connection before PSYNC, to find out who has its primary's address.
//!
//! ```text
//!   CLUSTER MYID, INFO ──> two replies, each a bulk string or an error
//! ```

use engine::resp::command::request;

/// Largest size of both replies in bytes.
const LONGEST: usize = 1 << 20;

/// Reply to a question: its text, or an error without the leading `-`.
pub type Answer = Result<String, String>;

/// A server's description of itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answers {
    /// Reply to CLUSTER MYID.
    pub id: Answer,
    /// Reply to INFO.
    pub info: Answer,
}

/// The replies are no bulk strings or errors, or are too long.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Malformed;

/// The questions in RESP.
pub(super) fn questions() -> Vec<u8> {
    [request(&[b"CLUSTER", b"MYID"]), request(&[b"INFO"])].concat()
}

/// Reads both replies. None while they are incomplete.
pub(super) fn answers(mut bytes: &[u8]) -> Result<Option<Answers>, Malformed> {
    if bytes.len() > LONGEST {
        return Err(Malformed);
    }
    let Some(id) = take_answer(&mut bytes)? else {
        return Ok(None);
    };
    Ok(take_answer(&mut bytes)?.map(|info| Answers { id, info }))
}

/// Reads the reply to INFO alone: its text, which is empty after any other line. None while it is
/// incomplete.
pub(super) fn description(mut bytes: &[u8]) -> Result<Option<String>, Malformed> {
    match bytes.first() {
        _ if bytes.len() > LONGEST => Err(Malformed),
        Some(b'$') => Ok(take_answer(&mut bytes)?.map(Result::unwrap_or_default)),
        _ => Ok(bytes.ends_with(b"\n").then(String::new)),
    }
}

fn take_answer(bytes: &mut &[u8]) -> Result<Option<Answer>, Malformed> {
    let Some(end) = bytes.iter().position(|byte| *byte == b'\n') else {
        return Ok(None);
    };
    let line = String::from_utf8_lossy(bytes[..end].trim_ascii_end());
    let rest = &bytes[end + 1..];
    if let Some(error) = line.strip_prefix('-') {
        *bytes = rest;
        return Ok(Some(Err(error.to_owned())));
    }
    let len = line.strip_prefix('$').and_then(|len| len.parse().ok());
    let len: usize = len.filter(|len| *len <= LONGEST).ok_or(Malformed)?;
    let Some((text, rest)) = rest.split_at_checked(len + 2) else {
        return Ok(None);
    };
    *bytes = rest;
    Ok(Some(Ok(String::from_utf8_lossy(&text[..len]).into_owned())))
}

//! Applies the permissions of the forwarding server where one check before the forwarding is not enough.

use crate::sessions::gates::{Candidate, Stop};
use acl::key_scope::{KeyScope, is_search};
use cluster::forwarding::wire::write_words;
use engine::command::error::CommandError;

const WIDER_AT_OWNER: CommandError = CommandError::new(
    "NOPERM The user may access more keys on the primary than on this server. Give it the same key patterns on both",
);

fn scope_of(candidate: &Candidate<'_>) -> KeyScope {
    let client = &*candidate.connection;
    let mut scope = KeyScope::default();
    candidate.for_each(|command, args| scope.add(client.login.user(), client.db, command, args));
    scope
}

/// Tells the owner which keys the searches of a request may find by the rules of this server.
#[inline]
pub(super) fn write_scope(candidate: &Candidate<'_>, request: &mut Vec<u8>) {
    if candidate.connection.login.is_checked() && candidate.any(|_, command, _| is_search(command))
    {
        let scope = scope_of(candidate);
        let mut words: Vec<&[u8]> = vec![b"FORWARD", b"CANCEL", b"BEYOND"];
        words.extend(scope.entries());
        write_words(request, &words);
    }
}

/// Refuses a link's search that could find keys which its sender denies. The shards know only the rules of this server.
#[inline]
pub(super) fn check_scope(candidate: &mut Candidate<'_>) -> Result<(), Stop> {
    match candidate.connection.forwarding.replace_scope(None) {
        Some(allowed) if !scope_of(candidate).is_within(&allowed) => Err(WIDER_AT_OWNER.into()),
        _ => Ok(()),
    }
}

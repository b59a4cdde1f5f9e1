//! Applies the permissions of the forwarding server where one check before the forwarding is not enough.

use super::client_state::client_id;
use super::core_state::CoreForwarding;
use crate::sessions::Connection;
use crate::sessions::gates::{Candidate, Stop};
use acl::check::{Occasion, admit};
use acl::key_scope::{KeyScope, is_search};
use acl::user::User;
use engine::command::args::{Args, OwnedArgs};
use engine::command::error::CommandError;
use engine::command::table::table;
use engine::resp::command::write_words;
use engine::resp::elements::{bulk, element_len, elements};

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

/// True if a forwarded command that still waits needs a permission which its client has lost since it was `before`.
pub(crate) fn has_revoked_job(
    state: Option<&CoreForwarding>,
    client: &Connection,
    before: &User,
) -> bool {
    let Some(state) = state.filter(|_| client.forwarding.has_jobs()) else {
        return false;
    };
    for mut requests in state.machine.waiting_requests(client_id(client.conn)) {
        while let Some(len) = element_len(requests) {
            let words: OwnedArgs = elements(&requests[..len]).filter_map(bulk).collect();
            let args = words.as_args();
            // FORWARD SCAN and FORWARD MULTI stand for the commands with these names.
            let name_at = if args.is(0, "forward") { 1 } else { 0 };
            if is_revoked(client, before, &args.skip(name_at)) {
                return true;
            }
            requests = &requests[len..];
        }
    }
    false
}

fn is_revoked(client: &Connection, before: &User, args: &Args<'_>) -> bool {
    let Ok(command) = table().resolve(args) else {
        return false;
    };
    let scope_for = |user: &User| {
        admit(user, client.db, command, args, Occasion::Called).ok()?;
        let mut scope = KeyScope::default();
        scope.add(user, client.db, command, args);
        Some(scope)
    };
    let now: &User = client.login.user();
    scope_for(before)
        .is_some_and(|former| scope_for(now).is_none_or(|scope| !former.is_within(&scope)))
}

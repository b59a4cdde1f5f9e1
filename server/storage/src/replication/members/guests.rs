//! The state of a guest: a replica without `replicas-before-reply` that is a member because its primary needs it.

use crate::replication::members::shared::State;
use engine::time::SteadyMillis;

/// Longest time in milliseconds for which a promoted guest waits for the members. Those that miss the end of the group refuse it.
const FAREWELL: i64 = 20_000;

/// State of a guest.
#[derive(Clone, Copy, Debug)]
pub enum Guest {
    /// It is a replica.
    Following,
    /// It became the primary at this time, and ends the group once the members follow it.
    Promoted(SteadyMillis),
}

/// Makes a guest an ordinary replica again. Returns false for all other servers.
pub fn leave_as_guest(state: &mut State) -> bool {
    let is_guest = state
        .guest
        .take_if(|guest| matches!(guest, Guest::Following))
        .is_some();
    if is_guest {
        state.membership = None;
    }
    is_guest
}

/// True if this server is a promoted guest, and need not wait for members any longer.
pub fn is_farewell_due(state: &State, now: SteadyMillis) -> bool {
    let (Some(Guest::Promoted(since)), Some(membership)) = (state.guest, &state.membership) else {
        return false;
    };
    let office = membership.leading().zip(membership.roster());
    let has_all = office
        .is_some_and(|(leading, roster)| leading.is_elected() && leading.absent(roster).is_empty());
    has_all || now.0 - since.0 >= FAREWELL
}

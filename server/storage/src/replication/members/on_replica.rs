//! A member as a replica, on core 0: it follows only servers of its group, and never exchanges its data for older data.

use super::guests::leave_as_guest;
use crate::replication::state::ReplicationState;
use config::topic::replication::Primary;
use replication::ReplicationOffset;
use replication::members::{Hello, MemberId, Membership, Notice, Refusal, Welcome};

/// Runs `work` if this server is a member.
pub fn as_member<T>(
    replication: &ReplicationState,
    work: impl FnOnce(&mut Membership) -> T,
) -> Option<T> {
    let mut state = replication.members.lock();
    state.membership.as_mut().map(work)
}

/// Introduction to `primary`, with data that ends at `end`. None if this server is no member.
pub fn member_hello(
    replication: &ReplicationState,
    primary: &Primary,
    end: ReplicationOffset,
) -> Option<Hello> {
    let host = String::from_utf8_lossy(primary.host.as_bytes());
    let address = format!("{host}:{}", primary.port);
    as_member(replication, |it| {
        it.hello(it.me().after_copy(), end, address)
    })
}

/// Decides whether to follow the server that has answered with `welcome`.
///
/// # Errors
/// Reason not to follow it.
pub fn join_members(
    replication: &ReplicationState,
    welcome: Option<&Welcome>,
) -> Result<(), Refusal> {
    // A guest follows any primary that an ordinary replica would follow.
    if welcome.is_none() {
        leave_as_guest(&mut replication.members.lock());
    }
    as_member(replication, |it| it.join(welcome)).unwrap_or(Ok(()))
}

/// Decides whether to accept a full copy that ends at `copy`. This server is then the new member `spare`.
///
/// # Errors
/// The copy is older than the data here.
pub fn accept_copy(
    replication: &ReplicationState,
    welcome: Option<&Welcome>,
    copy: ReplicationOffset,
    spare: MemberId,
) -> Result<(), Refusal> {
    let own = replication.history().offset();
    let accepted = as_member(replication, |it| {
        it.exchange_data(own, welcome, copy, spare)
    });
    accepted.unwrap_or(Ok(()))
}

/// Records that the data was deleted for a full copy that could not be loaded.
pub fn lose_data_as_member(replication: &ReplicationState) {
    as_member(replication, Membership::lose_data);
}

/// Handles a notice of the primary in the stream.
pub fn learn_members(replication: &ReplicationState, notice: Notice) {
    if notice == Notice::End {
        leave_as_guest(&mut replication.members.lock());
    }
    as_member(replication, |it| it.learn(notice));
}

/// True if this server follows a group in which it has no vote yet.
pub fn is_unlisted(replication: &ReplicationState) -> bool {
    as_member(replication, |it| it.is_unlisted()) == Some(true)
}

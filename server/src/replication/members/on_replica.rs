//! A member as a replica, on core 0: it follows only servers of its group, and never exchanges its data for older data.

use super::guests::leave_as_guest;
use crate::core::context::CoreContext;
use crate::replication::replica::link::dismiss_replicas;
use config::topic::replication::Primary;
use replication::ReplicationOffset;
use replication::members::{Hello, MemberId, Membership, Notice, Refusal, Welcome};

/// Runs `work` if this server is a member.
fn as_member<T>(context: &CoreContext, work: impl FnOnce(&mut Membership) -> T) -> Option<T> {
    let mut state = context.process.replication.members.lock();
    state.membership.as_mut().map(work)
}

/// Introduction to `primary`, with data that ends at `end`. None if this server is no member.
pub(in crate::replication) fn member_hello(
    context: &CoreContext,
    primary: &Primary,
    end: ReplicationOffset,
) -> Option<Hello> {
    let host = String::from_utf8_lossy(primary.host.as_bytes());
    let address = format!("{host}:{}", primary.port);
    as_member(context, |it| it.hello(it.me().after_copy(), end, address))
}

/// Decides whether to follow the server that has answered with `welcome`.
///
/// # Errors
/// Reason not to follow it.
pub(in crate::replication) fn join_members(
    context: &CoreContext,
    welcome: Option<&Welcome>,
) -> Result<(), Refusal> {
    // A guest follows any primary that an ordinary replica would follow.
    if welcome.is_none() {
        leave_as_guest(&mut context.process.replication.members.lock());
    }
    as_member(context, |it| it.join(welcome)).unwrap_or(Ok(()))
}

/// Continues with the stream of the server that has answered with `welcome`.
pub(in crate::replication) fn continue_as_member(
    context: &mut CoreContext,
    welcome: Option<&Welcome>,
) {
    if as_member(context, |it| it.go_on(welcome)) == Some(true) {
        dismiss_replicas(context);
    }
}

/// Decides whether to accept a full copy that ends at `copy`. This server is then the new member `spare`.
///
/// # Errors
/// The copy is older than the data here.
pub(in crate::replication) fn accept_copy(
    context: &CoreContext,
    welcome: Option<&Welcome>,
    copy: ReplicationOffset,
    spare: MemberId,
) -> Result<(), Refusal> {
    let own = context.process.replication.history().offset();
    let accepted = as_member(context, |it| it.exchange_data(own, welcome, copy, spare));
    accepted.unwrap_or(Ok(()))
}

/// Records that the data was deleted for a full copy that could not be loaded.
pub(in crate::replication) fn lose_data_as_member(context: &CoreContext) {
    as_member(context, Membership::lose_data);
}

/// Handles a notice of the primary in the stream.
pub(in crate::replication) fn learn_members(context: &CoreContext, notice: Notice) {
    if notice == Notice::End {
        leave_as_guest(&mut context.process.replication.members.lock());
    }
    as_member(context, |it| it.learn(notice));
}

/// True if this server follows a group in which it has no vote yet.
pub(in crate::replication) fn is_unlisted(context: &CoreContext) -> bool {
    as_member(context, |it| it.is_unlisted()) == Some(true)
}

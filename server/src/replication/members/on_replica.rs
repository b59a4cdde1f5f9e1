//! A member as a replica, on core 0: it follows only servers of its group, and never exchanges its data for older data.

use replication::ReplicationOffset;
use replication::members::{Hello, MemberId, Membership, Notice, Refusal, Welcome};

use crate::config::topic::replication::Primary;
use crate::core::ServerCore;

impl ServerCore {
    /// Runs `work` if this server is a member.
    fn as_member<T>(&self, work: impl FnOnce(&mut Membership) -> T) -> Option<T> {
        let mut state = self.process.replication.members.lock();
        state.membership.as_mut().map(work)
    }

    /// Introduction to `primary`, with data that ends at `end`. None if this server is no member.
    pub(in crate::replication) fn hello(
        &self,
        primary: &Primary,
        end: ReplicationOffset,
    ) -> Option<Hello> {
        let host = String::from_utf8_lossy(primary.host.as_bytes());
        let address = format!("{host}:{}", primary.port);
        self.as_member(|it| it.hello(it.me().after_copy(), end, address))
    }

    /// Decides whether to follow the server that has answered with `welcome`.
    ///
    /// # Errors
    /// Reason not to follow it.
    pub(in crate::replication) fn join(&self, welcome: Option<&Welcome>) -> Result<(), Refusal> {
        self.as_member(|it| it.join(welcome)).unwrap_or(Ok(()))
    }

    /// Continues with the stream of the server that has answered with `welcome`.
    pub(in crate::replication) fn continue_as_member(&mut self, welcome: Option<&Welcome>) {
        if self.as_member(|it| it.go_on(welcome)) == Some(true) {
            self.dismiss_replicas();
        }
    }

    /// Decides whether to accept a full copy that ends at `copy`. This server is then the new member `spare`.
    ///
    /// # Errors
    /// The copy is older than the data here.
    pub(in crate::replication) fn accept_copy(
        &self,
        welcome: Option<&Welcome>,
        copy: ReplicationOffset,
        spare: MemberId,
    ) -> Result<(), Refusal> {
        let own = self.process.replication.history().offset();
        let accepted = self.as_member(|it| it.exchange_data(own, welcome, copy, spare));
        accepted.unwrap_or(Ok(()))
    }

    /// Handles a notice of the primary in the stream.
    pub(in crate::replication) fn learn(&self, notice: Notice) {
        self.as_member(|it| it.learn(notice));
    }
}

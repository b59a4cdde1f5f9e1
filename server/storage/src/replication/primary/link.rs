//! The connection of a replica: the capabilities it reported, and the data it is sent at present.

use super::pipe::Pipe;
use replication::members::{Hello, MemberId, Welcome};
use replication::primary::screen::Screen;
use replication::primary::{Introduction, ReplicaId};
use std::sync::Arc;

/// Source of the data that a replica is sent at present.
#[derive(Debug, Default)]
pub enum Supply {
    /// No data: the client has not sent PSYNC or SYNC, so it is no replica yet.
    #[default]
    Unasked,
    /// No data: the replica waits for a snapshot, has to acknowledge one, or requested nothing more.
    Nothing,
    /// A pipe with the data that comes before the stream: a snapshot, or older parts of the stream from log files.
    Before(Reader),
    /// The stream, from the backlog.
    Stream,
}

/// State of a replica's connection.
#[derive(Debug, Default)]
pub struct ReplicaLink {
    /// Capabilities and address that the replica reported by REPLCONF.
    pub introduction: Introduction,
    /// Source of the data that the replica is sent.
    pub supply: Supply,
    /// Set if the replica may lack commands of the stream.
    pub screen: Option<Screen>,
    /// Set if the replica has introduced itself as a member.
    pub greeted: Option<Greeted>,
    /// True once it has sent PSYNC FAILOVER, as the primary that hands its role over.
    pub hands_over: bool,
    /// True if the last delivery has filled the window, so that the next one waits for the socket.
    pub awaits_room: bool,
}

/// Handshake of a replica that is a member (`replicas-before-reply`).
#[derive(Debug)]
pub struct Greeted {
    /// Its introduction.
    pub hello: Hello,
    /// The answer; None if this server belonged to no group.
    pub welcome: Option<Welcome>,
    /// True if it gets a full copy, which makes it another member.
    pub is_copied: bool,
    /// True once it counts as a follower.
    pub has_arrived: bool,
}

impl Greeted {
    /// Number under which its acknowledgements count.
    pub fn member(&self) -> MemberId {
        match self.is_copied {
            true => self.hello.spare,
            false => self.hello.member,
        }
    }
}

/// A replica's registration as a reader of a pipe. Dropping it ends the registration.
#[derive(Debug)]
pub struct Reader {
    /// Pipe that the replica reads.
    pub pipe: Arc<Pipe>,
    /// The replica, as the pipe knows it.
    pub id: ReplicaId,
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.pipe.leave(self.id);
    }
}

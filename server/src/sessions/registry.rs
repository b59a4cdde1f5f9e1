//! The connections of one core, by [`ConnId`].

use super::handover::Handover;
use super::relocation::Detached;
use crate::sessions::Connection;
use runtime::net::ConnId;

/// Connections of a core. A connection that is being served is taken out and put back afterwards.
///
/// Stand-ins of clients that have left by a [handover](super::handover) are counted and iterated over, but can't be found by their
/// [`ConnId`], which is stale.
#[derive(Default)]
pub struct Registry {
    places: Vec<Option<Box<Connection>>>,
    len: usize,
    stand_ins: Vec<Connection>,
    /// Clients without a socket, which only collect messages.
    pub(super) detached: Vec<Detached>,
    /// Clients that the next tick takes over first.
    pub(super) arriving: Vec<Handover>,
}

impl Registry {
    /// Number of connections, except for those being served.
    pub fn len(&self) -> usize {
        self.len + self.stand_ins.len() + self.detached.len() + self.arriving.len()
    }

    /// True if there are no connections, except for those being served.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Takes a connection out to serve it. Returns `None` if it is closed.
    #[inline]
    pub fn take(&mut self, conn: ConnId) -> Option<Box<Connection>> {
        let taken = self
            .places
            .get_mut(conn.index())?
            .take_if(|there| there.conn == conn)?;
        self.len -= 1;
        Some(taken)
    }

    /// Adds a new connection, or puts back one that was taken out.
    ///
    /// # Panics
    /// If an earlier connection with this index is still here. The runtime reuses an index only after it has reported the close.
    /// Replacing the connection would leave its waits and subscriptions behind, which then take the data of other clients.
    #[inline]
    pub fn put(&mut self, connection: Box<Connection>) {
        let index = connection.conn.index();
        if self.places.len() <= index {
            self.places.resize_with(index + 1, || None);
        }
        let earlier = self.places[index].replace(connection);
        assert!(earlier.is_none(), "a place holds one connection");
        self.len += 1;
    }

    /// Returns a connection, unless it is closed or being served.
    pub fn get(&self, conn: ConnId) -> Option<&Connection> {
        self.places
            .get(conn.index())?
            .as_deref()
            .filter(|there| there.conn == conn)
    }

    /// Returns a mutable reference to a connection, unless it is closed or being served.
    #[inline]
    pub fn get_mut(&mut self, conn: ConnId) -> Option<&mut Connection> {
        self.places
            .get_mut(conn.index())?
            .as_deref_mut()
            .filter(|there| there.conn == conn)
    }

    /// As [`Registry::get_mut`], but also finds a detached client.
    #[inline]
    pub(crate) fn recipient(&mut self, conn: ConnId) -> Option<&mut Connection> {
        let placed = self
            .places
            .get_mut(conn.index())
            .and_then(Option::as_deref_mut);
        let mut detached = self.detached.iter_mut().map(|it| &mut *it.connection);
        placed
            .filter(|it| it.conn == conn)
            .or_else(|| detached.find(|it| it.conn == conn))
    }

    /// Removes a detached client, and closes its socket.
    pub(super) fn close_detached(&mut self, conn: ConnId) -> Option<Box<Connection>> {
        let index = self
            .detached
            .iter()
            .position(|it| it.connection.conn == conn)?;
        Some(self.detached.remove(index).connection)
    }

    #[inline]
    pub(crate) fn has_detached(&self) -> bool {
        !self.detached.is_empty()
    }

    #[inline]
    pub(crate) fn has_arriving(&self) -> bool {
        !self.arriving.is_empty()
    }

    /// Iterates over all connections, except for those being served.
    pub fn iter(&self) -> impl Iterator<Item = &Connection> {
        let here = self.places.iter().filter_map(Option::as_deref);
        here.chain(&self.stand_ins)
            .chain(self.detached.iter().map(|it| &*it.connection))
    }

    /// Searches the connections of [`Registry::iter`] for the one with this client id.
    pub fn find(&self, id: u64) -> Option<&Connection> {
        self.iter().find(|connection| connection.id == id)
    }

    /// As [`Registry::iter`], with mutable references.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut Connection> {
        let here = self.places.iter_mut().filter_map(Option::as_deref_mut);
        here.chain(&mut self.stand_ins)
            .chain(self.detached.iter_mut().map(|it| &mut *it.connection))
    }

    /// Adds the stand-in of a client that has left.
    pub(super) fn add_stand_in(&mut self, stand_in: Connection) {
        self.stand_ins.push(stand_in);
    }

    /// Removes and returns the stand-in of the client that had this [`ConnId`].
    pub(super) fn remove_stand_in(&mut self, conn: ConnId) -> Option<Connection> {
        let index = self.stand_ins.iter().position(|it| it.conn == conn)?;
        let stand_in = self.stand_ins.swap_remove(index);
        if self.stand_ins.is_empty() {
            self.stand_ins = Vec::new();
        }
        Some(stand_in)
    }
}

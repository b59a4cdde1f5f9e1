//! The connections of one core, by [`ConnId`].

use crate::sessions::Connection;
use data::ordered::OrderedMap;
use data::table::cell::prefetch_whole;
use runtime::net::ConnId;

/// Connections of a core. A connection that is being served is taken out and put back afterwards.
///
/// Stand-ins of clients that have left by a [handover](super::handover) are counted and iterated over, but can't be found by their
/// [`ConnId`], which is stale.
#[derive(Default)]
pub struct Registry {
    places: Vec<Option<Box<Connection>>>,
    len: usize,
    stand_ins: OrderedMap<ConnId, StandIn>,
}

struct StandIn {
    connection: Box<Connection>,
    /// False once the client's new core answers for it. The stand-in then only collects pushes.
    is_listed: bool,
}

impl Registry {
    /// Number of connections, except for those being served.
    pub fn len(&self) -> usize {
        self.len + self.listed_stand_ins().count()
    }

    /// True if there are no stand-ins, and no connections except for those being served.
    pub fn is_empty(&self) -> bool {
        self.len == 0 && self.stand_ins.is_empty()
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

    /// Prefetches the fields of a connection that a preview reads.
    #[inline]
    pub(super) fn prefetch(&self, conn: ConnId) {
        if let Some(Some(connection)) = self.places.get(conn.index()) {
            prefetch_whole(&connection.conn);
            prefetch_whole(&connection.db);
        }
    }

    /// Returns a mutable reference to a connection, unless it is closed or being served.
    #[inline]
    pub fn get_mut(&mut self, conn: ConnId) -> Option<&mut Connection> {
        self.places
            .get_mut(conn.index())?
            .as_deref_mut()
            .filter(|there| there.conn == conn)
    }

    /// As [`Registry::get_mut`], but also finds a stand-in.
    #[inline]
    pub(crate) fn recipient(&mut self, conn: ConnId) -> Option<&mut Connection> {
        let placed = self
            .places
            .get_mut(conn.index())
            .and_then(Option::as_deref_mut);
        placed
            .filter(|there| there.conn == conn)
            .or_else(|| Some(&mut *self.stand_ins.get_mut(&conn)?.connection))
    }

    /// Iterates over the connections that [`Registry::recipient`] finds.
    pub(crate) fn recipients(&self) -> impl Iterator<Item = &Connection> {
        let here = self.places.iter().filter_map(Option::as_deref);
        here.chain(
            self.stand_ins
                .values()
                .map(|stand_in| &*stand_in.connection),
        )
    }

    /// Iterates over all connections, except for those being served.
    pub fn iter(&self) -> impl Iterator<Item = &Connection> {
        let here = self.places.iter().filter_map(Option::as_deref);
        here.chain(self.listed_stand_ins())
    }

    /// Searches the connections of [`Registry::iter`] for the one with this client id.
    pub fn find(&self, id: u64) -> Option<&Connection> {
        self.iter().find(|connection| connection.id == id)
    }

    /// As [`Registry::iter`], with mutable references.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut Connection> {
        let here = self.places.iter_mut().filter_map(Option::as_deref_mut);
        let listed = self
            .stand_ins
            .values_mut()
            .filter(|stand_in| stand_in.is_listed);
        here.chain(listed.map(|stand_in| &mut *stand_in.connection))
    }

    fn listed_stand_ins(&self) -> impl Iterator<Item = &Connection> {
        let listed = self
            .stand_ins
            .values()
            .filter(|stand_in| stand_in.is_listed);
        listed.map(|stand_in| &*stand_in.connection)
    }

    /// Number of stand-ins, listed or not.
    pub(crate) fn stand_ins(&self) -> usize {
        self.stand_ins.len()
    }

    /// Adds the stand-in of a client that has left.
    pub(super) fn add_stand_in(&mut self, connection: Box<Connection>) {
        self.stand_ins.insert(
            connection.conn,
            StandIn {
                connection,
                is_listed: true,
            },
        );
    }

    /// Stops listing the stand-in of the client that had this [`ConnId`]. Returns the client's id if it was listed.
    pub(super) fn unlist_stand_in(&mut self, conn: ConnId) -> Option<u64> {
        let stand_in = self.stand_ins.get_mut(&conn)?;
        std::mem::take(&mut stand_in.is_listed).then_some(stand_in.connection.id)
    }

    /// Removes and returns the stand-in of the client that had this [`ConnId`].
    pub(super) fn remove_stand_in(&mut self, conn: ConnId) -> Box<Connection> {
        let stand_in = self.stand_ins.remove(&conn);
        stand_in
            .expect("only its handover removes a stand-in")
            .connection
    }
}

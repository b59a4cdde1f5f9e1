//! The connections of one core, by [`ConnId`].
//!
//! Most of many thousand clients are idle, and must cost nothing. So each mutable access makes a connection **active**, until it has
//! become dormant again. Periodic work visits only the active ones.

use super::census::{Census, ClientCounts};
use crate::sessions::Connection;
use acl::user::User;
use data::ordered::OrderedMap;
use engine::time::SteadyMillis;
use runtime::net::ConnId;
use std::sync::Arc;

/// Connections of a core. A connection that is being served is taken out and put back afterwards.
///
/// Stand-ins of clients that have left by a [handover](super::handover) are counted and iterated over, but can't be found by their
/// [`ConnId`], which is stale.
#[derive(Default)]
pub struct Registry {
    places: Vec<Place>,
    lists: Lists,
    census: Census,
    len: usize,
    stand_ins: OrderedMap<ConnId, StandIn>,
}

#[derive(Default)]
struct Place {
    connection: Option<Box<Connection>>,
    state: PlaceState,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum PlaceState {
    #[default]
    Dormant,
    Active,
    /// Active, and the census may be outdated.
    Changed,
}

/// Indexes of places.
#[derive(Default)]
struct Lists {
    /// Those that are not dormant.
    active: Vec<usize>,
    changed: Vec<usize>,
}

impl Lists {
    /// Gives access to a place for changes.
    #[inline]
    fn open<'p>(&mut self, index: usize, place: &'p mut Place) -> &'p mut Option<Box<Connection>> {
        if place.state != PlaceState::Changed {
            self.note_change(index, place);
        }
        &mut place.connection
    }

    #[cold]
    fn note_change(&mut self, index: usize, place: &mut Place) {
        if std::mem::replace(&mut place.state, PlaceState::Changed) == PlaceState::Dormant {
            self.active.push(index);
        }
        self.changed.push(index);
    }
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
            .lists
            .open(conn.index(), self.places.get_mut(conn.index())?)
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
            self.places.resize_with(index + 1, Place::default);
        }
        let earlier = self
            .lists
            .open(index, &mut self.places[index])
            .replace(connection);
        assert!(earlier.is_none(), "a place holds one connection");
        self.len += 1;
    }

    /// Returns a connection, unless it is closed or being served.
    pub fn get(&self, conn: ConnId) -> Option<&Connection> {
        self.places
            .get(conn.index())?
            .connection
            .as_deref()
            .filter(|there| there.conn == conn)
    }

    /// Returns a mutable reference to a connection, unless it is closed or being served.
    #[inline]
    pub fn get_mut(&mut self, conn: ConnId) -> Option<&mut Connection> {
        self.lists
            .open(conn.index(), self.places.get_mut(conn.index())?)
            .as_deref_mut()
            .filter(|there| there.conn == conn)
    }

    /// As [`Registry::get_mut`], but also finds a stand-in.
    #[inline]
    pub(crate) fn recipient(&mut self, conn: ConnId) -> Option<&mut Connection> {
        let placed = self
            .places
            .get_mut(conn.index())
            .and_then(|place| self.lists.open(conn.index(), place).as_deref_mut());
        placed
            .filter(|there| there.conn == conn)
            .or_else(|| Some(&mut *self.stand_ins.get_mut(&conn)?.connection))
    }

    /// Iterates over the connections that [`Registry::recipient`] finds.
    pub(crate) fn recipients(&self) -> impl Iterator<Item = &Connection> {
        let here = self
            .places
            .iter()
            .filter_map(|place| place.connection.as_deref());
        here.chain(
            self.stand_ins
                .values()
                .map(|stand_in| &*stand_in.connection),
        )
    }

    /// Iterates over all connections, except for those being served.
    pub fn iter(&self) -> impl Iterator<Item = &Connection> {
        let here = self
            .places
            .iter()
            .filter_map(|place| place.connection.as_deref());
        here.chain(self.listed_stand_ins())
    }

    /// Finds the connection of [`Registry::iter`] with this client id.
    pub fn find(&self, id: u64) -> Option<&Connection> {
        let counted = self.census.find(id).and_then(|conn| self.get(conn));
        let mut candidates = counted.into_iter().chain(self.uncounted());
        candidates.find(|connection| connection.id == id)
    }

    /// The connections of [`Registry::iter`] that may have changed since the last count.
    pub(crate) fn uncounted(&self) -> impl Iterator<Item = &Connection> {
        self.among(&self.lists.changed)
    }

    /// The connections of [`Registry::iter`] that are not dormant, in any order.
    pub(crate) fn active(&self) -> impl Iterator<Item = &Connection> {
        self.among(&self.lists.active)
    }

    fn among<'a>(&'a self, indexes: &'a [usize]) -> impl Iterator<Item = &'a Connection> {
        let here = indexes
            .iter()
            .filter_map(|index| self.places[*index].connection.as_deref());
        here.chain(self.listed_stand_ins())
    }

    /// As [`Registry::for_each_active`], without stand-ins.
    pub(crate) fn for_each_present(&mut self, mut visit: impl FnMut(&mut Connection)) {
        for rank in 0..self.lists.active.len() {
            let index = self.lists.active[rank];
            if let Some(connection) = self.lists.open(index, &mut self.places[index]) {
                visit(connection);
            }
        }
    }

    /// Visits the connections of [`Registry::active`].
    pub(super) fn for_each_active(&mut self, mut visit: impl FnMut(&mut Connection)) {
        self.for_each_present(&mut visit);
        for stand_in in self
            .stand_ins
            .values_mut()
            .filter(|stand_in| stand_in.is_listed)
        {
            visit(&mut stand_in.connection);
        }
    }

    /// Stops visiting the connections that have become dormant.
    pub(super) fn forget_dormant(&mut self, now: SteadyMillis) {
        self.count_changed();
        self.lists.active.retain(|index| {
            let place = &mut self.places[*index];
            if place
                .connection
                .as_ref()
                .is_none_or(|connection| connection.is_dormant(now))
            {
                place.state = PlaceState::Dormant;
            }
            place.state != PlaceState::Dormant
        });
    }

    fn count_changed(&mut self) {
        for index in self.lists.changed.drain(..) {
            let place = &mut self.places[index];
            place.state = PlaceState::Active;
            self.census.count(index, place.connection.as_deref());
        }
    }

    /// The sums over the connections of [`Registry::iter`].
    pub(crate) fn counts(&mut self) -> ClientCounts {
        self.count_changed();
        let mut sums = self.census.sums;
        self.listed_stand_ins()
            .for_each(|stand_in| sums.add(ClientCounts::of(stand_in)));
        sums
    }

    /// The users of the connections of [`Registry::iter`].
    pub(super) fn users(&mut self) -> impl Iterator<Item = &Arc<User>> {
        self.count_changed();
        self.census.users().chain(
            self.listed_stand_ins()
                .map(|stand_in| stand_in.login.user()),
        )
    }

    /// As [`Registry::iter`], with mutable references.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut Connection> {
        let here = self
            .places
            .iter_mut()
            .enumerate()
            .filter_map(|(index, place)| self.lists.open(index, place).as_deref_mut());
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

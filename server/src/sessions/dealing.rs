//! Decides which clients of a core begin a [handover](super::handover), and when.
//!
//! Ten times a second, and after a change of the layout, a core reviews the pace of its clients, and compares their
//! [numbers](crate::balance::seats) with those of the other cores. While it has too many of a pace, such a client leaves with its
//! next request, when it usually awaits no reply. Clients that may send none are dealt from a list.

use super::{Connection, Hold};
use crate::balance::layout::Layout;
use crate::balance::seats::{MOST_MOVING, MOST_MOVING_WITH_REQUESTS, Pace, Seat, Seats};
use crate::core::ServerCore;
use engine::order::ShardId;
use engine::time::SteadyMillis;
use runtime::net::ConnId;
use std::time::Duration;

/// Recent transfers from which a client is busy: about 25 requests a second. It stays so while it has any.
const BUSY_TRANSFERS: u8 = 16;
/// Time for which a client is new unless it is busy, and after which an idle one is silent.
const RECENT: Duration = Duration::from_secs(2);
/// Age below which even a busy connection may serve a single web request.
const SHORT_CONNECTION: Duration = Duration::from_millis(100);
/// Successive reviews in which a core has to be ahead. When all clients change their pace together, the core that notices it
/// first would otherwise give its clients away.
const REVIEWS_AHEAD: u8 = 3;

/// Relation of a client to the balance.
#[derive(Debug, Default)]
pub(super) struct Mobility {
    /// None for a connection that is no client's, or that is closed.
    seat: Option<Seat>,
    /// Number of receptions and sends. A quarter of it is forgotten ten times a second.
    transfers: u8,
    /// True if it stays on its core for good.
    pub(super) is_pinned: bool,
    /// Number of periodic reviews before its next move.
    pub(super) rest: u8,
}

impl Mobility {
    /// True if reviews change nothing until the client's next transfer.
    pub(super) fn is_at_rest(&self) -> bool {
        self.seat
            .is_none_or(|seat| seat.pace == Pace::Silent && self.transfers == 0 && self.rest == 0)
    }

    #[inline]
    pub(super) fn note_transfer(&mut self) {
        self.transfers = self.transfers.saturating_add(1);
    }

    /// Counts the client for another core.
    pub(super) fn count_for(&mut self, seats: &Seats, core: ShardId) {
        let new = self.seat.map(|seat| Seat { core, ..seat });
        seats.change(&mut self.seat, new);
    }

    /// Stops counting a closed client.
    pub(super) fn end(&mut self, seats: &Seats) {
        seats.change(&mut self.seat, None);
    }
}

/// The clients that one core wants to give away.
#[derive(Debug, Default)]
pub(crate) struct Dealing {
    /// By pace: the number of successive reviews that have found too many, up to [`REVIEWS_AHEAD`].
    reviews_ahead: [u8; Pace::COUNT],
    /// The clients that are dealt without a request.
    due: Vec<ConnId>,
    /// True if the next tick reviews the clients. The reassignment itself would stop all cores for that.
    pub(super) has_new_layout: bool,
    /// Number of accepted clients, which wraps around.
    accepted: u16,
}

impl Dealing {
    /// Time of the next attempt for the clients that wait for the moves of others.
    #[inline]
    pub(super) fn next_attempt(&self, now: SteadyMillis, layout: &Layout) -> Option<SteadyMillis> {
        // Many cores that wait for the same few take turns, with about four attempts a millisecond for each of these.
        let pause = || 1 + layout.active.len() / (4 * layout.serving.len());
        (!self.due.is_empty()).then(|| SteadyMillis(now.0 + pause() as i64))
    }
}

/// The occasion of a review.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Review {
    Periodic,
    NewLayout,
}

/// The outcome of an attempt to deal a client.
#[derive(PartialEq, Eq)]
enum Dealt {
    Leaves,
    /// It is where it belongs, or this is a bad moment for it.
    Stays,
    /// The cores have to get ready first.
    Waits,
}

impl Connection {
    /// The client's pace, which has been `former` so far.
    fn pace(&self, former: Pace, now: SteadyMillis, review: Review) -> Pace {
        let transfers = self.mobility.transfers;
        let is_busy = transfers >= BUSY_TRANSFERS || former == Pace::Busy && transfers > 0;
        let new_for = if is_busy { SHORT_CONNECTION } else { RECENT };
        if former == Pace::New
            && review == Review::Periodic
            && now.since(self.socket.since) < new_for
        {
            Pace::New
        } else if is_busy {
            Pace::Busy
        } else if self.idle(now) < RECENT {
            Pace::Light
        } else {
            Pace::Silent
        }
    }
}

impl ServerCore {
    /// Holds a client that has sent something, if it belongs to another core.
    #[inline]
    pub(super) fn follow_balance(&mut self, connection: &mut Connection) {
        connection.mobility.note_transfer();
        // Most transactions end soon, and a move would give others more time to change the watched keys.
        if self.is_surplus(connection) && connection.transaction.is_idle() {
            let most_moving = if connection.is_addressed() {
                MOST_MOVING
            } else {
                MOST_MOVING_WITH_REQUESTS
            };
            self.deal_client(connection, most_moving);
        }
    }

    #[inline]
    fn is_surplus(&self, connection: &Connection) -> bool {
        connection.mobility.seat.is_some_and(|seat| {
            self.sessions.dealing.reviews_ahead[seat.pace as usize] == REVIEWS_AHEAD
                || !self.balance.layout.serves(seat.core)
        })
    }

    /// Counts a client that was just accepted. It stays, unless this core has got far more than its share.
    pub(super) fn place_new_client(&mut self, connection: &mut Connection) {
        let balance = &self.context.process.balance;
        let core = self.context.me();
        balance.seats.change(
            &mut connection.mobility.seat,
            Some(Seat {
                core,
                pace: Pace::New,
            }),
        );
        // A look at all cores for each connection would pull all their cache lines.
        let accepted = &mut self.sessions.dealing.accepted;
        *accepted = accepted.wrapping_add(1);
        let serving = &self.balance.layout.serving;
        let other = ShardId(serving.start + *accepted % serving.len() as u16);
        if !balance.is_fixed
            && balance.seats.has_far_more_new(core, other)
            && self.may_leave(connection)
        {
            self.send_to(connection, other, MOST_MOVING);
        }
    }

    /// Brings the paces up to date, and finds out which clients should leave.
    pub(super) fn review_clients(&mut self, review: Review) {
        let context = &mut self.context;
        let core = context.me();
        let balance = &context.process.balance;
        let layout = &self.balance.layout;
        context.connections.for_each_active(|connection| {
            let Some(seat) = connection.mobility.seat else {
                return;
            };
            let pace = match layout.serves(core) || connection.is_movable() {
                true => connection.pace(seat.pace, context.steady, review),
                // The serving cores must not leave room for it.
                false => Pace::Silent,
            };
            let mobility = &mut connection.mobility;
            balance
                .seats
                .change(&mut mobility.seat, Some(Seat { pace, ..seat }));
            if review == Review::Periodic {
                mobility.transfers = mobility.transfers.min(BUSY_TRANSFERS) * 3 / 4;
                mobility.rest = mobility.rest.saturating_sub(1);
            }
        });
        let dealing = &mut self.sessions.dealing;
        for pace in [Pace::Light, Pace::Busy] {
            let better = balance
                .seats
                .better_core(&layout.serving, Seat { core, pace });
            let ahead = &mut dealing.reviews_ahead[pace as usize];
            *ahead = match review {
                _ if better.is_none() || balance.is_fixed => 0,
                Review::Periodic => REVIEWS_AHEAD.min(*ahead + 1),
                Review::NewLayout => REVIEWS_AHEAD,
            };
        }
        dealing.due = Vec::new();
        if dealing.reviews_ahead.contains(&REVIEWS_AHEAD) || !layout.serves(core) {
            let is_due = |client: &&Connection| {
                self.is_surplus(client)
                    && (client.is_addressed()
                        || !client.transaction.is_idle()
                        || !layout.serves(core))
            };
            let due = self.context.connections.iter().filter(is_due);
            self.sessions.dealing.due = due.map(|client| client.conn).collect();
        }
    }

    /// Deals the next clients of the list.
    #[inline]
    pub(super) fn deal_due_clients(&mut self) {
        if std::mem::take(&mut self.sessions.dealing.has_new_layout) {
            self.review_clients(Review::NewLayout);
        }
        while let Some(&conn) = self.sessions.dealing.due.last() {
            if let Some(mut connection) = self.context.connections.take(conn) {
                let waits = self.is_surplus(&connection)
                    && self.deal_client(&mut connection, MOST_MOVING) == Dealt::Waits;
                self.context.connections.put(connection);
                if waits {
                    return;
                }
            }
            self.sessions.dealing.due.pop();
        }
    }

    fn may_leave(&self, connection: &Connection) -> bool {
        connection.is_movable()
            && connection.mobility.rest == 0
            && (connection.hold == Hold::None || connection.has_movable_wait())
            && !connection.is_held_for_handover()
            && connection.output.unsent() == 0
            && !connection.input.ends_in_long_argument()
            && self.checks.hanging().is_none()
            // A relocation would hold its BUSY errors back until the script has ended.
            && !(connection.is_addressed() && self.context.process.scripting.busy.origin().is_some())
    }

    /// Chooses a client's core, and begins a handover if that is another one.
    #[inline(never)]
    fn deal_client(&mut self, connection: &mut Connection, most_moving: u32) -> Dealt {
        let Some(seat) = connection
            .mobility
            .seat
            .filter(|_| self.may_leave(connection))
        else {
            return Dealt::Stays;
        };
        let seats = &self.context.process.balance.seats;
        match seats.better_core(&self.balance.layout.serving, seat) {
            Some(emptiest) => self.send_to(connection, emptiest, most_moving),
            None => {
                self.sessions.dealing.reviews_ahead[seat.pace as usize] = 0;
                Dealt::Stays
            }
        }
    }

    fn send_to(&mut self, connection: &mut Connection, to: ShardId, most_moving: u32) -> Dealt {
        let context = &mut self.context;
        let departures = &mut self.sessions.departures;
        // Further moves would keep the cores from coming to rest.
        if context.is_paused()
            || departures.count() >= most_moving as usize
            // A stand-in lasts for some ticks. Beyond that a long command holds them up, and with them their clients.
            || context.connections.stand_ins() >= 4 * most_moving as usize
            // The client would wait for the end of a slow command there.
            || context.process.turns.is_overdue(to, context.steady)
            || connection.is_addressed() && !self.pubsub.listen(context)
            || !context.process.balance.seats.begin_move(to, most_moving)
        {
            return Dealt::Waits;
        }
        connection
            .mobility
            .count_for(&context.process.balance.seats, to);
        departures.begin(connection, to, context.steady);
        Dealt::Leaves
    }
}

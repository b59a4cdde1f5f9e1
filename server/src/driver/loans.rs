//! Borrows the receivers of a tick's requests, for [deliveries](crate::core::borrowing).
//!
//! ```text
//!   take the receivers ──> read one time for all ──> deliver ──> resume ──> .. ──> give back ──> flush what is left
//!          ^──────────────── a further receiver ────────────────────┘
//! ```
//!
//! Invariant: all lenders are given back, and have flushed, before the borrower flushes or replies.
//!
//! Requests that have left as messages can still spare their receiver a wake-up: see [`reach_receivers`].

use super::{Driver, ServerPort};
use crate::balance::load_meter::Pressure;
use crate::core::borrowing;
use crate::core::mail::Request;
use engine::order::ShardId;
use engine::order::borrowing::{Borrowed, Errand, LoanRole};
use engine::order::core::Core;
use runtime::clock::Instant;
use runtime::event_loop::CoreId;
use runtime::lending::{Lent, Peers, Taking};
use runtime::net::NetOps;
use std::time::Duration;

/// Time after which a tick takes no further commands. Its replies and its lenders wait meanwhile.
const INTAKE: Duration = Duration::from_micros(500);
/// Time after which it resumes no script either.
const LONGEST: Duration = Duration::from_millis(1);

/// The cores that one core has borrowed.
struct Loans<'p> {
    peers: &'p Peers<Driver>,
    /// By the number of the core. Empty while none is borrowed.
    lenders: Vec<Option<Lender<'p>>>,
    /// True if the borrower and all lenders have taken the same time.
    has_time: bool,
    /// Number of deliveries for transactions.
    hops: usize,
    first_resumed: Option<Instant>,
}

struct Lender<'p> {
    driver: Lent<'p, Driver>,
    /// True once it has a part in the loan. From then on it has to end that part.
    has_begun: bool,
}

/// Delivers the requests of this tick, and those that follow from their answers, as far as their receivers can be borrowed.
#[inline]
pub(super) fn deliver(driver: &mut Driver, ops: &mut NetOps, peers: &Peers<Driver>) {
    if let Some(errand) = borrowing::errand(&driver.core.context)
        && borrowing::is_possible(&driver.core.context)
        && !is_better_in_turn(driver, errand)
    {
        let mut loans = Loans {
            peers,
            lenders: Vec::new(),
            has_time: false,
            hops: 0,
            first_resumed: None,
        };
        loans.deliver(driver, ops, errand);
        driver.recent_hops = loans.hops;
        loans.give_back(driver);
        borrowing::end(&mut driver.core);
    }
}

/// True if the receivers are left to [`reach_receivers`]. Under load, cores that each hold many lenders at once would keep each
/// other from borrowing.
fn is_better_in_turn(driver: &Driver, errand: Errand) -> bool {
    errand == Errand::Commands
        && driver.core.balance.meter.pressure() != Pressure::Light
        && driver.core.context.engine.receivers().count() > 1
}

/// On core 0: lets sleeping cores report their log positions without waking them.
#[inline]
pub(super) fn ask_for_log(driver: &mut Driver, peers: &Peers<Driver>) {
    let mut report = |lender: &mut Driver| {
        if !lender.may_lend() {
            return None;
        }
        // The end of a loan may evict keys, of which subscribers hear. A lender that has mail reports after its own next tick.
        lender.core.pubsub.progress.begin_work(&lender.core.context);
        let visible = lender.port.collect();
        (!lender.port.has_mail()).then(|| {
            lender.take_blocks(visible);
            lender.core.log.request_shipment();
            lender.end_loan(&mut driver.port)
        })
    };
    borrowing::answer_log_questions(&mut driver.core.context, |core| {
        peers
            .borrow(CoreId(core.0), Taking::Asleep)
            .is_some_and(|mut lent| {
                lent.with(&mut report)
                    .map(|has_work| lent.give_back(has_work))
                    .is_some()
            })
    });
}

/// After a flush: runs brief commands in the place of receivers that sleep, one receiver at a time, and wakes the others.
#[inline]
pub(super) fn reach_receivers(driver: &mut Driver, peers: &Peers<Driver>) {
    let placement = driver.core.context.engine.placement();
    for receiver in driver.port.take_unwoken().iter() {
        if !placement.is_holder(receiver) || !run_in_place(receiver, &mut driver.port, peers) {
            driver.port.wake(receiver);
        }
    }
    driver.port.wake_receivers();
}

/// Runs the mail of a sleeping core. Returns false if that core can't be borrowed.
fn run_in_place(core: ShardId, borrower: &mut ServerPort, peers: &Peers<Driver>) -> bool {
    let Some(mut lent) = peers.borrow(CoreId(core.0), Taking::Asleep) else {
        return false;
    };
    let has_work = lent.with(|lender| {
        if !lender.may_lend() {
            return true;
        }
        // A lender whose mail is left reports after its own next tick.
        lender.core.pubsub.progress.begin_work(&lender.core.context);
        let visible = lender.port.collect();
        if lender.port.replies().next().is_some() {
            return true;
        }
        super::prefetch::prefetch_mail(&lender.port, &mut lender.core.context.engine);
        let engine = &lender.core.context.engine;
        let is_brief =
            |request: &Request| matches!(request, Request::Block(block) if engine.is_brief(block));
        if !lender.port.messages().all(is_brief) {
            return true;
        }
        lender.take_blocks(visible);
        lender.end_loan(borrower)
    });
    lent.give_back(has_work);
    true
}

impl Loans<'_> {
    fn deliver(&mut self, driver: &mut Driver, ops: &mut NetOps, mut errand: Errand) {
        while self.take_receivers(driver, errand) {
            if !self.has_time {
                if !self.take_time(driver, ops) {
                    return;
                }
            } else if !borrowing::deliver(&mut driver.core, errand, self) {
                return;
            } else {
                driver.has_delivered = true;
                self.hops += usize::from(errand == Errand::Locks);
                self.resume(driver);
            }
            match borrowing::errand(&driver.core.context) {
                Some(next) => errand = next,
                None => return,
            }
        }
    }

    fn resume(&mut self, driver: &mut Driver) {
        if driver.core.has_work() {
            let now = Instant::now();
            let lasted = now - *self.first_resumed.get_or_insert(now);
            if lasted < LONGEST {
                let context = &mut driver.core.context;
                // All commands of a loan have its time, which a slow first delivery has made old.
                let takes_commands = lasted < INTAKE
                    && !context.clock.is_heavy
                    && !context.engine.shard().is_late(context.now);
                borrowing::resume(&mut driver.core, self, takes_commands);
            }
        }
    }

    /// Returns true if all receivers of the collected requests are borrowed.
    fn take_receivers(&mut self, driver: &Driver, errand: Errand) -> bool {
        let (core, mut taking) = (&driver.core, None);
        for shard in core.context.engine.receivers() {
            if self.has(shard) {
                continue;
            }
            let taking = *taking.get_or_insert_with(|| match errand {
                Errand::Locks if borrowing::is_urgent(core, driver.recent_hops) => Taking::Any,
                Errand::Locks => Taking::Resting,
                Errand::Commands | Errand::Held => Taking::Asleep,
            });
            let Some(mut lent) = self.peers.borrow(CoreId(shard.0), taking) else {
                return false;
            };
            if !lent.with(Driver::may_lend) {
                return false;
            }
            self.lenders
                .resize_with(self.lenders.len().max(shard.index() + 1), || None);
            self.lenders[shard.index()] = Some(Lender {
                driver: lent,
                has_begun: false,
            });
            self.has_time = false;
        }
        true
    }

    fn has(&self, shard: ShardId) -> bool {
        matches!(self.lenders.get(shard.index()), Some(Some(_)))
    }

    /// Brings the borrower and all lenders to a new logical time. Returns false, and changes no time, if a lender has messages
    /// for its own thread.
    fn take_time(&mut self, driver: &mut Driver, ops: &mut NetOps) -> bool {
        // A transaction that a core delivers only to itself can outlast the tick, too, so it has to hold the horizon.
        let role = match self.lenders.is_empty() {
            true => LoanRole::None,
            false => LoanRole::Borrower,
        };
        borrowing::begin(&mut driver.core, role);
        for lender in self.lenders.iter_mut().flatten() {
            if !std::mem::replace(&mut lender.has_begun, true) {
                let begin =
                    |lender: &mut Driver| borrowing::begin(&mut lender.core, LoanRole::Lender);
                lender.driver.with(begin);
            }
        }
        let visible = driver.port.collect();
        let collect = |lender: &mut Driver| lender.port.collect_at(visible, borrowing::may_run);
        let mut lenders = self.lenders.iter_mut().flatten();
        if !driver.port.is_new(visible) || !lenders.all(|lender| lender.driver.with(collect)) {
            return false;
        }
        for lender in self.lenders.iter_mut().flatten() {
            lender.driver.with(|lender| lender.take_blocks(visible));
        }
        driver.read_times(visible);
        let me = driver.core.context.me();
        driver.take_mail(ops, visible, |sender| sender == me || self.has(sender));
        self.has_time = true;
        true
    }

    /// Deliveries are no letters, so the horizons that these cores need have to pass among them here.
    fn give_back(mut self, borrower: &mut Driver) {
        let needed_by = |driver: &Driver| driver.core.log.journaling.needed();
        let lenders = self.lenders.iter_mut().flatten();
        let mut needed = lenders
            .map(|lender| needed_by(lender.driver.task()))
            .fold(needed_by(borrower), Ord::max);
        for mut lender in self.lenders.into_iter().flatten() {
            let end = |lender: &mut Driver| {
                lender.port.raise_watermark(needed);
                let has_work = lender.end_loan(&mut borrower.port);
                needed = needed.max(needed_by(lender));
                has_work
            };
            let has_work = lender.has_begun && lender.driver.with(end);
            if lender.driver.task().core.context.engine.awaits_loan() {
                lender.driver.yield_next_turn();
            }
            lender.driver.give_back(has_work);
        }
        let core = &mut borrower.core;
        core.log.journaling.learn(needed, &core.context);
    }
}

impl Borrowed for Loans<'_> {
    fn with(&mut self, shard: ShardId, work: &mut dyn FnMut(&mut Core)) -> bool {
        let Some(Some(lender)) = self.lenders.get_mut(shard.index()) else {
            return false;
        };
        lender.driver.with(|lender| {
            work(&mut lender.core.context.engine);
        });
        true
    }
}

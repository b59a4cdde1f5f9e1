//! A core's port to the mesh: it sends, receives, and keeps the core's logical time.

use std::fmt;

use engine::order::{CoreSet, Inbox, LogicalTime, ShardId, Stamp, Tag};

use super::atomics::{Arc, Ordering, Timeout, fence};
use super::clock::Clock;
use super::flags::Flags;
use super::outbox::{Block, Outbox};
use super::ring::{Receiver, Sender};
#[cfg(not(loom))]
use crate::thread::{Point, may_interrupt};

/// A delivered message or reply.
#[derive(Debug, PartialEq, Eq)]
pub enum Mail<T, R> {
    /// A message, in the order shared by all cores.
    Message(Tag, T),
    /// A reply, as soon as it is visible. Replies of one sender arrive in the order in which they were sent.
    Reply(ShardId, R),
}

/// A reading of the clock, below which all messages for a core are visible to it.
#[derive(Clone, Copy, Debug)]
pub struct Visible(Stamp);

/// This core's ends of the rings, ordered by the core at the other end.
pub(super) struct Ends<T, R> {
    pub(super) outgoing: Vec<Sender<Block<T, R>>>,
    pub(super) incoming: Vec<Receiver<Block<T, R>>>,
}

/// A core's port. One thread at a time uses it.
///
/// Invariants:
/// - Once [`Port::receive`] has taken a logical time L, no message stamped below L becomes visible to this core later.
/// - No wake-up is lost. A sender publishes, executes a full barrier, then checks (in `wake`) whether the receiver is asleep. A
///   receiver marks itself as asleep, executes a full barrier, then checks the rings ([`Port::has_mail`]). So the sender sees
///   the mark, or the receiver sees the message, or both.
pub struct Port<T, R, C, W> {
    me: ShardId,
    ends: Ends<T, R>,
    outbox: Outbox<T, R>,
    /// Cores that were sent something and have not been woken since.
    unwoken: CoreSet,
    /// Visible messages with stamps not below the logical time, grouped by flush.
    inbox: Inbox<Vec<(u32, T)>>,
    /// Visible replies that are not delivered yet, grouped by flush.
    replies: Vec<(ShardId, Vec<R>)>,
    time: LogicalTime,
    flags: Arc<Flags>,
    clock: C,
    wake: W,
}

impl<T: Send, R: Send, C: Clock, W: Fn(ShardId)> Port<T, R, C, W> {
    pub(super) fn new(me: ShardId, ends: Ends<T, R>, flags: Arc<Flags>, clock: C, wake: W) -> Self {
        let cores = ends.outgoing.len();
        Self {
            me,
            ends,
            outbox: Outbox::new(cores),
            unwoken: CoreSet::default(),
            inbox: Inbox::default(),
            replies: Vec::new(),
            time: LogicalTime::default(),
            flags,
            clock,
            wake,
        }
    }

    /// The core that owns this port.
    pub fn id(&self) -> ShardId {
        self.me
    }

    /// Logical time of the last [`Port::receive`].
    pub fn logical_time(&self) -> Stamp {
        self.time.now()
    }

    /// As [`Outbox::send`].
    pub fn send(&mut self, to: ShardId, payload: T) {
        self.outbox.send(to, payload);
    }

    /// As [`Outbox::reply`].
    pub fn reply(&mut self, to: ShardId, reply: R) {
        self.outbox.reply(to, reply);
    }

    /// As [`Outbox::has_unsent`].
    pub fn has_unsent(&self) -> bool {
        self.outbox.has_unsent()
    }

    /// Frees the spare vectors that were not needed since the last call, and stops looking at cores
    /// until they send again.
    pub fn release_unused(&mut self) {
        self.outbox.release_unused();
        for sender in self.flags.forget_senders_to(self.me).iter() {
            self.drain_ring(sender);
        }
    }

    /// Publishes everything collected and wakes the receivers: [`Port::publish`] and [`Port::wake_receivers`].
    pub fn flush(&mut self) -> Option<Stamp> {
        let stamp = self.publish();
        self.wake_receivers();
        stamp
    }

    /// Publishes everything collected under one stamp. Returns `None` if nothing was published, because there was nothing or
    /// because a ring is full. In the second case [`Port::has_unsent`] stays true: try again in the next tick, after
    /// [`Port::receive`]. Receivers free slots whenever they receive.
    ///
    /// Receivers that are awake see the messages. For the others [`Port::wake_receivers`] must follow before this core sleeps
    /// or starts a long operation.
    pub fn publish(&mut self) -> Option<Stamp> {
        if !self.find_room() {
            return None;
        }
        let receivers = std::mem::take(&mut self.outbox.receivers);
        #[cfg(not(loom))]
        may_interrupt(Point::BeforeFlush);
        self.flags.raise(self.me, &receivers);
        let stamp = self.time.stamp(self.clock.now());
        for receiver in receivers.iter() {
            if receiver != self.me {
                self.unwoken.insert(receiver);
            }
            #[cfg(not(loom))]
            may_interrupt(Point::WithinFlush);
            let block = self.outbox.take(receiver, stamp);
            let refused = self.ends.outgoing[receiver.index()].push(block);
            debug_assert!(
                refused.is_ok(),
                "a ring is full that had room before: only its receiver changes the room, and never reduces it"
            );
        }
        self.flags.lower(self.me);
        self.outbox.taken();
        Some(stamp)
    }

    /// True if there is something to send and all rings it needs have a free slot.
    fn find_room(&mut self) -> bool {
        let mut receivers = self.outbox.receivers.iter();
        self.outbox.has_unsent()
            && receivers.all(|receiver| self.ends.outgoing[receiver.index()].has_room())
    }

    /// True if cores were sent something and have not been woken since.
    pub fn has_unwoken(&self) -> bool {
        !self.unwoken.is_empty()
    }

    /// Leaves the wake-ups for this core's last flushes to `other`, which has to call [`Port::wake_receivers`] in its place.
    pub fn leave_wake_ups_to(&mut self, other: &mut Self) {
        for receiver in std::mem::take(&mut self.unwoken).iter() {
            if receiver != other.me {
                other.unwoken.insert(receiver);
            }
        }
    }

    /// Wakes all cores that were sent something since the last call.
    pub fn wake_receivers(&mut self) {
        if self.unwoken.is_empty() {
            return;
        }
        // Pairs with the barrier in `has_mail`.
        fence(Ordering::SeqCst);
        for receiver in std::mem::take(&mut self.unwoken).iter() {
            (self.wake)(receiver);
        }
    }

    /// Takes the next logical time and delivers visible replies, then the messages stamped below that time in the order of
    /// their tags. Returns the logical time, at which the core runs its own clients' commands from now on.
    ///
    /// `deliver` may add to the next flush. It must not wait for another core, as that may be waiting for this one.
    pub fn receive(&mut self, deliver: &mut impl FnMut(&mut Outbox<T, R>, Mail<T, R>)) -> Stamp {
        let visible = self.collect();
        self.deliver(visible, deliver)
    }

    /// The first half of [`Port::receive`]: reads the clock, and takes visible mail out of the rings.
    #[inline]
    pub fn collect(&mut self) -> Visible {
        #[cfg(not(loom))]
        may_interrupt(Point::BeforeTime);
        let visible = self.read_clock();
        #[cfg(not(loom))]
        may_interrupt(Point::AfterTime);
        self.drain_rings();
        visible
    }

    /// As [`Port::collect`], with the reading of another core, which has published nothing since. Returns false if `accepts`
    /// is false for a message, or if this core has had that time already. The mail is then kept for the next call.
    pub fn collect_at(&mut self, visible: Visible, accepts: impl FnMut(&T) -> bool) -> bool {
        self.drain_rings();
        let messages = self.inbox.iter().flatten().map(|(_, message)| message);
        self.is_new(visible) && { messages }.all(accepts)
    }

    /// True if a reading is later than every time that this core has used, including the one after its logical time.
    pub fn is_new(&self, visible: Visible) -> bool {
        visible.0 > self.time.now().next() && self.time.may_take(visible.0)
    }

    #[inline]
    fn drain_rings(&mut self) {
        let senders: CoreSet = self.flags.senders_to(self.me).collect();
        senders.iter().for_each(|sender| self.drain_ring(sender));
    }

    /// Waits for a flush that `sender` may be in, and takes its mail out of the ring.
    fn drain_ring(&mut self, sender: ShardId) {
        self.flags.wait_for(sender);
        self.ends.incoming[sender.index()].drain(|block| {
            match block.replies.is_empty() {
                true => self.outbox.keep_replies(block.replies),
                false => self.replies.push((sender, block.replies)),
            }
            let (stamp, place) = (block.stamp, 0);
            let tag = Tag {
                stamp,
                sender,
                place,
            };
            match block.messages.is_empty() {
                true => self.outbox.keep_messages(block.messages),
                false => self.inbox.push(tag, block.messages),
            }
        });
    }

    /// The second half of [`Port::receive`]. Invariant: nothing was published since `visible` was obtained.
    #[inline]
    pub fn deliver(
        &mut self,
        visible: Visible,
        deliver: &mut impl FnMut(&mut Outbox<T, R>, Mail<T, R>),
    ) -> Stamp {
        self.deliver_from(visible, |_| true, deliver)
    }

    /// As [`Port::deliver`], but replies stay for a later call unless `is_wanted` is true for their sender.
    #[inline]
    pub fn deliver_from(
        &mut self,
        visible: Visible,
        is_wanted: impl Fn(ShardId) -> bool,
        deliver: &mut impl FnMut(&mut Outbox<T, R>, Mail<T, R>),
    ) -> Stamp {
        let (time, outbox) = (self.time.take(visible.0), &mut self.outbox);
        for (sender, mut replies) in self.replies.extract_if(.., |(from, _)| is_wanted(*from)) {
            for reply in replies.drain(..) {
                deliver(outbox, Mail::Reply(sender, reply));
            }
            outbox.keep_replies(replies);
        }
        self.inbox.take_below(time, &mut |tag, mut messages| {
            for (place, payload) in messages.drain(..) {
                deliver(outbox, Mail::Message(Tag { place, ..tag }, payload));
            }
            outbox.keep_messages(messages);
        });
        time
    }

    /// Reads the clock, once it has passed this core's last stamp and its logical time. A tick begins just after the former logical
    /// time. If it then fell back to that time, all its commands would get the same position.
    fn read_clock(&mut self) -> Visible {
        let mut timeout = Timeout::default();
        let reading = loop {
            let reading = self.clock.now();
            if reading > self.time.now() && self.time.may_take(reading) {
                break reading;
            }
            timeout.wait();
        };

        Visible(reading)
    }

    /// True if [`Port::receive`] has something to deliver, now or soon. A core may sleep if it has marked itself as asleep (by
    /// storing to an atomic that `wake` loads) and then found no mail.
    pub fn has_mail(&self) -> bool {
        // Its barrier pairs with that in `wake_receivers`, and comes after the caller has marked itself as asleep.
        let mut senders = self.flags.senders_to(self.me);
        let is_collected = !self.inbox.is_empty() || !self.replies.is_empty();
        is_collected || senders.any(|sender| !self.ends.incoming[sender.index()].is_empty())
    }
}

impl<T, R, C, W> fmt::Debug for Port<T, R, C, W> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Port")
            .field("me", &self.me)
            .field("time", &self.time)
            .finish_non_exhaustive()
    }
}

#[cfg(all(test, not(loom)))]
mod tests {
    use super::super::{MonotonicClock, mesh};
    use super::*;
    use crate::clock::Instant;
    use std::sync::Mutex;
    use std::sync::atomic::{AtomicBool, AtomicUsize};
    use std::time::Duration;

    type Ports<T> = Vec<Port<T, T, MonotonicClock, fn(ShardId)>>;

    fn ports<T: Send>(cores: u16, capacity: usize) -> Ports<T> {
        mesh(cores, capacity, MonotonicClock, (|_| {}) as fn(ShardId))
    }

    fn received<T: Send>(port: &mut Port<T, T, MonotonicClock, fn(ShardId)>) -> Vec<Mail<T, T>> {
        let mut mail = Vec::new();
        port.receive(&mut |_, item| mail.push(item));
        mail
    }

    #[test]
    fn each_tick_has_a_later_time_although_the_clock_is_coarse() {
        #[derive(Clone, Default)]
        struct CoarseClock {
            readings: std::cell::Cell<u64>,
        }
        impl Clock for CoarseClock {
            fn now(&self) -> Stamp {
                self.readings.update(|readings| readings + 1);
                Stamp(self.readings.get() / 5)
            }
        }
        let mut ports = mesh::<(), (), _, _>(1, 1, CoarseClock::default(), |_| {});
        let times = [(); 3].map(|()| ports[0].receive(&mut |_, _| {}));
        assert_eq!(times, [1, 2, 3].map(Stamp));
    }

    #[test]
    fn one_flush_carries_one_stamp_and_numbers_its_messages() {
        let mut ports = ports(2, 4);
        let (first, second) = (ShardId(0), ShardId(1));
        for (to, payload) in [(second, 'a'), (first, 'b'), (second, 'c')] {
            ports[0].send(to, payload);
        }
        ports[0].reply(second, 'r');
        assert!(ports[0].has_unsent() && !ports[1].has_mail());
        let stamp = ports[0].flush().unwrap();
        assert!(!ports[0].has_unsent() && ports[1].has_mail() && ports[0].has_mail());
        let message = |place, payload| {
            Mail::Message(
                Tag {
                    stamp,
                    sender: first,
                    place,
                },
                payload,
            )
        };
        assert_eq!(
            received(&mut ports[1]),
            [Mail::Reply(first, 'r'), message(0, 'a'), message(2, 'c')]
        );
        assert_eq!(received(&mut ports[0]), [message(1, 'b')]);
        assert_eq!(ports[0].flush(), None);
        assert!(!ports[1].has_mail() && !ports[0].has_mail());
        assert!(ports[0].logical_time() > stamp);
    }

    #[test]
    fn a_flush_without_room_sends_nothing_at_all() {
        let mut ports = ports(3, 1);
        let everybody = [ShardId(1), ShardId(2)];
        ports[0].send(ShardId(1), 0);
        ports[0].flush().unwrap();
        everybody.iter().for_each(|to| ports[0].send(*to, 1));
        ports[0].reply(ShardId(2), 2);
        assert_eq!(ports[0].flush(), None);
        assert!(ports[0].has_unsent() && !ports[2].has_mail());
        assert_eq!(received(&mut ports[1]).len(), 1);
        assert!(ports[0].flush().is_some());
        assert_eq!(
            (received(&mut ports[1]).len(), received(&mut ports[2]).len()),
            (1, 2)
        );
    }

    #[test]
    fn a_delivery_may_add_to_the_next_flush() {
        let mut ports = ports(2, 4);
        ports[0].send(ShardId(1), 20);
        ports[0].flush().unwrap();
        ports[1].receive(&mut |outbox, mail| {
            let Mail::Message(tag, payload) = mail else {
                panic!("no reply was sent")
            };
            outbox.reply(tag.sender, payload + 1);
        });
        ports[1].flush().unwrap();
        assert_eq!(received(&mut ports[0]), [Mail::Reply(ShardId(1), 21)]);
    }

    #[test]
    fn a_core_takes_the_time_of_another_once_and_keeps_its_replies() {
        let mut ports = ports(3, 4);
        ports[2].send(ShardId(1), 'a');
        ports[2].reply(ShardId(1), 'r');
        ports[2].flush().unwrap();
        let visible = ports[0].collect();
        ports[2].send(ShardId(1), 'b');
        ports[2].flush().unwrap();
        assert!(!ports[1].collect_at(visible, |message| *message == 'a'));
        assert!(ports[1].collect_at(visible, |_| true));
        let mut mail = Vec::new();
        ports[1].deliver_from(visible, |_| false, &mut |_, item| mail.push(item));
        assert!(matches!(mail[..], [Mail::Message(_, 'a')]));
        assert!(!ports[1].collect_at(visible, |_| true));
        let rest = received(&mut ports[1]);
        assert!(matches!(
            rest[..],
            [Mail::Reply(_, 'r'), Mail::Message(_, 'b')]
        ));
    }

    /// Runs one core until all cores have all replies, and returns the tags of the messages it ran.
    fn run_core(
        mut port: Port<(u16, u64), u64, MonotonicClock, impl Fn(ShardId)>,
        quiet: &AtomicUsize,
    ) -> Vec<Tag> {
        const FLUSHES: u64 = 1_500;
        let cores = quiet_target(&port);
        let (mut tags, mut replies, mut sent) = (Vec::new(), vec![0u64; cores], 0);
        let (mut flushes, mut reported) = (0, false);
        loop {
            let before = port.logical_time();
            let time = port.receive(&mut |outbox, mail| match mail {
                Mail::Message(tag, (sender, _)) => {
                    assert_eq!(tag.sender, ShardId(sender));
                    assert!(
                        tag.stamp >= before,
                        "{tag:?} arrived after {before:?} was taken"
                    );
                    tags.push(tag);
                    outbox.reply(tag.sender, 1);
                }
                Mail::Reply(sender, count) => replies[sender.index()] += count,
            });
            assert!(time >= before && tags.last().is_none_or(|tag| tag.stamp < time));
            if flushes < FLUSHES && !port.has_unsent() {
                for to in
                    ShardId::first(cores as u16).filter(|to| (flushes + u64::from(to.0)) % 3 != 0)
                {
                    port.send(to, (port.id().0, flushes));
                    sent += 1;
                }
                flushes += 1;
            }
            port.flush();
            let done =
                flushes == FLUSHES && !port.has_unsent() && replies.iter().sum::<u64>() == sent;
            if done && !reported {
                reported = true;
                quiet.fetch_add(1, Ordering::SeqCst);
            }
            if quiet.load(Ordering::SeqCst) == cores && !port.has_mail() {
                return tags;
            }
            if flushes % 16 == 0 {
                std::thread::yield_now();
            }
        }
    }

    fn quiet_target<T, R, C, W>(port: &Port<T, R, C, W>) -> usize {
        port.ends.outgoing.len()
    }

    /// Uses more threads than this machine has processors, so that flushes are interrupted.
    #[test]
    fn all_cores_deliver_in_one_order() {
        let quiet = AtomicUsize::new(0);
        let ports = mesh(4, 2, MonotonicClock, |_| {});
        let (seen, quiet) = (Mutex::new(Vec::new()), &quiet);
        std::thread::scope(|scope| {
            for port in ports {
                let seen = &seen;
                scope.spawn(move || {
                    let tags = run_core(port, quiet);
                    seen.lock().unwrap().push(tags);
                });
            }
        });
        let mut all = Vec::new();
        for tags in seen.into_inner().unwrap() {
            assert!(
                tags.is_sorted_by(|left, right| left < right),
                "a core handled messages out of order"
            );
            all.extend(tags);
        }
        assert_eq!(all.len(), 4 * 1_500 * 8 / 3);
        all.sort_unstable();
        assert!(
            all.is_sorted_by(|left, right| left < right),
            "two messages share a tag"
        );
    }

    /// Two cores exchange messages and sleep whenever they have nothing to do. A lost wake-up would leave both asleep.
    #[test]
    fn sleeping_cores_are_woken() {
        const ROUNDS: u32 = 20_000;
        let asleep = [AtomicBool::new(false), AtomicBool::new(false)];
        let threads: Mutex<Vec<(ShardId, std::thread::Thread)>> = Mutex::new(Vec::new());
        let wake = |to: ShardId| {
            if asleep[to.index()].swap(false, Ordering::SeqCst) {
                let threads = threads.lock().unwrap();
                threads
                    .iter()
                    .filter(|(id, _)| *id == to)
                    .for_each(|(_, thread)| thread.unpark());
            }
        };
        let mut ports = mesh(2, 2, MonotonicClock, wake);
        ports[0].send(ShardId(1), 0u32);
        ports[0].flush();
        std::thread::scope(|scope| {
            for mut port in ports {
                let (asleep, threads) = (&asleep, &threads);
                scope.spawn(move || {
                    let me = port.id();
                    threads.lock().unwrap().push((me, std::thread::current()));
                    let (start, mut last) = (Instant::now(), 0);
                    while last < ROUNDS - 1 {
                        assert!(
                            start.elapsed() < Duration::from_secs(60),
                            "{me:?} was not woken"
                        );
                        port.receive(&mut |outbox, mail: Mail<u32, ()>| {
                            let Mail::Message(_, round) = mail else {
                                return;
                            };
                            last = round;
                            if round < ROUNDS {
                                outbox.send(ShardId(1 - me.0), round + 1);
                            }
                        });
                        port.flush();
                        asleep[me.index()].store(true, Ordering::Relaxed);
                        while asleep[me.index()].load(Ordering::Relaxed)
                            && !port.has_mail()
                            && last < ROUNDS - 1
                        {
                            std::thread::park_timeout(Duration::from_secs(30));
                        }
                        asleep[me.index()].store(false, Ordering::Relaxed);
                    }
                });
            }
        });
    }
}

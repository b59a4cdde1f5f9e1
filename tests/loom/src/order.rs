//! Checks the order of messages: once a core has taken a logical time L, no message stamped below L becomes visible to it
//! later.
//!
//! Tries all interleavings of a few ticks of two and three cores. Further tests break a rule and must fail, which shows that
//! the check is effective.

use std::sync::Mutex;

use engine::order::{ShardId, Stamp, Tag};
use loom::sync::Arc;
use loom::sync::atomic::{AtomicU64, Ordering};
use loom::thread;

use crate::mesh::{Clock, Mail, Port, assemble};

/// Rule that is broken.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Broken {
    Nothing,
    /// The stamp is read before the letters are in their mailboxes.
    LettersAfterStamp,
}

/// A core's access to the common clock, which advances by a nanosecond every `readings` readings. Readings are relaxed
/// operations of loom: it must consider their order, and they must not synchronize memory between cores.
#[derive(Clone)]
struct View {
    read: Arc<AtomicU64>,
    readings: u64,
    /// A reading that was moved to an earlier point of the program, and is returned where it should have been made.
    early: std::sync::Arc<Mutex<Option<Stamp>>>,
}

impl View {
    fn of(read: &Arc<AtomicU64>, readings: u64) -> Self {
        Self {
            read: read.clone(),
            readings,
            early: Default::default(),
        }
    }

    fn read_early(&self) {
        let reading = self.now();
        *self.early.lock().unwrap() = Some(reading);
    }
}

impl Clock for View {
    fn now(&self) -> Stamp {
        let early = self.early.lock().unwrap().take();
        early.unwrap_or_else(|| Stamp(self.read.fetch_add(1, Ordering::Relaxed) / self.readings))
    }
}

/// A step of a core.
#[derive(Clone, Copy)]
enum Step {
    Receive,
    /// Collects the mail without delivering it, as a refused loan does.
    Refuse,
    /// Frees unused memory, for which it empties the mailbox.
    Release,
    /// Flushes a message to each of these cores.
    Flush(&'static [u16]),
}

use Step::{Flush, Receive, Refuse, Release};

type Wake = fn(ShardId);

/// A core, and the tags of the messages that it ran.
struct Core {
    port: Port<(), (), View, Wake>,
    view: View,
    broken: Broken,
    ran: Vec<Tag>,
}

impl Core {
    fn run(mut self, steps: &[Step]) -> Self {
        for step in steps {
            match step {
                Receive => self.receive(),
                Refuse => _ = self.port.collect(),
                Release => self.port.release_unused(),
                Flush(receivers) => self.flush(receivers),
            }
        }
        self
    }

    fn receive(&mut self) {
        let (before, ran) = (self.port.logical_time(), &mut self.ran);
        let time = self.port.receive(&mut |_, mail| {
            let Mail::Message(tag, ()) = mail else {
                panic!("no reply was sent")
            };
            assert!(
                tag.stamp >= before,
                "{tag:?} became visible after {before:?} was taken"
            );
            ran.push(tag);
        });
        assert!(ran.last().is_none_or(|tag| tag.stamp < time));
        assert!(ran.is_sorted_by(|left, right| left < right));
        let watermark = self.port.watermark();
        assert!(ran.iter().all(|tag| watermark_of(tag.sender) <= watermark));
    }

    fn flush(&mut self, receivers: &[u16]) {
        receivers
            .iter()
            .for_each(|to| self.port.send(ShardId(*to), ()));
        if self.broken == Broken::LettersAfterStamp {
            self.view.read_early();
        }
        self.port.raise_watermark(watermark_of(self.port.id()));
        assert!(self.port.flush().is_some());
    }
}

/// The watermark that has to arrive with each message of `sender`.
fn watermark_of(sender: ShardId) -> Stamp {
    Stamp(1 + u64::from(sender.0))
}

/// Creates the cores.
fn cores(count: usize, readings: u64, broken: Broken) -> Vec<Core> {
    let read = Arc::new(AtomicU64::new(1));
    let views: Vec<View> = (0..count).map(|_| View::of(&read, readings)).collect();
    let ports = assemble(2, views.clone(), (|_| {}) as Wake);
    ports
        .into_iter()
        .zip(views)
        .map(|(port, view)| Core {
            port,
            view,
            broken,
            ran: Vec::new(),
        })
        .collect()
}

/// Tries every order in which the cores can run their steps. `preemptions` limits the number of involuntary switches between
/// cores.
fn check_interleavings(
    scripts: &'static [&'static [Step]],
    readings: u64,
    preemptions: Option<usize>,
    broken: Broken,
) {
    let mut model = loom::model::Builder::new();
    model.preemption_bound = preemptions;
    model.max_branches = 20_000;
    model.check(move || {
        let mut cores = cores(scripts.len(), readings, broken)
            .into_iter()
            .zip(scripts);
        let (first, script) = cores.next().unwrap();
        let others: Vec<_> = cores
            .map(|(core, script)| thread::spawn(move || core.run(script)))
            .collect();
        let mut done = vec![first.run(script)];
        done.extend(others.into_iter().map(|core| core.join().unwrap()));
        for core in &mut done {
            while core.port.has_mail() {
                core.receive();
            }
        }
        let sent = scripts.iter().copied().flatten().map(|step| match step {
            Flush(receivers) => receivers.len(),
            Receive | Refuse | Release => 0,
        });
        assert_eq!(
            done.iter().map(|core| core.ran.len()).sum::<usize>(),
            sent.sum::<usize>(),
            "messages are lost"
        );
    });
}

/// The smallest case: one core sends while the other takes its logical time.
const ONE_WAY: &[&[Step]] = &[&[Receive, Receive], &[Flush(&[0])]];

/// Both cores send to each other between two receptions, and one also to itself.
const BOTH_WAYS: &[&[Step]] = &[&[Receive, Flush(&[0, 1]), Receive], &[Flush(&[0]), Receive]];

/// A core flushes twice while the receiver waits for the first flush.
const TWICE: &[&[Step]] = &[&[Receive, Receive], &[Flush(&[0]), Flush(&[0])]];

/// Two cores send to a third, and one of them also to the other. There are too many orders to try all.
const THREE: &[&[Step]] = &[&[Receive, Receive], &[Flush(&[0, 2])], &[Flush(&[0])]];

#[test]
fn no_message_is_late_one_way() {
    check_interleavings(ONE_WAY, 1, None, Broken::Nothing);
    check_interleavings(ONE_WAY, 3, None, Broken::Nothing);
}

#[test]
fn no_message_is_late_both_ways() {
    check_interleavings(BOTH_WAYS, 1, None, Broken::Nothing);
    check_interleavings(BOTH_WAYS, 2, None, Broken::Nothing);
}

#[test]
fn no_message_is_late_after_two_flushes() {
    check_interleavings(TWICE, 1, None, Broken::Nothing);
}

#[test]
fn no_message_is_late_or_lost_after_a_release_of_memory() {
    check_interleavings(
        &[&[Release, Receive, Receive], &[Flush(&[0]), Flush(&[0])]],
        1,
        None,
        Broken::Nothing,
    );
}

#[test]
fn no_message_is_late_or_lost_after_a_refused_loan() {
    check_interleavings(
        &[&[Refuse, Receive], &[Flush(&[0]), Flush(&[0])]],
        1,
        None,
        Broken::Nothing,
    );
}

#[test]
fn no_message_is_late_among_three_cores() {
    check_interleavings(THREE, 1, Some(4), Broken::Nothing);
}

#[test]
#[should_panic(expected = "became visible after")]
fn two_with_the_letters_after_the_stamp_break_the_order() {
    check_interleavings(ONE_WAY, 1, None, Broken::LettersAfterStamp);
}

#[test]
#[should_panic(expected = "became visible after")]
fn three_with_the_letters_after_the_stamp_break_the_order() {
    check_interleavings(THREE, 1, Some(4), Broken::LettersAfterStamp);
}

//! The unanswered commands of one connection, and their replies in the order of the commands.
//!
//! Invariants:
//! - Replies are sent in the order in which pipeline places were assigned.
//! - After a command was sent through the mesh, the later commands of the same tick go there, too, even to the own
//!   core: see [`Pipeline::must_travel`]. Otherwise a later command could take effect before an earlier one. The same
//!   holds after a blocked command was served.

use std::borrow::Cow;
use std::cell::Cell;
use std::collections::VecDeque;

use super::runs::RunReplies;
use super::stamp::Stamp;
use crate::command::id::Known;
use crate::command::spec::Run;
use crate::command::table::{CommandId, table};
use crate::resp::outgoing::{LARGE, Outgoing};
use crate::resp::spliced::{Spliced, bulk_len};
use crate::value::string::shared::SharedBytes;
use data::appender::append_range;

/// Number of sent replies from which their places are dropped, although later commands are unanswered.
const MOST_SENT: u32 = 1024;

/// Queue that puts a connection's replies into the order of its commands.
#[derive(Debug, Default)]
pub struct Pipeline {
    /// The number of the first place in `places`.
    first: u32,
    /// Number of places at the start of `places` whose replies have left.
    sent: u32,
    places: Vec<ReplyPlace>,
    /// Number of places at the start of `places` that [`Pipeline::awaits_shards`] has passed. Without this number a pipeline of
    /// subscriptions, each of which leaves a place, would take quadratic time.
    searched: Cell<u32>,
    /// Small replies that wait for earlier ones. Some of the bytes may be sent already.
    early: Vec<u8>,
    /// Push messages and large replies in order, each with the number of the place before which it is sent.
    asides: VecDeque<(u32, Aside)>,
    /// Number of bytes in all replies and push messages that wait.
    held: usize,
    /// Logical time of the tick in which a command last went through the mesh.
    travelled_at: Option<Stamp>,
    /// True if a blocked command was served since the last command was read.
    is_served: bool,
}

const _: () = assert!(size_of::<ReplyPlace>() == 8 && LARGE <= 1 << u16::BITS);

#[derive(Clone, Copy, Debug)]
enum ReplyPlace {
    Waiting {
        command: CommandId,
        /// True if the client has turned replies off (CLIENT REPLY OFF).
        muted: bool,
    },
    /// As `Waiting`, but the reply will stay here, see [`Pipeline::withhold`].
    Withheld {
        command: CommandId,
        muted: bool,
        cause: CommandId,
    },
    /// A range of `early`. An empty one starts at 0, as it could outlive the bytes before it.
    Here { start: u32, len: u16 },
}

const EMPTY: ReplyPlace = ReplyPlace::Here { start: 0, len: 0 };

#[derive(Debug)]
enum Aside {
    Bytes(Vec<u8>),
    /// A bulk string that is not copied.
    Shared(SharedBytes),
    /// A reply with such strings.
    Spliced(Box<Spliced>),
}

/// False for the commands that a client's core runs itself.
pub fn runs_on_shards(command: CommandId) -> bool {
    command.is(Known::Exec)
        || command.is(Known::Watch)
        || !matches!(table().row(command).run, Run::Session(_))
}

impl Pipeline {
    /// True if no command is unanswered. Then replies need not be stored.
    #[inline]
    pub fn is_idle(&self) -> bool {
        self.places.is_empty()
    }

    /// Number of commands that wait for their own reply or for an earlier one.
    #[inline]
    pub fn depth(&self) -> usize {
        self.places.len() - self.sent as usize
    }

    /// Number of bytes in replies and push messages that are held back.
    #[inline]
    pub fn held(&self) -> usize {
        self.held
    }

    /// Bytes of the buffers while they are empty.
    #[inline]
    pub fn spare_bytes(&self) -> usize {
        if !self.is_idle() {
            return 0;
        }
        self.early.capacity()
            + self.places.capacity() * size_of::<ReplyPlace>()
            + self.asides.capacity() * size_of::<(u32, Aside)>()
    }

    /// Frees these buffers.
    pub fn free_spares(&mut self) {
        if self.is_idle() {
            self.early.shrink_to_fit();
            self.places.shrink_to_fit();
            self.asides.shrink_to_fit();
        }
    }

    /// True if a command read in the tick of logical time `now` must go through the mesh even if its keys are on this
    /// core.
    #[inline]
    pub fn must_travel(&mut self, now: Stamp) -> bool {
        if std::mem::take(&mut self.is_served) {
            self.travelled_at = Some(now);
        }
        self.travelled_at == Some(now)
    }

    /// As [`Pipeline::must_travel`], without changing any state.
    pub fn travels(&self, now: Stamp) -> bool {
        self.is_served || self.has_travelled_at(now)
    }

    /// True if a command went through the mesh in the tick of logical time `now`.
    pub fn has_travelled_at(&self, now: Stamp) -> bool {
        self.travelled_at == Some(now)
    }

    /// Records that a command was served, perhaps at a later time than that of this tick. Later
    /// commands of the tick must go through the mesh; run locally, they would come before a change that their client
    /// already knows.
    pub fn served(&mut self) {
        self.is_served = true;
    }

    /// Assigns a place to a command that goes through the mesh in the tick of logical time `now`.
    #[inline]
    pub fn travel(&mut self, now: Stamp, command: CommandId, muted: bool) -> u32 {
        self.travelled_at = Some(now);
        self.wait(command, muted)
    }

    /// The number of the place that the next command gets.
    #[inline]
    pub fn next_place(&self) -> u32 {
        self.first.wrapping_add(self.places.len() as u32)
    }

    /// Assigns a place to a command that is answered later.
    #[inline]
    pub fn wait(&mut self, command: CommandId, muted: bool) -> u32 {
        let place = self.next_place();
        self.places.push(ReplyPlace::Waiting { command, muted });
        place
    }

    /// As [`Pipeline::wait`], for commands that are not muted.
    #[inline]
    pub fn wait_all(&mut self, commands: impl Iterator<Item = CommandId>) {
        let muted = false;
        self.places
            .extend(commands.map(|command| ReplyPlace::Waiting { command, muted }));
    }

    /// The command in a place, unless it is answered.
    #[inline]
    pub fn command(&self, place: u32) -> Option<CommandId> {
        match self.places.get(place.wrapping_sub(self.first) as usize) {
            Some(ReplyPlace::Waiting { command, .. } | ReplyPlace::Withheld { command, .. }) => {
                Some(*command)
            }
            _ => None,
        }
    }

    /// Keeps the coming reply of `place` until the place is answered a second time. In between it counts as a muted call of `cause`.
    /// Returns false if the place is answered or withheld already.
    ///
    /// Invariant: the reply comes by [`Pipeline::answer`].
    pub fn withhold(&mut self, place: u32, cause: CommandId) -> bool {
        let index = place.wrapping_sub(self.first) as usize;
        let Some(&ReplyPlace::Waiting { command, muted }) = self.places.get(index) else {
            return false;
        };
        self.places[index] = ReplyPlace::Withheld {
            command,
            muted,
            cause,
        };
        true
    }

    /// True from [`Pipeline::withhold`] until the first answer for `place`.
    pub fn awaits_withheld(&self, place: u32) -> bool {
        let index = place.wrapping_sub(self.first) as usize;
        matches!(self.places.get(index), Some(ReplyPlace::Withheld { .. }))
    }

    #[cold]
    fn keep_withheld(&mut self, place: u32, reply: Cow<'_, [u8]>) {
        let index = place.wrapping_sub(self.first) as usize;
        let Some(&ReplyPlace::Withheld { muted, cause, .. }) = self.places.get(index) else {
            debug_assert!(false, "a place is answered once");
            return;
        };
        self.places[index] = ReplyPlace::Waiting {
            command: cause,
            muted: true,
        };
        if !muted {
            self.held += reply.len();
            self.set_aside(
                place,
                place.wrapping_add(1),
                Aside::Bytes(reply.into_owned()),
            );
        }
    }

    /// The commands that are not answered yet.
    pub fn unanswered(&self) -> impl Iterator<Item = CommandId> {
        (self.sent..self.places.len() as u32)
            .filter_map(|index| self.command(self.first.wrapping_add(index)))
    }

    /// True if an unanswered command [runs on shards](runs_on_shards).
    pub fn awaits_shards(&self) -> bool {
        self.search_further(runs_on_shards)
    }

    /// True if an unanswered command `is_wanted`. Invariant: all calls pass the same function.
    fn search_further(&self, is_wanted: impl Fn(CommandId) -> bool) -> bool {
        let end = self.places.len() as u32;
        let found = (self.searched.get().max(self.sent)..end).find(|index| {
            self.command(self.first.wrapping_add(*index))
                .is_some_and(&is_wanted)
        });
        self.searched.set(found.unwrap_or(end));
        found.is_some()
    }

    /// Takes the reply of a command that was answered at once. It is sent after the replies of all earlier commands.
    #[inline(always)]
    pub fn answer_now(&mut self, reply: Cow<'_, [u8]>, out: &mut Outgoing) {
        if self.is_idle() {
            return out.push(reply);
        }
        let here = self.keep(self.next_place(), reply);
        self.places.push(here);
    }

    /// As [`Pipeline::answer_now`], for a bulk string that is not copied.
    pub fn answer_shared_now(&mut self, string: SharedBytes, out: &mut Outgoing) {
        let place = self.wait(CommandId::from_index(0), false);
        self.answer_shared(place, string, out);
    }

    /// As [`Pipeline::answer`], for a bulk string that is not copied.
    pub fn answer_shared(&mut self, place: u32, string: SharedBytes, out: &mut Outgoing) {
        self.answer_aside(place, bulk_len(&string), Aside::Shared(string), out);
    }

    /// As [`Pipeline::answer`], for a reply with strings that are not copied.
    pub fn answer_spliced(&mut self, place: u32, reply: Spliced, out: &mut Outgoing) {
        self.answer_aside(place, reply.len(), Aside::Spliced(Box::new(reply)), out);
    }

    fn answer_aside(&mut self, place: u32, len: usize, reply: Aside, out: &mut Outgoing) {
        let index = place.wrapping_sub(self.first) as usize;
        if let Some(ReplyPlace::Waiting { muted: false, .. }) = self.places.get(index) {
            self.held += len;
            self.set_aside(place, place.wrapping_add(1), reply);
        }
        self.answer(place, Cow::Borrowed(&[]), out);
    }

    /// Sends a push message as soon as all commands before `place` are answered, which may be now.
    pub fn send_before(&mut self, place: u32, message: &[u8], out: &mut Outgoing) {
        if !(self.sent + 1..=self.places.len() as u32).contains(&place.wrapping_sub(self.first)) {
            return out.extend_from_slice(message);
        }
        self.held += message.len();
        self.set_aside(place, place, Aside::Bytes(message.to_vec()));
    }

    /// Lets the push messages behind the last command precede it, if that is the unanswered one at `place`.
    pub fn advance_pushes(&mut self, place: u32, out: &mut Outgoing) {
        let end = self.next_place();
        if end == place.wrapping_add(1) && self.command(place).is_some() {
            for (due, _) in self
                .asides
                .iter_mut()
                .rev()
                .take_while(|(due, _)| *due == end)
            {
                *due = place;
            }
            self.send_due(out);
        }
    }

    /// Keeps `aside` until the place `due` is next. It follows all that is due at the place `after`.
    #[cold]
    fn set_aside(&mut self, after: u32, due: u32, aside: Aside) {
        let index = |place: u32| place.wrapping_sub(self.first);
        let at = self
            .asides
            .partition_point(|(other, _)| index(*other) <= index(after));
        self.asides.insert(at, (due, aside));
    }

    /// Takes the reply of the command in a place, and appends to `out` all replies that can be sent now.
    #[inline(always)]
    pub fn answer(&mut self, place: u32, reply: Cow<'_, [u8]>, out: &mut Outgoing) {
        let index = place.wrapping_sub(self.first) as usize;
        let Some(&ReplyPlace::Waiting { muted, .. }) = self.places.get(index) else {
            return self.keep_withheld(place, reply);
        };
        if index > self.sent as usize {
            self.places[index] = if muted {
                EMPTY
            } else {
                self.keep(place, reply)
            };
            return;
        }
        self.places[index] = EMPTY;
        self.sent += 1;
        if !muted {
            out.push(reply);
        }
        self.send_due(out);
    }

    /// Takes the replies of one holder to a run.
    pub fn answer_run(&mut self, run: &RunReplies<'_>, out: &mut Outgoing) {
        let replies = run.entries.iter().zip(run.spans);
        let (from, len) = (
            run.spans[0].start,
            run.spans[run.spans.len() - 1].range().end,
        );
        let bytes = run.bytes.get(from as usize..len).unwrap_or_default();
        // One more copy of short replies costs less than a decision for each.
        if !run.is_whole
            || run.spans.len() == 1
            || bytes.len() > 256 * run.spans.len()
            || self.early.len() > i32::MAX as usize
        {
            for (entry, span) in replies.filter(|(_, span)| span.len > 0) {
                let place = run.first.place.wrapping_add(entry.rank.into());
                self.answer(place, run.bytes[span.range()].into(), out);
            }
            return;
        }
        let base = self.store(bytes);
        let (first, shift) = (
            run.first.place.wrapping_sub(self.first),
            base.wrapping_sub(from),
        );
        let (places, mut last) = (&mut self.places[..], 0);
        for (entry, span) in replies {
            last = first.wrapping_add(entry.rank.into());
            debug_assert!(matches!(
                places[last as usize],
                ReplyPlace::Waiting { muted: false, .. }
            ));
            let (start, len) = (span.start.wrapping_add(shift), span.len as u16);
            places[last as usize] = ReplyPlace::Here { start, len };
        }
        if matches!(places[self.sent as usize], ReplyPlace::Here { .. }) {
            let later = places.len() - last as usize;
            self.send_due(out);
            if self.depth() < later {
                self.early.truncate(base as usize);
            }
        }
    }

    /// Appends the replies and messages to `out` that wait for no earlier command.
    fn send_due(&mut self, out: &mut Outgoing) {
        let before = out.len();
        out.tail.reserve(self.held.min(LARGE / 4));
        loop {
            let due = self
                .asides
                .front()
                .map(|(due, _)| due.wrapping_sub(self.first));
            let end = due.map_or(self.places.len(), |due| due as usize);
            let (mut rest, early) = (&self.places[self.sent as usize..end], &self.early[..]);
            while let [ReplyPlace::Here { start, len }, later @ ..] = rest {
                append_range(&mut out.tail, early, *start as usize, usize::from(*len));
                rest = later;
            }
            self.sent = (end - rest.len()) as u32;
            match rest.is_empty().then(|| self.asides.pop_front()).flatten() {
                Some((_, Aside::Bytes(bytes))) => out.push(Cow::Owned(bytes)),
                Some((_, Aside::Shared(string))) => out.push_shared(string),
                Some((_, Aside::Spliced(reply))) => {
                    reply
                        .pieces(0..reply.len())
                        .for_each(|piece| out.push_piece(piece));
                }
                None => break,
            }
        }
        self.held -= out.len() - before;
        if self.depth() == 0 || self.sent >= MOST_SENT {
            self.forget_sent();
        }
    }

    /// Appends replies to `early`, and returns their offset.
    #[inline(always)]
    fn store(&mut self, replies: &[u8]) -> u32 {
        if self.early.len() + replies.len() > self.early.capacity() {
            self.compact();
        }
        self.held += replies.len();
        self.early.extend_from_slice(replies);
        (self.early.len() - replies.len()) as u32
    }

    #[inline(always)]
    fn keep(&mut self, place: u32, reply: Cow<'_, [u8]>) -> ReplyPlace {
        match reply.len() {
            0 => EMPTY,
            len @ ..LARGE if self.early.len() <= i32::MAX as usize => ReplyPlace::Here {
                start: self.store(&reply),
                len: len as u16,
            },
            len => {
                self.held += len;
                self.set_aside(
                    place,
                    place.wrapping_add(1),
                    Aside::Bytes(reply.into_owned()),
                );
                EMPTY
            }
        }
    }

    /// Drops the sent bytes of `early` if they are most of it. A client may always have unanswered commands.
    #[cold]
    fn compact(&mut self) {
        if self.early.len() <= 2 * self.held + self.depth() {
            return;
        }
        let mut kept = Vec::with_capacity(self.early.len());
        for place in &mut self.places[self.sent as usize..] {
            if let ReplyPlace::Here {
                start,
                len: len @ 1..,
            } = place
            {
                let old = std::mem::replace(start, kept.len() as u32);
                kept.extend_from_slice(&self.early[old as usize..][..usize::from(*len)]);
            }
        }
        self.early = kept;
    }

    fn forget_sent(&mut self) {
        self.first = self.first.wrapping_add(self.sent);
        self.searched
            .update(|count| count.saturating_sub(self.sent));
        let depth = self.depth();
        self.places
            .copy_within(std::mem::take(&mut self.sent) as usize.., 0);
        self.places.truncate(depth);
        if self.is_idle() {
            debug_assert!(
                self.asides.is_empty() && self.held == 0,
                "nothing is held back"
            );
            self.early.clear();
            self.early.shrink_to(16 << 10);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replies_leave_in_the_order_of_their_commands() {
        let mut pipeline = Pipeline::default();
        let (get, set) = (CommandId::from_index(1), CommandId::from_index(2));
        let mut out = Outgoing::default();
        pipeline.answer_now(b"0".into(), &mut out);
        let one = pipeline.travel(Stamp(5), get, false);
        let two = pipeline.travel(Stamp(5), set, false);
        pipeline.answer_now(b"3".into(), &mut out);
        let four = pipeline.wait(get, true);
        assert!(pipeline.must_travel(Stamp(5)) && !pipeline.must_travel(Stamp(6)));
        assert_eq!(pipeline.command(two), Some(set));
        pipeline.answer(two, b"2".into(), &mut out);
        assert_eq!(pipeline.command(two), None);
        assert_eq!(out.tail, b"0");
        pipeline.answer(one, b"1".into(), &mut out);
        assert_eq!(out.tail, b"0123");
        assert_eq!(pipeline.command(four), Some(get));
        pipeline.answer(four, b"4".into(), &mut out);
        assert_eq!(out.tail, b"0123", "the last reply is muted");
        assert!(pipeline.is_idle());
    }

    #[test]
    fn replies_of_any_size_may_arrive_in_any_order() {
        let mut dice = crate::random::Random::new(1);
        let (mut pipeline, mut out) = (Pipeline::default(), Outgoing::default());
        let (mut unanswered, mut expected) = (Vec::new(), Vec::new());
        for number in 0..20_000u32 {
            let reply = vec![
                number as u8;
                dice.below(4) as usize + LARGE * usize::from(dice.below(500) == 0)
            ];
            let is_muted = dice.below(3) == 0;
            if !is_muted {
                expected.extend_from_slice(&reply);
            }
            unanswered.push((pipeline.wait(CommandId::from_index(1), is_muted), reply));
            while unanswered.len() > dice.below(12) as usize {
                let (place, reply) =
                    unanswered.swap_remove(dice.below(unanswered.len() as u64) as usize);
                pipeline.answer(place, reply.into(), &mut out);
            }
        }
        for (place, reply) in unanswered {
            pipeline.answer(place, reply.into(), &mut out);
        }
        let mut sent: Vec<_> = out
            .take_full()
            .into_iter()
            .map(|full| full.into_buffer())
            .collect();
        sent.push(out.tail);
        assert!(pipeline.is_idle() && sent.concat() == expected);
    }

    #[test]
    fn push_messages_are_sent_between_replies() {
        let mut pipeline = Pipeline::default();
        let get = CommandId::from_index(1);
        let mut out = Outgoing::default();
        pipeline.send_before(pipeline.next_place(), b"a", &mut out);
        let one = pipeline.wait(get, false);
        let two = pipeline.wait(get, false);
        pipeline.send_before(one, b"b", &mut out);
        assert_eq!(
            out.tail, b"ab",
            "a message before the first place is sent at once"
        );
        pipeline.send_before(pipeline.next_place(), b"d", &mut out);
        pipeline.send_before(two, b"c", &mut out);
        pipeline.answer(two, b"2".into(), &mut out);
        assert_eq!(
            (out.tail.as_slice(), pipeline.held()),
            (b"ab".as_slice(), 3)
        );
        pipeline.answer(one, b"1".into(), &mut out);
        assert_eq!(out.tail, b"ab1c2d");
        assert!(pipeline.is_idle() && pipeline.held() == 0);
    }

    #[test]
    fn a_withheld_reply_leaves_with_the_second_answer() {
        let exec = CommandId::from_index(1);
        let flush = CommandId::from_index(2);
        for (muted, expected) in [(false, "1p2"), (true, "p2")] {
            let mut pipeline = Pipeline::default();
            let mut out = Outgoing::default();
            let place = pipeline.wait(exec, muted);
            pipeline.send_before(pipeline.next_place(), b"p", &mut out);
            pipeline.answer_now(b"2".into(), &mut out);
            assert!(pipeline.withhold(place, flush));
            assert!(!pipeline.withhold(place, flush));
            assert!(pipeline.awaits_withheld(place));
            assert_eq!(pipeline.command(place), Some(exec));
            pipeline.answer(place, b"1".into(), &mut out);
            assert!(out.tail.is_empty() && !pipeline.awaits_withheld(place));
            assert_eq!(pipeline.command(place), Some(flush));
            pipeline.answer(place, b"".into(), &mut out);
            assert_eq!(out.tail, expected.as_bytes());
            assert!(pipeline.is_idle());
        }
    }

    #[test]
    fn large_replies_are_moved_not_copied() {
        let (mut pipeline, mut out) = (Pipeline::default(), Outgoing::default());
        let get = CommandId::from_index(1);
        let places: Vec<u32> = (0..3).map(|_| pipeline.wait(get, false)).collect();
        let large = vec![b'x'; LARGE];
        let at = large.as_ptr();
        pipeline.answer(places[1], large.into(), &mut out);
        pipeline.answer(places[2], b"2".into(), &mut out);
        assert_eq!(pipeline.held(), LARGE + 1);
        pipeline.answer(places[0], b"0".into(), &mut out);
        assert_eq!((pipeline.held(), out.tail.as_slice()), (0, b"2".as_slice()));
        let moved = out.take_full().remove(1).into_buffer();
        assert_eq!(moved.as_ptr(), at);
    }

    #[test]
    fn a_search_passes_each_place_once() {
        let (mut pipeline, mut out) = (Pipeline::default(), Outgoing::default());
        let (other, wanted) = (CommandId::from_index(1), CommandId::from_index(2));
        let looks = Cell::new(0);
        let is_wanted = |command| {
            looks.update(|count| count + 1);
            command == wanted
        };
        let mut open = VecDeque::new();
        for turn in 0..5000 {
            open.push_back(pipeline.wait(other, false));
            let place = pipeline.wait(wanted, false);
            assert!(pipeline.search_further(is_wanted));
            pipeline.answer(place, b"1".into(), &mut out);
            assert!(!pipeline.search_further(is_wanted));
            if turn >= 100 {
                pipeline.answer(open.pop_front().unwrap(), b"1".into(), &mut out);
            }
        }
        assert_eq!(looks.get(), 2 * 5000);
    }

    /// A client may always have unanswered commands, so the buffer must shrink meanwhile.
    #[test]
    fn replies_that_were_sent_use_no_memory() {
        let (mut pipeline, mut out) = (Pipeline::default(), Outgoing::default());
        let get = CommandId::from_index(1);
        let mut first = pipeline.wait(get, false);
        for _ in 0..10_000 {
            let next = pipeline.wait(get, false);
            pipeline.answer_now(vec![b'x'; 100].into(), &mut out);
            pipeline.answer(first, b"1".into(), &mut out);
            first = next;
        }
        assert!(pipeline.early.capacity() < 1000 && pipeline.places.capacity() < 3000);
    }
}

//! The unanswered commands of one connection, and their replies in the order of the commands.
//!
//! Invariants:
//! - Replies are sent in the order in which pipeline places were assigned.
//! - After a command was sent through the mesh, the later commands of the same tick go there, too, even to the own
//!   core: see [`Pipeline::must_travel`]. Otherwise a later command could take effect before an earlier one. The same
//!   holds after a blocked command was served.

use std::borrow::Cow;
use std::collections::VecDeque;

use super::stamp::Stamp;
use crate::command::table::CommandId;
use crate::resp::outgoing::{LARGE, Outgoing};
use crate::resp::spliced::bulk_len;
use crate::value::string::shared::SharedBytes;

/// Queue that puts a connection's replies into the order of its commands.
#[derive(Debug, Default)]
pub struct Pipeline {
    /// The number of the first place in `places`.
    first: u32,
    places: VecDeque<ReplyPlace>,
    /// Small replies that wait for earlier ones. Some of the bytes may be sent already.
    early: Vec<u8>,
    /// Number of bytes in `early` that are not sent yet.
    early_left: usize,
    /// Push messages in order, each with the number of the place before which it is sent.
    asides: VecDeque<(u32, Vec<u8>)>,
    /// Number of bytes in all replies and push messages that wait.
    held: usize,
    /// Logical time of the tick in which a command last went through the mesh.
    travelled_at: Option<Stamp>,
    /// True if a blocked command was served since the last command was read.
    is_served: bool,
}

/// The enum fits into the size of a `Vec`, as the other variants use the space of its pointer and length.
const _: () = assert!(size_of::<ReplyPlace>() == size_of::<Vec<u8>>());

#[derive(Debug)]
enum ReplyPlace {
    Waiting {
        command: CommandId,
        /// True if the client has turned replies off (CLIENT REPLY OFF).
        muted: bool,
    },
    /// A reply without bytes, such as a muted one. As a range it could outlive the bytes before it in `early`.
    Empty,
    /// A range of `early` that is not empty.
    Here { start: usize, len: usize },
    /// A large reply in its own buffer.
    Large(Vec<u8>),
    /// A bulk string that is not copied.
    Shared(SharedBytes),
}

impl Pipeline {
    /// True if no command is unanswered. Then replies need not be stored.
    #[inline]
    pub fn is_idle(&self) -> bool {
        self.places.is_empty()
    }

    /// Number of commands that wait for their own reply or for an earlier one.
    pub fn depth(&self) -> usize {
        self.places.len()
    }

    /// Number of bytes in replies and push messages that are held back.
    #[inline]
    pub fn held(&self) -> usize {
        self.held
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

    /// Records that a blocked command was served, perhaps at a later logical time than that of this tick. Later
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
        self.places
            .push_back(ReplyPlace::Waiting { command, muted });
        place
    }

    /// The command in a place, unless it is answered.
    #[inline]
    pub fn command(&self, place: u32) -> Option<CommandId> {
        match self.places.get(place.wrapping_sub(self.first) as usize) {
            Some(ReplyPlace::Waiting { command, .. }) => Some(*command),
            _ => None,
        }
    }

    /// The commands that are not answered yet.
    pub fn unanswered(&self) -> impl Iterator<Item = CommandId> {
        (0..self.depth() as u32).filter_map(|index| self.command(self.first.wrapping_add(index)))
    }

    /// Takes the reply of a command that was answered at once. It is sent after the replies of all earlier commands.
    pub fn answer_now(&mut self, reply: Cow<'_, [u8]>, out: &mut Outgoing) {
        if self.places.is_empty() {
            out.push(reply);
        } else {
            let here = self.keep(reply);
            self.places.push_back(here);
        }
    }

    /// As [`Pipeline::answer_now`], for a bulk string that is not copied.
    pub fn answer_shared_now(&mut self, string: SharedBytes, out: &mut Outgoing) {
        if self.places.is_empty() {
            out.push_shared(string);
        } else {
            self.held += bulk_len(&string);
            self.places.push_back(ReplyPlace::Shared(string));
        }
    }

    /// As [`Pipeline::answer`], for a bulk string that is not copied.
    pub fn answer_shared(&mut self, place: u32, string: SharedBytes, out: &mut Outgoing) {
        let index = place.wrapping_sub(self.first) as usize;
        if let Some(ReplyPlace::Waiting { muted: false, .. }) = self.places.get(index) {
            if index > 0 {
                self.held += bulk_len(&string);
                self.places[index] = ReplyPlace::Shared(string);
                return;
            }
            out.push_shared(string);
        }
        self.answer(place, Cow::Borrowed(&[]), out);
    }

    /// Sends a push message as soon as all commands before `place` are answered, which may be now.
    pub fn send_before(&mut self, place: u32, message: &[u8], out: &mut Outgoing) {
        if place == self.first {
            out.extend_from_slice(message);
        } else {
            self.held += message.len();
            let first = self.first;
            let distance = |place: u32| place.wrapping_sub(first);
            debug_assert!(
                distance(place) as usize <= self.places.len(),
                "a message leaves before a command that is under way, or the next one"
            );
            let behind = self.asides.iter().rev();
            let later = behind.take_while(|(other, _)| distance(*other) > distance(place));
            let at = self.asides.len() - later.count();
            self.asides.insert(at, (place, message.to_vec()));
        }
    }

    /// Takes the reply of the command in a place, and appends to `out` all replies that can be sent now.
    #[inline(always)]
    pub fn answer(&mut self, place: u32, reply: Cow<'_, [u8]>, out: &mut Outgoing) {
        let index = place.wrapping_sub(self.first) as usize;
        let Some(ReplyPlace::Waiting { muted, .. }) = self.places.get(index) else {
            debug_assert!(false, "a place is answered once");
            return;
        };
        let reply = if *muted {
            Cow::Borrowed(&[][..])
        } else {
            reply
        };
        if index > 0 {
            self.places[index] = self.keep(reply);
            return;
        }
        out.push(reply);
        self.advance(out);
        loop {
            match self.places.front_mut() {
                Some(ReplyPlace::Empty) => {}
                Some(ReplyPlace::Here { start, len }) => {
                    let (start, len) = (*start, *len);
                    out.extend_from_slice(&self.early[start..start + len]);
                    self.held -= len;
                    self.early_left -= len;
                }
                Some(ReplyPlace::Large(reply)) => {
                    self.held -= reply.len();
                    out.push(Cow::Owned(std::mem::take(reply)));
                }
                Some(ReplyPlace::Shared(string)) => {
                    self.held -= bulk_len(string);
                    out.push_shared(string.clone());
                }
                Some(ReplyPlace::Waiting { .. }) | None => return,
            }
            self.advance(out);
        }
    }

    #[inline(always)]
    fn keep(&mut self, reply: Cow<'_, [u8]>) -> ReplyPlace {
        self.held += reply.len();
        match reply {
            Cow::Owned(own) if own.len() >= LARGE => ReplyPlace::Large(own),
            reply if reply.is_empty() => ReplyPlace::Empty,
            reply => {
                if self.early_left == 0 {
                    self.early.clear();
                }
                let start = self.early.len();
                self.early.extend_from_slice(&reply);
                self.early_left += reply.len();
                ReplyPlace::Here {
                    start,
                    len: reply.len(),
                }
            }
        }
    }

    /// Removes the first place, whose reply is in `out`.
    #[inline(always)]
    fn advance(&mut self, out: &mut Outgoing) {
        self.places.pop_front();
        self.first = self.first.wrapping_add(1);
        if !self.asides.is_empty() || self.places.is_empty() {
            self.tidy(out);
        }
    }

    /// Sends the push messages that are due, and empties `early` if no command is unanswered.
    fn tidy(&mut self, out: &mut Outgoing) {
        let first = self.first;
        while let Some((_, message)) = self.asides.front().filter(|(place, _)| *place == first) {
            out.extend_from_slice(message);
            self.held -= message.len();
            self.asides.pop_front();
        }
        if self.places.is_empty() {
            debug_assert!(self.asides.is_empty(), "messages leave with the replies");
            debug_assert_eq!((self.held, self.early_left), (0, 0), "nothing is held back");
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
            let reply = vec![number as u8; dice.below(4) as usize];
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
        assert!(pipeline.is_idle() && out.tail == expected);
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

    /// A client may always have unanswered commands, so the buffer must shrink meanwhile.
    #[test]
    fn replies_that_were_sent_use_no_memory() {
        let (mut pipeline, mut out) = (Pipeline::default(), Outgoing::default());
        let get = CommandId::from_index(1);
        let mut first = pipeline.wait(get, false);
        for _ in 0..1000 {
            let next = pipeline.wait(get, false);
            pipeline.answer(next, vec![b'x'; 100].into(), &mut out);
            let behind = pipeline.wait(get, false);
            pipeline.answer(first, b"1".into(), &mut out);
            first = behind;
        }
        assert!(pipeline.early.capacity() < 1000);
    }
}

//! Output queue of a connection: one buffer being sent, the others waiting.
//!
//! On a connection that is being established, an empty buffer is sent first: the kernel completes this send once the
//! connection exists.
//!
//! Invariant: the bytes of the buffer being sent neither move nor change until the send completes.

use std::collections::VecDeque;

use engine::resp::spliced::Spliced;

use super::gather::Gather;
use super::kernel::Span;

/// Largest number of bytes in one send, because the result is an `i32`.
const SEND_MOST: usize = 1 << 30;

/// Number of waiting buffers from which further ones are packed.
const PACKED_FROM: usize = 2;
/// Largest number of bytes in buffers that are joined.
const JOINED_MOST: usize = 16 << 10;

/// A buffer to send, which may refer to further bytes.
pub(super) enum Parcel {
    Buffer(Vec<u8>),
    Gather(Box<Gather>),
}

impl Parcel {
    /// Number of bytes to send.
    #[inline]
    pub(super) fn len(&self) -> usize {
        match self {
            Parcel::Buffer(buf) => buf.len(),
            Parcel::Gather(gather) => gather.replies.len(),
        }
    }

    #[inline]
    fn into_buffer(self) -> Vec<u8> {
        match self {
            Parcel::Buffer(buf) => buf,
            Parcel::Gather(gather) => gather.replies.into_buffer(),
        }
    }
}

impl From<Spliced> for Parcel {
    fn from(replies: Spliced) -> Parcel {
        match replies.strings() {
            0 => Parcel::Buffer(replies.into_buffer()),
            _ => Parcel::Gather(Gather::new(replies)),
        }
    }
}

/// Output queue of a connection.
#[derive(Default)]
pub(super) struct Outbox {
    flight: Option<Flight>,
    waiting: VecDeque<Parcel>,
    /// Number of bytes in `waiting`.
    waiting_bytes: usize,
}

struct Flight {
    parcel: Parcel,
    /// Number of bytes in the parcel.
    len: usize,
    /// Number of bytes that the kernel has accepted.
    taken: usize,
}

impl Flight {
    #[inline]
    fn new(parcel: Parcel) -> Flight {
        let (len, taken) = (parcel.len(), 0);
        Flight { parcel, len, taken }
    }
}

/// Result of a completed send.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Progress {
    /// The rest of the buffer must be submitted.
    Partly,
    /// The buffer was sent.
    Done { buf: Vec<u8>, written: usize },
}

impl Outbox {
    /// Output queue of a connection that is being established. The caller must submit [`Outbox::span`], which is empty.
    pub(super) fn connecting() -> Self {
        Outbox {
            flight: Some(Flight::new(Parcel::Buffer(Vec::new()))),
            ..Outbox::default()
        }
    }

    /// True until the connection is established. Only with TLS can a later send be empty, too.
    pub(super) fn is_connecting(&self) -> bool {
        self.flight.as_ref().is_some_and(|flight| flight.len == 0)
    }

    /// Queues `parcel`. Returns true if no send was in progress, so that the caller must submit
    /// [`Outbox::span`].
    #[inline]
    pub(super) fn push(&mut self, parcel: Parcel) -> bool {
        if self.flight.is_some() {
            self.add_waiting(parcel);
            return false;
        }
        self.flight = Some(Flight::new(parcel));
        true
    }

    /// Limits count the bytes of a backlog, so it must not keep the spare capacity of reused buffers.
    fn add_waiting(&mut self, mut parcel: Parcel) {
        self.waiting_bytes += parcel.len();
        if self.waiting.len() >= PACKED_FROM {
            let buf = match (&mut parcel, self.waiting.back_mut()) {
                (Parcel::Buffer(buf), Some(Parcel::Buffer(last)))
                    if last.len() + buf.len() <= JOINED_MOST =>
                {
                    return last.extend_from_slice(buf);
                }
                (Parcel::Buffer(buf), _) => buf,
                (Parcel::Gather(gather), _) => gather.replies.buffer_mut(),
            };
            if buf.capacity() > 2 * buf.len() {
                buf.shrink_to_fit();
            }
        }
        self.waiting.push_back(parcel);
    }

    /// Bytes of the next send, from the current buffer. Invariant: the kernel has completed the former send.
    #[inline]
    pub(super) fn span(&mut self) -> Option<Span> {
        let len = self.span_len();
        let flight = self.flight.as_mut()?;
        Some(match &mut flight.parcel {
            Parcel::Buffer(buf) => Span::Bytes(buf[flight.taken..].as_ptr(), len as u32),
            Parcel::Gather(gather) => gather.span(flight.taken, len),
        })
    }

    /// Passes the first `len` bytes of [`Outbox::span`] to `take`, in one piece or several.
    pub(super) fn read<E>(
        &self,
        len: usize,
        mut take: impl FnMut(&[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        let Some(flight) = &self.flight else {
            return Ok(());
        };
        match &flight.parcel {
            Parcel::Buffer(buf) => take(&buf[flight.taken..][..len]),
            Parcel::Gather(gather) => gather
                .replies
                .slices(flight.taken..flight.taken + len)
                .try_for_each(take),
        }
    }

    /// Number of bytes in [`Outbox::span`].
    pub(super) fn span_len(&self) -> usize {
        self.unsent_in_flight().min(SEND_MOST)
    }

    fn unsent_in_flight(&self) -> usize {
        self.flight.as_ref().map_or(0, |it| it.len - it.taken)
    }

    /// Records that the kernel has accepted `bytes` more bytes. None if no send was in progress.
    #[inline]
    pub(super) fn advance(&mut self, bytes: usize) -> Option<Progress> {
        let flight = self.flight.as_mut()?;
        flight.taken = (flight.taken + bytes).min(flight.len);
        if flight.taken < flight.len {
            return Some(Progress::Partly);
        }
        let Flight { parcel, taken, .. } = self.flight.take()?;
        let mut buf = parcel.into_buffer();
        buf.clear();
        Some(Progress::Done {
            buf,
            written: taken,
        })
    }

    /// Starts with the next buffer. Returns true if there was one.
    pub(super) fn launch(&mut self) -> bool {
        debug_assert!(self.flight.is_none());
        let Some(parcel) = self.waiting.pop_front() else {
            return false;
        };
        self.waiting_bytes -= parcel.len();
        self.flight = Some(Flight::new(parcel));
        true
    }

    /// Drops the buffers that are not being sent.
    pub(super) fn forget_waiting(&mut self) {
        self.waiting = VecDeque::new();
        self.waiting_bytes = 0;
    }

    /// Drops the current buffer after its send was aborted.
    pub(super) fn forget_flight(&mut self) {
        self.flight = None;
    }

    pub(super) fn is_any_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub(super) fn is_in_flight(&self) -> bool {
        self.flight.is_some()
    }

    /// Number of bytes that the kernel has not accepted yet.
    pub(super) fn unsent(&self) -> usize {
        self.waiting_bytes + self.unsent_in_flight()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn every_byte_leaves_once_and_in_order(
            bufs in proptest::collection::vec(proptest::collection::vec(any::<u8>(), 1..40), 1..10),
            steps in proptest::collection::vec(1usize..30, 1..200),
        ) {
            let expected: Vec<u8> = bufs.concat();
            let mut outbox = Outbox::default();
            let mut total = 0;
            for buf in bufs {
                total += buf.len();
                outbox.push(Parcel::Buffer(buf));
                prop_assert_eq!(outbox.unsent(), total);
            }
            let mut out = Vec::new();
            for step in steps {
                let Some(Span::Bytes(start, len)) = outbox.span() else { break };
                // SAFETY: the test plays the kernel, and reads the bytes before the send completes.
                let span = unsafe { std::slice::from_raw_parts(start, len as usize) };
                let taken = step.min(span.len());
                out.extend_from_slice(&span[..taken]);
                if let Some(Progress::Done { buf, .. }) = outbox.advance(taken) {
                    prop_assert!(buf.is_empty());
                    outbox.launch();
                }
                prop_assert_eq!(outbox.unsent(), total - out.len());
            }
            prop_assert!(expected.starts_with(&out));
            prop_assert_eq!(outbox.is_in_flight(), out.len() < expected.len());
        }
    }

    #[test]
    fn the_buffer_being_sent_outlives_the_others() {
        let mut outbox = Outbox::default();
        assert!(outbox.push(Parcel::Buffer(vec![1, 2, 3])));
        assert!(!outbox.push(Parcel::Buffer(vec![4])));
        outbox.forget_waiting();
        assert_eq!(outbox.unsent(), 3);
        outbox.forget_flight();
        assert_eq!(outbox.unsent(), 0);
        assert_eq!(outbox.advance(1), None);
    }

    #[test]
    fn a_backlog_takes_memory_in_proportion_to_its_bytes() {
        const CAPACITY: usize = 100_000;
        for len in [1, 30, 9000, 20_000] {
            let mut outbox = Outbox::default();
            for _ in 0..500 {
                let mut buf = Vec::with_capacity(CAPACITY);
                buf.resize(len, 1);
                outbox.push(Parcel::Buffer(buf));
            }
            assert_eq!(outbox.unsent(), 500 * len);
            let buffers = outbox.waiting.into_iter().map(Parcel::into_buffer);
            let memory: usize = buffers.map(|buf| buf.capacity()).sum();
            assert!(memory <= 2 * 500 * len + PACKED_FROM * CAPACITY, "{len}");
        }
    }
}

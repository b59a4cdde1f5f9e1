//! The messages of a link that wait for room in its socket. Links share them, so only a piece at a time is copied for sending.

use cluster::describe::Traffic;
use std::collections::VecDeque;
use std::sync::Arc;

/// Largest number of bytes in a piece.
const PIECE: usize = 256 << 10;
/// Number of messages for which an empty queue keeps room.
const KEPT: usize = 64;

/// The unsent messages of a link.
#[derive(Debug, Default)]
pub(super) struct SendQueue {
    messages: VecDeque<Arc<[u8]>>,
    /// Bytes of the first message that are sent.
    sent: usize,
    /// Bytes of all messages that are not sent.
    unsent: usize,
    /// True until the last piece is sent.
    is_sending: bool,
}

impl SendQueue {
    pub(super) fn traffic(&self) -> Traffic {
        Traffic {
            allocated: self.sent + self.unsent,
            used: self.unsent,
        }
    }

    pub(super) fn push(&mut self, message: Arc<[u8]>) {
        self.unsent += message.len();
        self.messages.push_back(message);
    }

    /// The next bytes to send. None while the last ones are being sent.
    pub(super) fn next_piece(&mut self) -> Option<Vec<u8>> {
        if self.is_sending || self.unsent == 0 {
            return None;
        }
        self.is_sending = true;
        let (mut piece, mut start) = (Vec::with_capacity(self.unsent.min(PIECE)), self.sent);
        for message in &self.messages {
            let rest = &message[std::mem::take(&mut start)..];
            piece.extend_from_slice(&rest[..rest.len().min(PIECE - piece.len())]);
            if piece.len() == PIECE {
                break;
            }
        }
        Some(piece)
    }

    /// Removes a piece of `len` bytes that was sent.
    pub(super) fn advance(&mut self, len: usize) {
        self.is_sending = false;
        self.unsent -= len;
        self.sent += len;
        while let Some(first) = self.messages.front().filter(|it| it.len() <= self.sent) {
            self.sent -= first.len();
            self.messages.pop_front();
        }
        if self.messages.is_empty() {
            self.messages.shrink_to(KEPT);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_contain_all_messages_in_order() {
        let messages = [3, 2 * PIECE, PIECE - 3, 1, 9]
            .map(|len| (0..len).map(|at| (at % 251) as u8).collect::<Vec<_>>());
        let (mut queue, mut sent) = (SendQueue::default(), Vec::new());
        messages
            .iter()
            .for_each(|it| queue.push(it.as_slice().into()));
        while let Some(piece) = queue.next_piece() {
            assert!(piece.len() <= PIECE && queue.next_piece().is_none());
            assert_eq!(queue.traffic().used, 3 * PIECE + 10 - sent.len());
            queue.advance(piece.len());
            sent.extend(piece);
        }
        assert!(sent == messages.concat());
        assert_eq!(queue.traffic().allocated, 0);
    }
}

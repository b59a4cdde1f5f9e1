//! Identifies the operation of a completion, in the 64 bits that the kernel passes through.
//!
//! ```text
//! 63           32 31           0
//! |     kind     |    index    |
//! ```
//!
//! There is no generation, because a slot is reused only after all its operations have completed.

/// Operation that a completion belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Token {
    /// Multishot accept of a listener.
    Accept(u32),
    /// Multishot receive of a connection.
    Receive(u32),
    /// Send of a connection.
    Send(u32),
    /// Read of a file.
    ReadFile(u32),
    /// Poll of the eventfd that other threads write to.
    Wake,
    /// Cancellation. Its result is ignored, as the cancelled operation reports its own.
    Cancel,
}

impl Token {
    pub(super) fn bits(self) -> u64 {
        let (kind, index) = match self {
            Token::Cancel => (0, 0),
            Token::Wake => (1, 0),
            Token::Accept(index) => (2, index),
            Token::Receive(index) => (3, index),
            Token::Send(index) => (4, index),
            Token::ReadFile(index) => (5, index),
        };
        kind << 32 | u64::from(index)
    }

    pub(super) fn from_bits(bits: u64) -> Self {
        let index = bits as u32;
        match bits >> 32 {
            1 => Token::Wake,
            2 => Token::Accept(index),
            3 => Token::Receive(index),
            4 => Token::Send(index),
            5 => Token::ReadFile(index),
            _ => Token::Cancel,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_are_encoded_without_loss() {
        for token in [
            Token::Cancel,
            Token::Wake,
            Token::Accept(0),
            Token::Receive(u32::MAX),
            Token::Send(9),
        ] {
            assert_eq!(Token::from_bits(token.bits()), token);
        }
    }
}

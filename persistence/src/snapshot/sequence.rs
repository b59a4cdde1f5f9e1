//! Merges the chunks of all shards into one file, so that no other chunk comes between those of a long value.
//!
//! Invariant: chunks that arrive during a long value are held until its end, and then written in the order of arrival.

use std::collections::VecDeque;
use std::io;

use super::chunk::{Chunk, Part, Source};

/// Order of the chunks in a file.
#[derive(Debug, Default)]
pub struct Sequence {
    /// Source of the long value that is being written.
    open: Option<Source>,
    held: VecDeque<Chunk>,
}

impl Sequence {
    /// Writes a chunk, or holds it. Also writes the held chunks that can follow.
    ///
    /// # Errors
    /// The first error of `write`.
    pub fn take(
        &mut self,
        chunk: Chunk,
        mut write: impl FnMut(Chunk) -> io::Result<()>,
    ) -> io::Result<()> {
        if !self.may_follow(&chunk) {
            self.held.push_back(chunk);
            return Ok(());
        }
        let mut next = Some(chunk);
        while let Some(chunk) = next {
            self.open = match chunk.part {
                Part::Whole | Part::Last => None,
                Part::First | Part::Middle => Some(chunk.source),
            };
            write(chunk)?;
            let at = self.held.iter().position(|held| self.may_follow(held));
            next = at.and_then(|at| self.held.remove(at));
        }
        debug_assert!(
            self.open.is_some() || self.held.is_empty(),
            "chunks are only held during a long value"
        );
        Ok(())
    }

    fn may_follow(&self, chunk: &Chunk) -> bool {
        match (self.open, chunk.part) {
            (None, Part::Whole | Part::First) => true,
            (Some(open), Part::Middle | Part::Last) => open == chunk.source,
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chunk(number: u32, part: Part, byte: u8) -> Chunk {
        let source = Source {
            number,
            ..Source::default()
        };
        let (bytes, keys) = (vec![byte], 0);
        Chunk {
            bytes,
            postponed: Default::default(),
            keys,
            source,
            part,
            unwritten: None,
        }
    }

    #[test]
    fn a_value_in_parts_stays_together() {
        let mut sequence = Sequence::default();
        let mut file = Vec::new();
        let come = [
            chunk(1, Part::Whole, b'a'),
            chunk(1, Part::First, b'b'),
            chunk(2, Part::First, b'f'),
            chunk(1, Part::Whole, b'e'),
            chunk(2, Part::Middle, b'g'),
            chunk(1, Part::Middle, b'c'),
            chunk(3, Part::Whole, b'i'),
            chunk(1, Part::Last, b'd'),
            chunk(2, Part::Last, b'h'),
            chunk(2, Part::Whole, b'j'),
        ];
        for chunk in come {
            let mut write = |chunk: Chunk| {
                file.extend(chunk.bytes);
                Ok(())
            };
            sequence.take(chunk, &mut write).expect("nothing fails");
        }
        assert_eq!(file, b"abcdfgheij");
        assert!(sequence.held.is_empty() && sequence.open.is_none());
    }
}

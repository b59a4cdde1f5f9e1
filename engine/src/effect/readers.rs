//! The readers of a shard's log. Writes are recorded only while there is a reader.

/// A possible reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reader {
    /// The append-only file.
    AppendOnlyFile,
    /// The replication stream.
    Replicas,
}

/// The set of readers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Readers(u8);

impl Readers {
    /// Both readers.
    pub const ALL: Readers = Readers(0b11);

    /// The set as two bits, for files.
    pub fn bits(self) -> u8 {
        self.0
    }

    /// The set that the two lowest bits of `bits` encode.
    pub fn from_bits(bits: u8) -> Readers {
        Readers(bits).among(Readers::ALL)
    }

    /// The intersection of both sets.
    #[inline]
    pub fn among(self, others: Readers) -> Readers {
        Readers(self.0 & others.0)
    }

    /// The difference of both sets.
    #[inline]
    pub fn without(self, others: Readers) -> Readers {
        Readers(self.0 & !others.0)
    }

    /// The reader, if the set has exactly one.
    pub fn only(self) -> Option<Reader> {
        match self.0 {
            0b01 => Some(Reader::AppendOnlyFile),
            0b10 => Some(Reader::Replicas),
            _ => None,
        }
    }

    /// True if `reader` reads the log.
    #[inline]
    pub fn has(self, reader: Reader) -> bool {
        self.0 & reader.bit() != 0
    }

    /// True if the log has any reader.
    #[inline]
    pub fn any(self) -> bool {
        self.0 != 0
    }

    /// Adds or removes a reader.
    pub fn set(&mut self, reader: Reader, reads: bool) {
        match reads {
            true => self.0 |= reader.bit(),
            false => self.0 &= !reader.bit(),
        }
    }
}

impl Reader {
    fn bit(self) -> u8 {
        1 << self as u8
    }
}

impl From<Reader> for Readers {
    fn from(reader: Reader) -> Readers {
        Readers(reader.bit())
    }
}

impl FromIterator<Reader> for Readers {
    fn from_iter<T: IntoIterator<Item = Reader>>(readers: T) -> Readers {
        Readers(readers.into_iter().fold(0, |all, it| all | it.bit()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_set_of_one_reader_knows_it() {
        for reader in [Reader::AppendOnlyFile, Reader::Replicas] {
            let one = Readers::from(reader);
            assert_eq!((one.only(), one.among(Readers::ALL)), (Some(reader), one));
        }
        assert_eq!(Readers::ALL.only().or(Readers::default().only()), None);
    }

    #[test]
    fn removing_one_reader_keeps_the_other() {
        let mut readers = Readers::default();
        assert!(!readers.any());
        readers.set(Reader::AppendOnlyFile, true);
        readers.set(Reader::Replicas, true);
        readers.set(Reader::AppendOnlyFile, false);
        assert!(readers.any() && readers.has(Reader::Replicas));
        assert!(!readers.has(Reader::AppendOnlyFile));
        readers.set(Reader::Replicas, false);
        assert_eq!(readers, Readers::default());
    }
}

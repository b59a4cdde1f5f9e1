//! Conversion between sets and their layouts in a file or a payload.

use super::{Form, Set};
use crate::limits::Limits;
use crate::packed::intset::{self, Width};
use crate::packed::listpack::Listpack;
use crate::table::HashSeed;

impl Set {
    /// The width that Redis's intset would have, if the set has that encoding.
    pub(super) fn intset_width(&self) -> Option<Width> {
        match &self.form {
            Form::Intset(block) => Some(block.intset_width()),
            Form::LongIntset(long) => Some(long.width),
            _ => None,
        }
    }

    /// Returns Redis's bytes of a set with the encoding "intset".
    pub fn to_intset(&self) -> Option<Vec<u8>> {
        match &self.form {
            Form::Intset(block) => Some(intset::encode(
                block.intset_width(),
                block.len(),
                block.iter(),
            )),
            Form::LongIntset(long) => Some(intset::encode(
                long.width,
                long.numbers.len(),
                long.numbers.iter(),
            )),
            _ => None,
        }
    }

    /// Creates a set from the bytes of an intset. Returns None if they are not valid.
    pub fn from_intset(bytes: &[u8], limits: &Limits) -> Option<Set> {
        let (width, numbers) = intset::decode(bytes)?;
        Some(Set::of_numbers(numbers, width, limits))
    }

    /// Creates a set from these members. Returns None if a member occurs twice.
    pub fn from_listpack(pack: Listpack, limits: &Limits, seed: HashSeed) -> Option<Set> {
        if !pack.is_distinct(1) {
            return None;
        }
        let is_long = pack.len() as u64 > limits.set_max_listpack_entries;
        let mut set = Set {
            form: Form::Listpack(pack),
        };
        if is_long {
            set.become_hashtable(seed);
        }
        Some(set)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::value::collection::Collection;

    #[test]
    fn the_limits_determine_the_form() {
        let limits = Limits {
            set_max_intset_entries: 2,
            set_max_listpack_entries: 2,
            ..Limits::default()
        };
        let mut pack = Listpack::new();
        let of_ints = |len: usize| {
            let bytes = intset::encode(Width::Two, len, 1..=len as i64);
            Set::from_intset(&bytes, &limits).expect("they increase")
        };
        let of_pack = |pack: &Listpack| Set::from_listpack(pack.clone(), &limits, HashSeed(1));
        for number in 1..=2_i64 {
            pack.push_back(number);
        }
        assert_eq!(of_ints(2).encoding().name(), "intset");
        assert_eq!(
            of_pack(&pack).expect("all differ").encoding().name(),
            "listpack"
        );
        pack.push_back(b"3");
        assert_eq!(of_ints(3).encoding().name(), "hashtable");
        let large = of_pack(&pack).expect("all differ");
        assert_eq!((large.encoding().name(), large.len()), ("hashtable", 3));
        pack.push_back(2_i64);
        assert!(of_pack(&pack).is_none());
    }
}

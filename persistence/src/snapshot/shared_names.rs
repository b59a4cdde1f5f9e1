//! The auxiliary field that tells a load which lists of field names the hashes of a chunk share. Other servers ignore it. It affects
//! only memory: each hash in the file has all its names, and a load checks them against the list.
//!
//! ```text
//! field     source | count | addition .. | number ..
//! addition  number | fingerprint | size of the list | count | (index | length | name) ..
//! number    of the list of each following key, or 0 for none
//! ```
//!
//! A source is one [`ChunkMaker`](super::chunk::ChunkMaker). It numbers the lists from 1 on, in the order of their first additions. All
//! numbers have RDB's encoding.
//!
//! Invariant: a name is added only when a saved hash has it. So a name that was deleted from all hashes is in no later file.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use engine::keyspace::HashSeed;
use engine::keyspace::entry::Entry;
use engine::value::ValueRef;
use engine::value::hash::{SharedNames, Sharing};
use foldhash::fast::RandomState;

use super::chunk::Source;
use crate::rdb::format::Version;
use crate::rdb::reader::Reader;
use crate::rdb::writer::Writer;

/// Name of the field.
pub const AUX_FIELD: &str = "darter-shared-names";

/// Collects the fields for the chunks of one source.
#[derive(Default)]
pub(super) struct NamesWriter {
    /// The lists so far, by their fingerprints.
    lists: HashMap<u64, WrittenList, RandomState>,
    /// The additions of the present chunk, and their count.
    additions: Vec<u8>,
    addition_count: u64,
    /// The numbers of the chunk's keys, up to the last key with shared names, and their count.
    numbers: Vec<u8>,
    numbered_keys: u64,
}

struct WrittenList {
    number: u64,
    /// For each name, true if it has not been added yet. Empty once all have been.
    lacks: Box<[bool]>,
}

fn plain(out: &mut Vec<u8>) -> Writer<'_> {
    Writer::new(out, Version::V10, false)
}

impl NamesWriter {
    /// Notes the entry that has this index in its chunk.
    #[inline]
    pub(super) fn note(&mut self, index: u64, entry: Entry<'_>) {
        if let Some(ValueRef::Hash(hash)) = entry.hot_value()
            && let Some(sharing) = hash.sharing()
        {
            let number = self.add_names(sharing);
            let mut writer = plain(&mut self.numbers);
            (self.numbered_keys..index).for_each(|_| writer.number(0));
            writer.number(number);
            self.numbered_keys = index + 1;
        }
    }

    /// Adds the names that this hash is the first to have, and returns the number of its list.
    fn add_names(&mut self, sharing: Sharing<'_>) -> u64 {
        let next = self.lists.len() as u64 + 1;
        let list = self.lists.entry(sharing.fingerprint());
        let list = list.or_insert_with(|| WrittenList {
            number: next,
            lacks: vec![true; sharing.count()].into(),
        });
        let mut added = Vec::new();
        if !list.lacks.is_empty() {
            let is_new =
                |(index, _): &(usize, _)| list.lacks.get_mut(*index).is_some_and(std::mem::take);
            added.extend(sharing.used().filter(is_new));
        }
        if added.is_empty() && list.number != next {
            return list.number;
        }
        if !list.lacks.contains(&true) {
            list.lacks = Box::default();
        }
        self.addition_count += 1;
        let mut writer = plain(&mut self.additions);
        writer.number(list.number);
        writer.number(sharing.fingerprint());
        writer.number(sharing.count() as u64);
        writer.number(added.len() as u64);
        for (index, name) in added {
            writer.number(index as u64);
            writer.number(name.len() as u64);
            writer.raw(name);
        }
        list.number
    }

    /// About the bytes of the present chunk's field.
    pub(super) fn len(&self) -> usize {
        self.additions.len() + self.numbers.len()
    }

    /// Ends a chunk, and returns the value of its field. None if no key of the chunk shares names.
    pub(super) fn take(&mut self, source: Source) -> Option<Vec<u8>> {
        if std::mem::take(&mut self.numbered_keys) == 0 {
            return None;
        }
        let mut field = Vec::new();
        let mut writer = plain(&mut field);
        writer.number(u64::from(source.shard) << 32 | u64::from(source.number));
        writer.number(std::mem::take(&mut self.addition_count));
        writer.raw(&std::mem::take(&mut self.additions));
        writer.raw(&std::mem::take(&mut self.numbers));
        Some(field)
    }
}

/// Follows the fields of a snapshot.
pub struct NamesReader {
    seed: HashSeed,
    account: Arc<AtomicU64>,
    lists: Vec<ReadList>,
    /// The index in `lists` for each fingerprint. All sources add to the same list, so it takes its memory once.
    by_fingerprint: HashMap<u64, usize, RandomState>,
    /// The same for the numbers of each source.
    by_source: HashMap<u64, Vec<usize>, RandomState>,
    /// The lists of the keys that follow.
    upcoming: VecDeque<Option<usize>>,
}

#[derive(Default)]
struct ReadList {
    /// The names so far with their indices. None once the list has all.
    partial: Option<BTreeMap<Box<[u8]>, u64>>,
    /// The names as hashes share them. A hash stores the names that were added later by itself.
    shared: Option<SharedNames>,
    /// Number of the names that were added later.
    unshared: u64,
    /// The most names that one hash has added. It stands for the number of names in each hash.
    width: u64,
    /// The sum of `width` times `unshared` over the hashes since `shared` was made.
    missed: u64,
}

impl ReadList {
    /// Counts a hash. True if the hashes since the last state have probably stored more names than a new state has. Each state lives as
    /// long as one of its hashes, so a state for each added name could take more memory than the hashes.
    fn is_new_state_due(&mut self) -> bool {
        let Some(names) = &self.partial else {
            return false;
        };
        self.missed += self.width * self.unshared;
        // A name of a hash is unshared with the probability `unshared / names`.
        self.missed > (names.len() as u64).pow(2)
    }
}

impl NamesReader {
    /// Creates a reader for a server with this seed, which counts the bytes of shared names in `account`.
    pub fn new(seed: HashSeed, account: Arc<AtomicU64>) -> NamesReader {
        NamesReader {
            seed,
            account,
            lists: Vec::new(),
            by_fingerprint: HashMap::default(),
            by_source: HashMap::default(),
            upcoming: VecDeque::new(),
        }
    }

    /// Takes the value of a field. Returns None if it is malformed.
    #[must_use]
    pub fn take(&mut self, field: &[u8]) -> Option<()> {
        let mut reader = Reader::new(field);
        self.upcoming.clear();
        let source = reader.number().ok()?;
        for _ in 0..reader.number().ok()? {
            let (number, list) = (reader.number().ok()?, self.read_addition(&mut reader)?);
            let lists = self.by_source.entry(source).or_default();
            if number > lists.len() as u64 {
                lists.push(list);
            }
        }
        let lists = self.by_source.get(&source)?;
        while reader.left() > 0 {
            let number = usize::try_from(reader.number().ok()?).ok()?;
            self.upcoming.push_back(match number.checked_sub(1) {
                Some(index) => Some(*lists.get(index)?),
                None => None,
            });
        }
        Some(())
    }

    /// Reads an addition from its fingerprint on. Returns the index of the list.
    fn read_addition(&mut self, reader: &mut Reader<'_>) -> Option<usize> {
        let fingerprint = reader.number().ok()?;
        let size = reader.number().ok()?.min(SharedNames::MAX_NAMES as u64);
        let at = *self.by_fingerprint.entry(fingerprint).or_insert_with(|| {
            self.lists.push(ReadList {
                partial: Some(BTreeMap::new()),
                ..ReadList::default()
            });
            self.lists.len() - 1
        });
        let list = &mut self.lists[at];
        let count = reader.number().ok()?;
        list.width = list.width.max(count.min(size));
        for _ in 0..count {
            let (index, len) = (reader.number().ok()?, reader.number().ok()?);
            let name = reader.bytes(len.try_into().ok()?).ok()?;
            if let Some(names) = list
                .partial
                .as_mut()
                .filter(|names| !names.contains_key(name))
            {
                names.insert(name.into(), index);
                list.unshared += 1;
            }
            if let Some(names) = list.partial.take_if(|names| names.len() as u64 >= size) {
                list.shared = Some(share(&names, self.seed, &self.account)?);
            }
        }
        Some(at)
    }

    /// Returns the names of the next key. To be called once for each key.
    #[inline]
    pub fn of_next_key(&mut self) -> Option<SharedNames> {
        let list = &mut self.lists[self.upcoming.pop_front()??];
        if list.is_new_state_due() {
            (list.unshared, list.missed) = (0, 0);
            list.shared = share(list.partial.as_ref()?, self.seed, &self.account);
            list.partial.take_if(|_| list.shared.is_none());
        }
        list.shared.clone()
    }
}

/// Makes a list of the names, in the order of their indices.
fn share(
    names: &BTreeMap<Box<[u8]>, u64>,
    seed: HashSeed,
    account: &Arc<AtomicU64>,
) -> Option<SharedNames> {
    let mut names = Vec::from_iter(names);
    names.sort_by_key(|(_, index)| **index);
    SharedNames::of(names.iter().map(|(name, _)| &name[..]), seed, account)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;
    use std::sync::atomic::Ordering::Relaxed;

    /// Source 7 adds `b` to the list 50 of three names, and `c` to the list 51 of one name. Three keys follow.
    const FIELD: [u8; 19] = [
        7, 2, 1, 50, 3, 1, 2, 1, b'b', 2, 51, 1, 1, 0, 1, b'c', 2, 0, 1,
    ];

    /// The joined names of each key of a field.
    fn names_of(reader: &mut NamesReader, field: &[u8]) -> Option<Vec<String>> {
        reader.take(field)?;
        let keys = 0..reader.upcoming.len();
        let lists = keys.map(|_| reader.of_next_key());
        let joined =
            lists.map(|list| Vec::from_iter(list.iter().flat_map(SharedNames::iter)).concat());
        joined.map(|names| String::from_utf8(names).ok()).collect()
    }

    #[test]
    fn sources_add_to_one_list_which_is_shared_once_that_pays() {
        let reader = &mut NamesReader::new(HashSeed(1), Arc::default());
        assert_eq!(names_of(reader, &FIELD).unwrap(), ["c", "", ""]);
        assert_eq!(
            names_of(reader, &[8, 1, 1, 50, 3, 1, 0, 1, b'z', 1]).unwrap(),
            [""]
        );
        assert_eq!(names_of(reader, &[7, 0, 1]).unwrap(), ["zb"]);
        assert_eq!(
            names_of(reader, &[7, 1, 1, 50, 3, 1, 1, 1, b'a', 1, 2]).unwrap(),
            ["zab", "c"]
        );
        assert_eq!(names_of(reader, &[8, 0, 2]), None);
    }

    /// The number of names in all states of a list of 101, and the number of names that its hashes have to store themselves. Each of the 300
    /// hashes has about `percent` of the first 100 names, and a chunk of its own.
    fn names_kept(percent: u64) -> (usize, usize) {
        let mut reader = NamesReader::new(HashSeed(1), Arc::default());
        let (mut random, mut is_added) = (engine::random::Random::new(1), [false; 100]);
        let (mut states, mut own) = (std::collections::BTreeSet::new(), 0);
        for _ in 0..300 {
            let names = Vec::from_iter((0..100_u8).filter(|_| random.below(100) < percent));
            let is_new = |name: &u8| !std::mem::replace(&mut is_added[usize::from(*name)], true);
            let added = Vec::from_iter(names.iter().copied().filter(is_new));
            let mut field = Vec::new();
            let mut writer = plain(&mut field);
            for number in [7, 1, 1, 50, 101, added.len() as u64] {
                writer.number(number);
            }
            for name in added {
                writer.number(name.into());
                writer.number(1);
                writer.raw(&[name]);
            }
            writer.number(1);
            reader.take(&field).expect("the field is well formed");
            let state = reader.of_next_key();
            let shared = Vec::from_iter(state.iter().flat_map(SharedNames::iter)).concat();
            own += names.iter().filter(|name| !shared.contains(name)).count();
            states.insert(shared.len());
        }
        (states.into_iter().sum(), own)
    }

    #[test]
    fn a_list_that_stays_incomplete_takes_the_memory_of_a_few_lists() {
        for percent in [1, 3, 10, 30, 60, 100] {
            let (shared, own) = names_kept(percent);
            assert!(shared <= 300 && own <= 300, "{percent} %: {shared}, {own}");
        }
    }

    proptest! {
        #[test]
        fn damaged_fields_cause_no_panic_and_no_leak(
            fields in vec((vec((0..FIELD.len(), prop_oneof![0..5_u8, any::<u8>()]), 0..3), 0..=FIELD.len()), 1..4),
        ) {
            let account = Arc::<AtomicU64>::default();
            let mut reader = NamesReader::new(HashSeed(1), account.clone());
            for (changes, len) in fields {
                let mut field = FIELD;
                changes.into_iter().for_each(|(at, byte)| field[at] = byte);
                _ = reader.take(&field[..len]);
                (0..FIELD.len()).for_each(|_| _ = reader.of_next_key());
                prop_assert!(reader.upcoming.is_empty());
            }
            drop(reader);
            prop_assert_eq!(account.load(Relaxed), 0);
        }
    }
}

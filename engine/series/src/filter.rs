//! The conditions after FILTER.
//!
//! ```text
//! a=x  a=(x,y)    has one of these values        a=   lacks the label
//! a!=x a!=(x,y)   has none of them               a!=  has the label
//! ```

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::OnceLock;

use crate::settings::{Label, Labels};
use crate::{Done, Error, Name};

const MALFORMED: Error = Error("ERR TSDB: failed parsing labels");
/// Most values in all conditions. A value takes far more memory here than in the request.
const MAX_VALUES: usize = 1 << 20;
const TOO_MANY_VALUES: Error = Error("ERR TSDB: the conditions of a query may have 1048576 values");
/// The index follows the lists of at most this many conditions. The others are only checked.
const MAX_LISTS: usize = 8;
/// This many conditions may each read all labels of a series.
const FEW_CONDITIONS: usize = 3;
/// More conditions may do so if they read at most this many bytes together.
const FEW_BYTES: usize = 8 << 10;

/// The number by which an index finds a label.
pub(crate) fn hash(label: Label<'_>) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(label)
}

#[derive(Debug)]
struct Condition {
    name: Name,
    /// In ascending order. None stands for any value.
    values: Option<Vec<Name>>,
    /// True if a series must have such a label, false if it must not.
    is_wanted: bool,
}

impl Condition {
    fn parse(word: &[u8]) -> Done<Condition> {
        let at = word
            .iter()
            .position(|byte| *byte == b'=')
            .ok_or(MALFORMED)?;
        let negated = word[..at].strip_suffix(b"!");
        let values = match &word[at + 1..] {
            [] => None,
            b"()" => Some(Vec::new()),
            [b'(', list @ .., b')'] => {
                let mut values: Vec<Name> =
                    list.split(|byte| *byte == b',').map(Name::from).collect();
                values.sort_unstable();
                values.dedup();
                if values[0].is_empty() {
                    return Err(MALFORMED);
                }
                Some(values)
            }
            [b'(', ..] => return Err(MALFORMED),
            value => Some(vec![value.into()]),
        };
        Ok(Condition {
            name: negated.unwrap_or(&word[..at]).into(),
            is_wanted: negated.is_none() == values.is_some(),
            values,
        })
    }

    /// The labels that it lists.
    fn labels(&self) -> impl ExactSizeIterator<Item = Label<'_>> {
        let name = &self.name;
        let values = self.values.as_deref().unwrap_or_default();
        values.iter().map(|value| Label { name, value })
    }

    /// True if it wants or excludes this label.
    fn concerns(&self, label: Label<'_>) -> bool {
        *label.name == *self.name
            && self.values.as_ref().is_none_or(|values| {
                values
                    .binary_search_by(|listed| (**listed).cmp(label.value))
                    .is_ok()
            })
    }
}

/// An element of the chain of conditions that have a label, or a name without values, with the same hash.
#[derive(Debug)]
struct Mention {
    condition: usize,
    next: Option<u32>,
}

/// Finds the conditions that concern a label, so that many conditions and many labels cost their sum instead of their product.
#[derive(Debug, Default)]
struct Mentions {
    first: foldhash::HashMap<u64, u32>,
    all: Vec<Mention>,
}

impl Mentions {
    fn new(filter: &Filter) -> Mentions {
        let mut mentions = Mentions::default();
        mentions.first.reserve(filter.values);
        for (number, condition) in filter.conditions.iter().enumerate() {
            let any_value = condition.values.is_none().then_some(Label {
                name: &condition.name,
                value: b"",
            });
            for label in condition.labels().chain(any_value) {
                let next = mentions
                    .first
                    .insert(mentions.hash(label), mentions.all.len() as u32);
                mentions.all.push(Mention {
                    condition: number,
                    next,
                });
            }
        }
        mentions
    }

    fn hash(&self, label: Label<'_>) -> u64 {
        self.first.hasher().hash_one(label)
    }

    /// Reads labels for about `work` nanoseconds. Returns the verdict after the last label.
    fn admit(
        &self,
        conditions: &[Condition],
        labels: &Labels,
        check: &mut Check,
        work: &mut usize,
    ) -> Option<bool> {
        let Check {
            offset,
            has_label,
            is_chain_done,
        } = check;
        has_label.resize(conditions.len(), false);
        is_chain_done.resize(self.all.len(), false);
        for label in labels.iter_from(*offset) {
            if *work == 0 {
                return None;
            }
            *offset += label.packed_len();
            *work = work.saturating_sub(2 * label.packed_len());
            for form in [
                label,
                Label {
                    value: b"",
                    ..label
                },
            ] {
                let Some(&first) = self.first.get(&self.hash(form)) else {
                    continue;
                };
                let is_done = &mut is_chain_done[first as usize];
                let mut next = (!*is_done).then_some(first);
                *is_done = true;
                while let Some(mention) = next.map(|at| &self.all[at as usize]) {
                    has_label[mention.condition] |= conditions[mention.condition].concerns(label);
                    *is_done &= has_label[mention.condition];
                    next = mention.next;
                }
            }
        }
        *work = work.saturating_sub(20 * conditions.len() + self.all.len() / 8);
        Some(
            conditions
                .iter()
                .map(|condition| &condition.is_wanted)
                .eq(&*has_label),
        )
    }
}

/// The progress of comparing the labels of one series with many conditions.
#[derive(Debug, Default)]
pub(crate) struct Check {
    /// Bytes of the labels that are read.
    offset: usize,
    /// For each condition.
    has_label: Vec<bool>,
    /// A series may repeat a label, and each repetition would follow the same chain.
    is_chain_done: Vec<bool>,
}

/// Conditions that all have to hold.
#[derive(Debug, Default)]
pub struct Filter {
    conditions: Vec<Condition>,
    /// Number of values in all conditions, with at least one for each.
    values: usize,
    /// For the shortest conditions such as `a=(x,y)`, the hashes of their labels. They are computed once for all partitions.
    pub(crate) wanted: Vec<Vec<u64>>,
    mentions: OnceLock<Mentions>,
}

impl Filter {
    /// Parses a condition from each word. At least one has to name values that are wanted.
    pub fn parse(words: &[&[u8]]) -> Done<Filter> {
        let commas = words
            .iter()
            .copied()
            .flatten()
            .filter(|byte| **byte == b',');
        let values = words.len() + commas.count();
        if values > MAX_VALUES {
            return Err(TOO_MANY_VALUES);
        }
        let conditions = words
            .iter()
            .map(|word| Condition::parse(word))
            .collect::<Done<Vec<_>>>()?;
        let mut lists = Vec::from_iter(
            conditions
                .iter()
                .filter(|condition| condition.is_wanted && condition.values.is_some()),
        );
        if lists.is_empty() {
            return Err(Error("ERR TSDB: please provide at least one matcher"));
        }
        lists.sort_by_key(|condition| condition.labels().len());
        lists.truncate(MAX_LISTS);
        let wanted = lists
            .iter()
            .map(|condition| condition.labels().map(hash).collect())
            .collect();
        Ok(Filter {
            conditions,
            values,
            wanted,
            mentions: OnceLock::new(),
        })
    }

    fn compares_all_pairs(&self, labels: &Labels) -> bool {
        self.conditions.len() <= FEW_CONDITIONS
            || self.conditions.len() * labels.packed.len() <= FEW_BYTES
    }

    /// True if a series with these labels meets all conditions.
    pub fn admits(&self, labels: &Labels) -> bool {
        let mut unlimited = usize::MAX;
        self.check(labels, &mut Check::default(), &mut unlimited) == Some(true)
    }

    /// As [`Filter::admits`], for about `work` nanoseconds. None if it needs more.
    pub(crate) fn check(
        &self,
        labels: &Labels,
        check: &mut Check,
        work: &mut usize,
    ) -> Option<bool> {
        if !self.compares_all_pairs(labels) {
            let mentions = self.mentions.get_or_init(|| Mentions::new(self));
            return mentions.admit(&self.conditions, labels, check, work);
        }
        *work = work.saturating_sub(self.work(labels));
        Some(self.conditions.iter().all(|condition| {
            condition.is_wanted == labels.iter().any(|label| condition.concerns(label))
        }))
    }

    /// About the nanoseconds of [`Filter::admits`].
    pub fn work(&self, labels: &Labels) -> usize {
        if self.compares_all_pairs(labels) {
            self.conditions.len() * (20 + labels.packed.len() / 2)
        } else {
            20 * self.conditions.len() + self.values / 8 + 2 * labels.packed.len()
        }
    }
}

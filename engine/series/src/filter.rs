//! The conditions after FILTER.
//!
//! ```text
//! a=x  a=(x,y)    has one of these values        a=   lacks the label
//! a!=x a!=(x,y)   has none of them               a!=  has the label
//! ```

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use crate::settings::{Label, Labels};
use crate::{Done, Error, Name};

const MALFORMED: Error = Error("ERR TSDB: failed parsing labels");

/// The number by which an index finds a label.
pub(crate) fn hash(label: Label<'_>) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(label)
}

#[derive(Debug)]
pub(crate) struct Condition {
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

    /// The hashes of the labels of which a series must have one, if an index can find it by them.
    fn wanted_labels(&self) -> Option<Vec<u64>> {
        let name = &self.name;
        let values = self.values.as_ref().filter(|_| self.is_wanted)?;
        Some(
            values
                .iter()
                .map(|value| hash(Label { name, value }))
                .collect(),
        )
    }

    fn holds(&self, labels: &Labels) -> bool {
        let is_listed = |value: &[u8]| {
            self.values.as_ref().is_none_or(|values| {
                values
                    .binary_search_by(|listed| (**listed).cmp(value))
                    .is_ok()
            })
        };
        self.is_wanted
            == labels
                .iter()
                .any(|label| *label.name == *self.name && is_listed(label.value))
    }
}

/// Conditions that all have to hold.
#[derive(Debug, Default)]
pub struct Filter {
    pub(crate) conditions: Vec<Condition>,
    /// For each condition such as `a=(x,y)`, the hashes of its labels. They are computed once for all partitions.
    pub(crate) wanted: Vec<Vec<u64>>,
}

impl Filter {
    /// Parses a condition from each word. At least one has to name values that are wanted.
    pub fn parse(words: &[&[u8]]) -> Done<Filter> {
        let conditions = words
            .iter()
            .map(|word| Condition::parse(word))
            .collect::<Done<Vec<_>>>()?;
        let wanted = Vec::from_iter(conditions.iter().filter_map(Condition::wanted_labels));
        if wanted.is_empty() {
            return Err(Error("ERR TSDB: please provide at least one matcher"));
        }
        Ok(Filter { conditions, wanted })
    }

    /// True if a series with these labels meets all conditions.
    pub fn admits(&self, labels: &Labels) -> bool {
        self.conditions
            .iter()
            .all(|condition| condition.holds(labels))
    }
}

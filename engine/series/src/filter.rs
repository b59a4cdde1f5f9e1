//! The conditions after FILTER.
//!
//! ```text
//! a=x  a=(x,y)    has one of these values        a=   lacks the label
//! a!=x a!=(x,y)   has none of them               a!=  has the label
//! ```

use crate::settings::Labels;
use crate::{Done, Error, Name};

const MALFORMED: Error = Error("ERR TSDB: failed parsing labels");

#[derive(Debug)]
pub(crate) struct Condition {
    pub name: Name,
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

    /// The values of which a series must have one, if an index can find it by them.
    pub(crate) fn wanted_values(&self) -> Option<&[Name]> {
        self.values.as_deref().filter(|_| self.is_wanted)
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
}

impl Filter {
    /// Parses a condition from each word. At least one has to name values that are wanted.
    pub fn parse(words: &[&[u8]]) -> Done<Filter> {
        let conditions = words
            .iter()
            .map(|word| Condition::parse(word))
            .collect::<Done<Vec<_>>>()?;
        if conditions
            .iter()
            .all(|condition| condition.wanted_values().is_none())
        {
            return Err(Error("ERR TSDB: please provide at least one matcher"));
        }
        Ok(Filter { conditions })
    }

    /// True if a series with these labels meets all conditions.
    pub fn admits(&self, labels: &Labels) -> bool {
        self.conditions
            .iter()
            .all(|condition| condition.holds(labels))
    }
}

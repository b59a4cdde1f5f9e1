//! The properties of a series, which no sample changes.

use crate::chunk::Form;
use crate::rule::Rule;
use crate::{Done, Error, Name};

/// What happens to a sample whose timestamp exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Policy {
    /// It is refused.
    Block,
    /// It replaces the old value.
    Last,
    /// The old value stays.
    First,
    /// The lesser value stays.
    Min,
    /// The greater value stays.
    Max,
    /// The values are added.
    Sum,
}

impl Policy {
    /// All policies, in the order of their numbers in a snapshot.
    pub const ALL: [Policy; 6] = [
        Policy::Block,
        Policy::Last,
        Policy::First,
        Policy::Min,
        Policy::Max,
        Policy::Sum,
    ];

    /// Its name in lower case.
    pub fn name(self) -> &'static str {
        ["block", "last", "first", "min", "max", "sum"][self as usize]
    }

    /// The policy with this name, in any case.
    pub fn named(name: &[u8]) -> Option<Policy> {
        Policy::ALL
            .into_iter()
            .find(|policy| name.eq_ignore_ascii_case(policy.name().as_bytes()))
    }

    /// The value that stays.
    pub fn resolve(self, old: f64, new: f64) -> Done<f64> {
        Ok(match self {
            Policy::Block => {
                return Err(Error(
                    "ERR TSDB: Error at upsert, update is not supported when DUPLICATE_POLICY is set to BLOCK mode",
                ));
            }
            Policy::Last => new,
            Policy::First => old,
            _ if old.is_nan() != new.is_nan() => {
                return Err(Error(
                    "ERR TSDB: Error at upsert, MIN, MAX and SUM can't combine NaN with a number",
                ));
            }
            Policy::Min if old < new => old,
            Policy::Max if old > new => old,
            Policy::Min | Policy::Max => new,
            Policy::Sum => old + new,
        })
    }
}

/// The properties for which a server has defaults.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Tuning {
    /// Greatest age of a sample, counted from the newest one; 0 for no limit.
    pub retention: u64,
    /// IGNORE: the greatest difference in time.
    pub ignored_time: u64,
    /// IGNORE: the greatest difference in value.
    pub ignored_value: f64,
    /// Most bytes of a chunk's data, see [`is_chunk_size`].
    pub chunk_size: u32,
    /// The form of the chunks.
    pub form: Form,
    /// None in a series from before Redis 8 that follows the server's default.
    pub policy: Option<Policy>,
}

impl Tuning {
    /// The defaults of Redis.
    pub const USUAL: Tuning = Tuning {
        retention: 0,
        ignored_time: 0,
        ignored_value: 0.0,
        chunk_size: 4096,
        form: Form::Compressed,
        policy: Some(Policy::Block),
    };

    /// The policy that applies on a server with these defaults.
    pub fn policy_with(&self, defaults: &Tuning) -> Policy {
        self.policy.or(defaults.policy).unwrap_or(Policy::Block)
    }
}

impl Default for Tuning {
    fn default() -> Tuning {
        Tuning::USUAL
    }
}

/// True if chunks may have this size.
pub fn is_chunk_size(bytes: u64) -> bool {
    (48..=1 << 20).contains(&bytes) && bytes.is_multiple_of(8)
}

/// A label of a series.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Label<'a> {
    /// Its name. A series may have a name twice.
    pub name: &'a [u8],
    /// Its value.
    pub value: &'a [u8],
}

impl Label<'_> {
    /// Number of its bytes in [`Labels`].
    pub fn packed_len(self) -> usize {
        8 + self.name.len() + self.value.len()
    }
}

/// Labels in one allocation: each name and value follows its length of four bytes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Labels {
    /// The bytes. Reading ends at a length that is too large.
    pub packed: Box<[u8]>,
}

impl Labels {
    /// Packs names and values, which alternate.
    pub fn new(words: &[&[u8]]) -> Labels {
        let mut packed = Vec::new();
        for word in words {
            packed.extend((word.len() as u32).to_le_bytes());
            packed.extend_from_slice(word);
        }
        Labels {
            packed: packed.into(),
        }
    }

    /// The labels in their given order.
    pub fn iter(&self) -> impl Iterator<Item = Label<'_>> {
        self.iter_from(0)
    }

    /// The labels after those whose [packed lengths](Label::packed_len) add up to `offset`.
    pub fn iter_from(&self, offset: usize) -> impl Iterator<Item = Label<'_>> {
        let mut rest = &self.packed[offset..];
        let mut word = move || {
            let len = u32::from_le_bytes(rest.split_off(..4)?.try_into().ok()?);
            rest.split_off(..len as usize)
        };
        std::iter::from_fn(move || {
            Some(Label {
                name: word()?,
                value: word()?,
            })
        })
    }

    /// The first value of a label.
    pub fn get(&self, name: &[u8]) -> Option<&[u8]> {
        self.iter()
            .find(|label| label.name == name)
            .map(|label| label.value)
    }
}

/// The keys that rules tie to a series. A rule is **in force** while its target names the series as its source. So deleting or
/// overwriting either key ends the rule, without a write to the other.
#[derive(Clone, Debug, Default)]
pub struct Relations {
    /// The series whose rule writes to this one.
    pub source: Option<Name>,
    /// Its own rules.
    pub rules: Vec<Rule>,
}

/// All properties. The clones of a series and the index of labels share them.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// The series' key.
    pub key: Name,
    /// Its labels.
    pub labels: Labels,
    /// Its retention, and how it stores samples.
    pub tuning: Tuning,
    /// Few series have any.
    pub relations: Option<Box<Relations>>,
}

impl Settings {
    /// See [`Relations::source`].
    pub fn source(&self) -> Option<&[u8]> {
        self.relations.as_ref()?.source.as_deref()
    }

    /// See [`Relations::rules`].
    pub fn rules(&self) -> &[Rule] {
        self.relations
            .as_ref()
            .map_or(&[], |relations| &relations.rules)
    }

    /// Index of the rule that writes to this key.
    pub fn rule_for(&self, target: &[u8]) -> Option<usize> {
        self.rules().iter().position(|rule| *rule.target == *target)
    }

    /// The keys of its source and its targets.
    pub fn related(&self) -> impl Iterator<Item = &[u8]> {
        self.source()
            .into_iter()
            .chain(self.rules().iter().map(|rule| &*rule.target))
    }

    /// Memory in bytes, with that of an `Arc` around it.
    pub fn bytes(&self) -> usize {
        let related: usize = self
            .related()
            .map(|key| key.len() + size_of::<Rule>() + size_of::<Relations>())
            .sum();
        (size_of::<Settings>() + 16).next_multiple_of(16)
            + self.key.len().next_multiple_of(8)
            + self.labels.packed.len().next_multiple_of(8)
            + related
    }
}

//! Lookups of values whose keys a command learns while it runs (SORT with BY or GET).

use super::args::{Args, OwnedArgs};
use crate::shard::context::ShardContext;
use crate::value::ValueRef;
use crate::value::string::IntBuffer;

/// Number of words of a lookup: a key and a field of a hash. An empty field means the string at the key.
pub const WIDTH: usize = 2;

/// Number of lookups for which memory is prefetched at a time.
const AHEAD: usize = 16;

/// Results of lookups, in order.
#[derive(Debug, Default)]
pub struct Found {
    values: OwnedArgs,
    missing: Vec<bool>,
}

impl Found {
    /// Adds the result of a lookup.
    pub fn push(&mut self, value: Option<&[u8]>) {
        self.values.push(value.unwrap_or_default());
        self.missing.push(value.is_none());
    }

    /// All results, with an empty word for each missing one.
    pub fn values(&self) -> &OwnedArgs {
        &self.values
    }

    /// The result of the lookup with this number.
    pub fn get(&self, number: usize) -> Option<&[u8]> {
        if self.missing.get(number).copied().unwrap_or(true) {
            return None;
        }
        self.values.as_args().get(number)
    }
}

/// Runs the lookups in `words`. A key of another type counts as missing.
pub fn look(context: &mut ShardContext<'_>, words: &Args<'_>) -> Found {
    let mut found = Found::default();
    let now = context.due_by();
    for at in (0..words.len()).step_by(WIDTH) {
        if at % (AHEAD * WIDTH) == 0 {
            let batch = at..(at + AHEAD * WIDTH).min(words.len());
            context.prefetch(batch.step_by(WIDTH).map(|at| words.at(at)));
        }
        let (key, field) = (words.at(at), words.get(at + 1).unwrap_or_default());
        match context.read(key).map(|entry| entry.value()) {
            Some(ValueRef::String(string)) if field.is_empty() => {
                found.push(Some(string.bytes(&mut IntBuffer::new())))
            }
            Some(ValueRef::Hash(hash)) if !field.is_empty() => match hash.get(field, now) {
                Some(value) => value.with_bytes(|value| found.push(Some(value))),
                None => {
                    found.push(None);
                    context.expire_field(key, field);
                }
            },
            _ => found.push(None),
        }
    }
    found
}

//! Sums up sampled keys by their prefixes. A prefix is shown if it has much memory, so IDs need no rule.

use crate::http::readable::readable;
use serde_json::{Value, json};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

/// Bytes of a key in which prefixes are searched.
const MAX_PREFIX_BYTES: usize = 64;
/// Number of levels of the tree, below its root.
const MAX_DEPTH: usize = 3;
/// A prefix needs one in this many of all bytes.
const SMALLEST_PART: u64 = 100;

struct Sample {
    /// Position of its longest prefix in [`Samples::names`].
    name: Range<u32>,
    kind: &'static str,
    /// The memory and the number of keys that it stands for.
    bytes: u64,
    keys: f32,
}

/// Sampled keys.
pub(super) struct Samples {
    all: Vec<Sample>,
    names: Vec<u8>,
}

/// The lengths of a key's prefixes. Other separators count only after the last colon, as they often are part of a name before it.
fn prefix_ends(key: &[u8]) -> impl DoubleEndedIterator<Item = usize> {
    let last_colon = key.iter().rposition(|byte| *byte == b':');
    let is_separator = move |at: usize| {
        key[at] == b':' || b"/_.-|#".contains(&key[at]) && last_colon.is_none_or(|colon| at > colon)
    };
    (1..=key.len()).filter(move |end| is_separator(end - 1))
}

impl Samples {
    /// Reserves memory, so that no core has to copy it.
    pub(super) fn with_capacity(count: usize) -> Self {
        Samples {
            all: Vec::with_capacity(count),
            names: Vec::with_capacity(count * MAX_PREFIX_BYTES / 2),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    pub(super) fn add(&mut self, key: &[u8], kind: &'static str, bytes: u64, keys: f32) {
        let (key, start) = (
            &key[..key.len().min(MAX_PREFIX_BYTES)],
            self.names.len() as u32,
        );
        self.names
            .extend_from_slice(&key[..prefix_ends(key).next_back().unwrap_or(0)]);
        self.all.push(Sample {
            name: start..self.names.len() as u32,
            kind,
            bytes,
            keys,
        });
    }

    /// The empty prefix, with the longer ones as its children.
    pub(super) fn tree(&self) -> Value {
        let all = Vec::from_iter(&self.all);
        self.node(b"", &all, 0, bytes_of(&all) / SMALLEST_PART)
    }

    fn node(&self, prefix: &[u8], samples: &[&Sample], depth: usize, least: u64) -> Value {
        let (mut types, mut groups) = (
            BTreeMap::<&str, u64>::new(),
            BTreeMap::<&[u8], Vec<&Sample>>::new(),
        );
        for sample in samples {
            *types.entry(sample.kind).or_default() += sample.bytes;
            let name = &self.names[sample.name.start as usize..sample.name.end as usize];
            if let Some(end) =
                prefix_ends(name).find(|end| *end > prefix.len() && depth < MAX_DEPTH)
            {
                groups.entry(&name[..end]).or_default().push(sample);
            }
        }
        let mut groups = Vec::from_iter(groups.into_iter().filter(|it| bytes_of(&it.1) >= least));
        if let [(longer, all)] = &groups[..]
            && all.len() == samples.len()
            && depth > 0
        {
            return self.node(longer, all, depth, least);
        }
        groups.sort_by_cached_key(|it| Reverse(bytes_of(&it.1)));
        json!({
            "prefix": readable(prefix),
            "bytes": bytes_of(samples),
            "keys": samples.iter().map(|it| f64::from(it.keys)).sum::<f64>().round() as u64,
            "types": types,
            "children": Value::from_iter(groups.iter().map(|(prefix, all)| self.node(prefix, all, depth + 1, least))),
        })
    }
}

fn bytes_of(samples: &[&Sample]) -> u64 {
    samples.iter().map(|it| it.bytes).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outline(node: &Value) -> String {
        let children = node["children"].as_array().unwrap().iter().map(outline);
        format!(
            "({}{}{})",
            node["prefix"].as_str().unwrap(),
            node["bytes"],
            String::from_iter(children)
        )
    }

    #[test]
    fn prefixes_end_before_ids_and_skip_levels_without_a_choice() {
        let mut samples = Samples::with_capacity(0);
        for id in 0..1000 {
            for (form, bytes) in [
                ("my-app:v1:user:#:name", 4),
                ("my-app:v1:cart:#", 3),
                ("task-meta-#", 2),
                ("#", 1),
            ] {
                samples.add(
                    form.replace('#', &id.to_string()).as_bytes(),
                    "string",
                    bytes,
                    1.0,
                );
            }
        }
        assert_eq!(
            outline(&samples.tree()),
            "(10000(my-app:v1:7000(my-app:v1:user:4000)(my-app:v1:cart:3000))(task-meta-2000))"
        );
    }
}

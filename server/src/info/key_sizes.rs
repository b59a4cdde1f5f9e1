//! `# Keysizes`: histograms of the sizes of values. They are counted on demand, in slices between commands, so writes pay nothing.

use std::collections::BTreeMap;
use std::sync::Arc;

use engine::key::slot::Slot;
use engine::keyspace::cold::Outline;
use engine::shard::{DbIndex, Shard};

use super::{Report, Text};
use crate::core::ServerCore;
use crate::core::context::CoreContext;

/// Number of steps of a scan that a core takes at once.
const SLICE: usize = 256;

/// Numbers of keys: by database and name of the histogram, then by the number of bits of their size.
#[derive(Debug, Default)]
pub(crate) struct KeySizes(BTreeMap<(u32, &'static str), [u64; 65]>);

/// Database and cursor at which a core continues; None at its end.
type Position = Option<(u32, u64)>;
type Then = Box<dyn FnOnce(&mut ServerCore, KeySizes)>;

impl KeySizes {
    fn histogram(&mut self, name: (u32, &'static str)) -> &mut [u64; 65] {
        self.0.entry(name).or_insert([0; 65])
    }

    fn add(&mut self, db: u32, value: Outline) {
        let name = match value.type_name {
            "string" => "strings_sizes",
            "list" => "lists_items",
            "set" => "sets_items",
            "zset" => "zsets_items",
            "hash" => "hashes_items",
            _ => return,
        };
        self.histogram((db, name))[(usize::BITS - value.len.leading_zeros()) as usize] += 1;
    }

    fn add_slice(&mut self, shard: &Shard, from: Position) -> Position {
        let (mut db, mut cursor) = from?;
        for _ in 0..SLICE {
            cursor = shard
                .database(DbIndex(db))
                .scan(cursor, Slot::COUNT, &mut |entry| {
                    self.add(db, entry.outline())
                });
            if cursor == 0 {
                db = Some(db + 1).filter(|next| *next < shard.limits.databases)?;
            }
        }
        Some((db, cursor))
    }
}

/// Counts the keys of all cores, and calls `then`.
pub(crate) fn count_key_sizes(context: &mut CoreContext, then: Then) {
    let positions = vec![Some((0, 0)); context.engine.active().len()];
    count_from(context, positions.into(), KeySizes::default(), then);
}

fn count_from(
    context: &mut CoreContext,
    positions: Arc<[Position]>,
    mut sum: KeySizes,
    then: Then,
) {
    let slice = move |core: &mut ServerCore| {
        let mut sizes = KeySizes::default();
        (
            sizes.add_slice(
                core.context.engine.shard_ref(),
                // Cores without partitions come last, and have nothing to count.
                positions
                    .get(core.context.me().index())
                    .copied()
                    .flatten()
                    .filter(|_| core.context.me().0 < core.context.engine.placement().shards()),
            ),
            sizes,
        )
    };
    context.ask_each(slice, move |core, slices| {
        let (positions, slices): (Vec<Position>, Vec<KeySizes>) = slices.into_iter().unzip();
        for (name, counts) in slices.into_iter().flat_map(|sizes| sizes.0) {
            sum.histogram(name)
                .iter_mut()
                .zip(counts)
                .for_each(|(sum, count)| *sum += count);
        }
        match positions.iter().all(Option::is_none) {
            true => then(core, sum),
            false => count_from(&mut core.context, positions.into(), sum, then),
        }
    });
}

pub(super) fn write(report: &Report, text: &mut Text) {
    let bucket = |(bits, count): (usize, &u64)| match bits.checked_sub(1) {
        None => format!("0={count}"),
        Some(power) => format!(
            "{}{}={count}",
            1 << (power % 10),
            ["", "K", "M", "G", "T", "P", "E"][power / 10]
        ),
    };
    for ((db, name), counts) in &report.key_sizes.0 {
        let buckets: Vec<String> = counts
            .iter()
            .enumerate()
            .filter(|(_, count)| **count > 0)
            .map(bucket)
            .collect();
        text.line(&format!("db{db}_distrib_{name}"), buckets.join(","));
    }
}

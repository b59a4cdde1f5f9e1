//! `# Keysizes`: histograms of the sizes of values.

use super::Report;
use super::text::Text;
use engine::keyspace::sizes::SizedType;

const HISTOGRAMS: [(&str, &[SizedType]); 5] = [
    ("strings_sizes", &[SizedType::String]),
    ("lists_items", &[SizedType::List]),
    ("sets_items", &[SizedType::Set]),
    ("zsets_items", &[SizedType::SortedSet]),
    ("hashes_items", &[SizedType::Hash, SizedType::ExpiringHash]),
];

fn bucket((bits, count): (usize, isize)) -> String {
    match bits.checked_sub(1) {
        None => format!("0={count}"),
        Some(power) => format!(
            "{}{}={count}",
            1 << (power % 10),
            ["", "K", "M", "G", "T", "P", "E"][power / 10]
        ),
    }
}

pub(super) fn write(report: &Report, text: &mut Text) {
    for (db, sizes) in &report.sum.key_sizes {
        for (name, types) in HISTOGRAMS {
            let buckets: Vec<_> = sizes
                .histogram(types)
                .enumerate()
                .filter(|it| it.1 > 0)
                .map(bucket)
                .collect();
            if !buckets.is_empty() {
                text.line(&format!("db{db}_distrib_{name}"), buckets.join(","));
            }
        }
    }
}

//! FT.INFO. RedisVL reads the definition and the fields by position, so their order is that of Redis.

use data::resp::reply::{Protocol, ReplyWriter};
use data::resp::value::Value;

use super::Cursors;
use super::cursors::MAX_OF_INDEX;
use crate::SharedIndex;
use crate::arguments::name_of;
use crate::index::{Contents, Failures, Values};
use crate::schema::*;

/// Clients expect these figures of structures that we don't have.
const ABSENT_FIGURES: [&str; 9] = [
    "offset_vectors_sz_mb",
    "sortable_values_size_mb",
    "key_table_size_mb",
    "geoshapes_sz_mb",
    "offsets_per_term_avg",
    "offset_bits_per_record_avg",
    "total_indexing_time",
    "tag_overhead_sz_mb",
    "text_overhead_sz_mb",
];
/// The same for the collector of garbage.
const COLLECTOR_FIGURES: [&str; 7] = [
    "bytes_collected",
    "total_ms_run",
    "total_cycles",
    "average_cycle_time_ms",
    "last_run_time_ms",
    "gc_numeric_trees_missed",
    "gc_blocks_denied",
];

/// The figures that are summed over all nodes.
#[derive(Clone, Copy)]
enum Sum {
    Nodes,
    Scanning,
    ScannedPermille,
    Uses,
    Documents,
    Ids,
    Terms,
    Records,
    Unlinked,
    Bytes,
    DocumentBytes,
    VectorBytes,
}

#[derive(Default)]
pub(super) struct Report {
    pub sums: [u64; Sum::VectorBytes as usize + 1],
    pub failures: Failures,
}

type Pairs = Vec<(&'static str, Value)>;

fn map(pairs: Pairs) -> Value {
    Value::Map(
        pairs
            .into_iter()
            .map(|(name, value)| (Value::status(name), value))
            .collect(),
    )
}

fn count(count: usize) -> Value {
    Value::Integer(count as i64)
}

fn list(texts: impl IntoIterator<Item: AsRef<[u8]>>) -> Value {
    Value::Array(texts.into_iter().map(Value::bulk).collect())
}

impl Report {
    pub(super) fn add(&mut self, other: Report) {
        self.sums
            .iter_mut()
            .zip(other.sums)
            .for_each(|(sum, more)| *sum = sum.saturating_add(more));
        self.add_failures(&other.failures);
    }

    fn add_failures(&mut self, other: &Failures) {
        let count = self.failures.count.saturating_add(other.count);
        if other.count > 0 && other.last_stamp >= self.failures.last_stamp {
            self.failures.clone_from(other);
        }
        self.failures.count = count;
    }

    /// The figures of this node, whose index has read this share of the existing keys, or with None all.
    pub(super) fn of(
        contents: &Contents,
        documents: usize,
        shared: &SharedIndex,
        scanned_share: Option<f32>,
    ) -> Report {
        let mut report = Report {
            failures: contents.failures.clone(),
            ..Report::default()
        };
        let mut add = |sum: Sum, more: usize| report.sums[sum as usize] += more as u64;
        add(Sum::Nodes, 1);
        add(Sum::Scanning, scanned_share.map_or(0, |_| 1));
        add(
            Sum::ScannedPermille,
            scanned_share.map_or(1000, |share| (share * 999.0) as usize),
        );
        add(Sum::Uses, shared.queries() as usize);
        add(Sum::Documents, documents);
        add(Sum::Ids, contents.documents.keys.end() as usize);
        add(Sum::Terms, contents.texts.words.terms.len());
        add(Sum::Records, contents.texts.words.records);
        add(Sum::Unlinked, contents.unlinked());
        add(Sum::Bytes, contents.bytes());
        add(Sum::DocumentBytes, contents.documents.bytes());
        for field in &contents.fields {
            match &field.values {
                Values::Tags(tags) => add(Sum::Records, tags.records),
                Values::Numbers(numbers) => add(Sum::Records, numbers.by_value.len()),
                Values::Vectors(vectors) => add(Sum::VectorBytes, vectors.bytes()),
                Values::Elsewhere => {}
            }
        }
        report
    }

    pub(super) fn write(&self, index: &Index, cursors: &Cursors, out: &mut ReplyWriter<'_>) {
        let definition = &index.definition;
        let attributes = definition
            .fields
            .iter()
            .map(|field| attribute(field, out.protocol()));
        let mut pairs = vec![
            ("index_name", Value::bulk(&definition.name)),
            (
                "index_options",
                list(definition.hints.iter().map(|hint| name_of(&HINTS, *hint))),
            ),
            ("index_definition", rule(definition)),
            ("attributes", Value::Array(attributes.collect())),
        ];
        pairs.extend(self.figures());
        let idle = cursors.count(None);
        let cursor_stats = vec![
            ("global_idle", count(idle)),
            ("global_total", count(idle)),
            ("index_capacity", count(MAX_OF_INDEX)),
            ("index_total", count(cursors.count(Some(index.serial)))),
        ];
        pairs.push(("cursor_stats", map(cursor_stats)));
        let failures = &self.failures;
        let last = |text: &[u8]| Value::bulk(if failures.count > 0 { text } else { b"N/A" });
        let errors = vec![
            ("indexing failures", Value::Integer(failures.count as i64)),
            ("last indexing error", last(&failures.last_error)),
            ("last indexing error key", last(&failures.last_key)),
        ];
        pairs.push(("Index Errors", map(errors)));
        pairs.extend(ABSENT_FIGURES.map(|name| (name, Value::Double(0.0))));
        if let Some(words) = &definition.stop_words {
            pairs.push(("stopwords_list", list(words)));
        }
        pairs.push((
            "gc_stats",
            map(COLLECTOR_FIGURES
                .map(|name| (name, Value::Double(0.0)))
                .into()),
        ));
        map(pairs).write(out);
    }

    fn figures(&self) -> Pairs {
        let sum = |sum: Sum| self.sums[sum as usize] as f64;
        let integer = |sum: Sum| Value::Integer(self.sums[sum as usize] as i64);
        let megabytes = |bytes: f64| Value::Double(bytes / 1048576.0);
        let mean = |total: f64, of: Sum| Value::Double(total / sum(of).max(1.0));
        let inverted = sum(Sum::Bytes) - sum(Sum::DocumentBytes) - sum(Sum::VectorBytes);
        vec![
            ("num_docs", integer(Sum::Documents)),
            ("max_doc_id", integer(Sum::Ids)),
            ("num_terms", integer(Sum::Terms)),
            ("num_records", integer(Sum::Records)),
            ("inverted_sz_mb", megabytes(inverted)),
            ("vector_index_sz_mb", megabytes(sum(Sum::VectorBytes))),
            ("doc_table_size_mb", megabytes(sum(Sum::DocumentBytes))),
            ("total_index_memory_sz_mb", megabytes(sum(Sum::Bytes))),
            (
                "records_per_doc_avg",
                mean(sum(Sum::Records), Sum::Documents),
            ),
            ("bytes_per_record_avg", mean(inverted, Sum::Records)),
            (
                "hash_indexing_failures",
                Value::Integer(self.failures.count as i64),
            ),
            (
                "indexing",
                Value::Integer((sum(Sum::Scanning) > 0.0).into()),
            ),
            (
                "percent_indexed",
                mean(sum(Sum::ScannedPermille) / 1000.0, Sum::Nodes),
            ),
            ("unlinked_vectors", integer(Sum::Unlinked)),
            ("number_of_uses", integer(Sum::Uses)),
            ("cleaning", count(0)),
            ("total_inverted_index_blocks", count(0)),
        ]
    }
}

fn rule(definition: &Definition) -> Value {
    let [filter, language, score, payload] = definition
        .optional_texts()
        .map(|(name, text)| Some((name, Value::bulk(text.as_ref()?))));
    let pairs = [
        Some((
            "key_type",
            Value::status(if definition.is_json { "JSON" } else { "HASH" }),
        )),
        Some(("prefixes", list(&definition.prefixes))),
        filter,
        (definition.language.number() > 0).then(|| {
            (
                "default_language",
                Value::status(definition.language.name()),
            )
        }),
        language,
        Some(("default_score", Value::Double(definition.score))),
        score,
        payload,
    ];
    map(pairs.into_iter().flatten().collect())
}

fn attribute(field: &Field, protocol: Protocol) -> Value {
    let mut pairs = vec![
        ("identifier", Value::bulk(&field.path)),
        ("attribute", Value::bulk(&field.name)),
        ("type", Value::status(field.type_name())),
    ];
    let mut flags = Vec::new();
    match field.kind {
        Kind::Text { weight } => pairs.push(("WEIGHT", Value::Double(weight))),
        Kind::Tag {
            separator,
            keeps_case,
        } => {
            pairs.push(("SEPARATOR", Value::bulk(separator.as_slice())));
            flags.extend(keeps_case.then(|| Value::status("CASESENSITIVE")));
        }
        Kind::Vector(shape) => {
            pairs.extend([
                (
                    "algorithm",
                    Value::status(name_of(&ALGORITHMS, shape.algorithm)),
                ),
                ("data_type", Value::status(name_of(&SCALARS, shape.scalar))),
                ("dim", count(shape.dimensions)),
                (
                    "distance_metric",
                    Value::status(name_of(&METRICS, shape.metric)),
                ),
            ]);
            match shape.algorithm {
                Algorithm::Flat => {}
                Algorithm::Hnsw => pairs.extend([
                    ("M", count(shape.degree)),
                    ("ef_construction", count(shape.ef_construction)),
                ]),
                Algorithm::Vamana => pairs.extend([
                    ("graph_max_degree", count(2 * shape.degree)),
                    ("construction_window_size", count(shape.ef_construction)),
                    ("compression", Value::status("NO_COMPRESSION")),
                ]),
            }
        }
        Kind::Numeric | Kind::Geo | Kind::GeoShape { .. } => {}
    }
    flags.extend(
        FLAGS
            .iter()
            .filter(|(_, flag)| field.has(*flag))
            .map(|(name, _)| Value::status(*name)),
    );
    match protocol {
        Protocol::Resp2 => Value::Array(
            pairs
                .into_iter()
                .flat_map(|(name, value)| [Value::status(name), value])
                .chain(flags)
                .collect(),
        ),
        Protocol::Resp3 => map([pairs, vec![("flags", Value::Array(flags))]].concat()),
    }
}

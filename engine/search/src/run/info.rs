//! FT.INFO. RedisVL reads the definition and the fields by position, so their order is that of Redis.

use data::resp::reply::{Protocol, ReplyWriter};
use data::resp::value::Value;

use super::cursors::MAX_OF_INDEX;
use super::{Cursors, Readiness};
use crate::Store;
use crate::arguments::name_of;
use crate::index::{Failures, Values};
use crate::schema::*;

/// The figures that are summed over all stores.
#[derive(Clone, Copy)]
enum Sum {
    Stores,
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

    pub(super) fn count(&mut self, store: &Store, serial: Serial, readiness: Readiness) {
        let mut add = |sum: Sum, more: usize| self.sums[sum as usize] += more as u64;
        add(Sum::Stores, 1);
        add(Sum::Scanning, usize::from(readiness != Readiness::Ready));
        add(
            Sum::ScannedPermille,
            match readiness {
                Readiness::Ready => 1000,
                Readiness::Behind(share)
                | Readiness::Waiting(share)
                | Readiness::Starved(share) => (share * 999.0) as usize,
            },
        );
        add(
            Sum::Uses,
            store.uses.get(&serial).map_or(0, |it| it.0 as usize),
        );
        let Some(part) = store.part(serial) else {
            return;
        };
        add(Sum::Documents, part.documents.len());
        add(Sum::Ids, part.documents.keys.end() as usize);
        add(Sum::Terms, part.words.terms.ids().len());
        add(Sum::Records, part.words.records);
        add(Sum::Unlinked, part.unlinked());
        add(Sum::Bytes, part.bytes());
        add(Sum::DocumentBytes, part.documents.bytes());
        for (values, _) in &part.fields {
            match values {
                Values::Tags(tags) => add(Sum::Records, tags.records),
                Values::Numbers(numbers) => add(Sum::Records, numbers.by_value.len()),
                Values::Vectors(vectors) => add(Sum::VectorBytes, vectors.bytes()),
                Values::Elsewhere => {}
            }
        }
        self.add_failures(&part.failures);
    }

    pub(super) fn write(&self, index: &Index, cursors: &Cursors, out: &mut ReplyWriter<'_>) {
        let (definition, failures) = (&index.definition, &self.failures);
        let (sum, integer) = (
            |sum: Sum| self.sums[sum as usize] as f64,
            |sum: Sum| Value::Integer(self.sums[sum as usize] as i64),
        );
        let (megabytes, mean) = (
            |bytes: f64| Value::Double(bytes / 1048576.0),
            |total: f64, of: Sum| Value::Double(total / sum(of).max(1.0)),
        );
        let last = |text: &[u8]| Value::bulk(if failures.count > 0 { text } else { b"N/A" });
        let (inverted, idle) = (
            sum(Sum::Bytes) - sum(Sum::DocumentBytes) - sum(Sum::VectorBytes),
            cursors.count(None),
        );
        let mut pairs = vec![
            ("index_name", Value::bulk(&definition.name)),
            (
                "index_options",
                list(definition.hints.iter().map(|it| name_of(&HINTS, *it))),
            ),
            ("index_definition", rule(definition)),
            (
                "attributes",
                Value::Array(
                    definition
                        .fields
                        .iter()
                        .map(|it| attribute(it, out.protocol()))
                        .collect(),
                ),
            ),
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
                Value::Integer(failures.count as i64),
            ),
            ("indexing", count(usize::from(sum(Sum::Scanning) > 0.0))),
            (
                "percent_indexed",
                mean(sum(Sum::ScannedPermille) / 1000.0, Sum::Stores),
            ),
            ("unlinked_vectors", integer(Sum::Unlinked)),
            ("number_of_uses", integer(Sum::Uses)),
            ("cleaning", count(0)),
            ("total_inverted_index_blocks", count(0)),
            (
                "cursor_stats",
                map(vec![
                    ("global_idle", count(idle)),
                    ("global_total", count(idle)),
                    ("index_capacity", count(MAX_OF_INDEX)),
                    ("index_total", count(cursors.count(Some(index.serial)))),
                ]),
            ),
            (
                "Index Errors",
                map(vec![
                    ("indexing failures", Value::Integer(failures.count as i64)),
                    ("last indexing error", last(&failures.last_error)),
                    ("last indexing error key", last(&failures.last_key)),
                ]),
            ),
        ];
        // Clients expect these figures of structures that we don't have.
        let absent = [
            "offset_vectors_sz_mb",
            "sortable_values_size_mb",
            "key_table_size_mb",
            "geoshapes_sz_mb",
            "offsets_per_term_avg",
            "offset_bits_per_record_avg",
            "total_indexing_time",
        ];
        pairs.extend(absent.map(|name| (name, Value::Double(0.0))));
        pairs.extend(
            definition
                .stop_words
                .as_ref()
                .map(|it| ("stopwords_list", list(it))),
        );
        map(pairs).write(out);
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
            .filter(|it| field.has(it.1))
            .map(|it| Value::status(it.0)),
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

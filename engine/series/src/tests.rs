//! Seeded tests of the codec, the parsers and the index. `tests/real/types` compares whole commands with a model.

use std::sync::Arc;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;

use crate::chunk::{Chunk, Form, Head, pack};
use crate::cursor::{Chunks, StoredChunk};
use crate::directory::Directory;
use crate::filter::Filter;
use crate::index::Index;
use crate::options::{self, Request};
use crate::range::{Direction, Reader};
use crate::settings::{Labels, Policy, Relations, Settings, Tuning};
use crate::{MAX_TIME, Sample, Span};

impl Chunks for Vec<Chunk> {
    fn chunk_from(&self, time: u64) -> Option<&dyn StoredChunk> {
        Some(self.iter().find(|chunk| chunk.head.last.time >= time)?)
    }

    fn chunk_until(&self, time: u64) -> Option<&dyn StoredChunk> {
        Some(self.iter().rfind(|chunk| chunk.head.first.time <= time)?)
    }

    fn retained(&self) -> Span {
        Span {
            from: self[0].head.first.time,
            to: self[self.len() - 1].head.last.time,
        }
    }
}

fn words_of(line: &str) -> Vec<&[u8]> {
    line.split_whitespace().map(str::as_bytes).collect()
}

fn packed(samples: &[Sample], form: Form) -> Vec<Chunk> {
    let mut chunks = Vec::new();
    pack(samples, form, 48, &mut chunks);
    chunks
}

fn bits_of(samples: &[Sample]) -> Vec<[u64; 2]> {
    samples
        .iter()
        .map(|sample| [sample.time, sample.value.to_bits()])
        .collect()
}

fn samples() -> impl Strategy<Value = Vec<Sample>> {
    let time = (0..=MAX_TIME, 0..64).prop_map(|(time, shift)| time >> shift);
    let value = prop_oneof![
        (0..9).prop_map(f64::from),
        any::<u64>().prop_map(f64::from_bits),
        Just(f64::NAN)
    ];
    proptest::collection::btree_map(prop_oneof![time, Just(MAX_TIME)], value, 1..60).prop_map(
        |all| {
            all.into_iter()
                .map(|(time, value)| Sample { time, value })
                .collect()
        },
    )
}

#[test]
fn the_bits_are_those_of_redistimeseries() {
    let samples = [(3, 2.0), (5, 7.0), (13, 3.0), (14, 9.0), (16, 5.0)]
        .map(|(time, value)| Sample { time, value });
    let Chunk { head, data } = &packed(&samples, Form::Compressed)[0];
    assert_eq!(data[..10], *b"\x89\x97\xf0L-\xaf\x88Zh\x03");
    assert_eq!(
        (head.bits, head.step, head.leading, head.trailing),
        (74, 2, 10, 49)
    );
}

#[test]
fn a_pair_leaves_the_directory_with_its_last_registration() {
    let directory = Arc::new(Directory::default());
    let mut index = Index::default();
    let planned = directory.register(b"source", b"target");
    let relations = Relations {
        source: Some(b"source"[..].into()),
        rules: Vec::new(),
    };
    index.set(
        &Arc::new(Settings {
            key: b"target"[..].into(),
            relations: Some(relations.into()),
            ..Settings::default()
        }),
        &directory,
    );
    drop(planned);
    let mut related = Vec::new();
    directory.related(b"source", &mut related);
    index.remove(b"target");
    directory.related(b"source", &mut related);
    assert_eq!(related, [b"target"[..].into()]);
    assert!(directory.is_empty() && index.bytes() == 0);
}

/// The buckets of a range in ascending order, as text, since NaN does not equal itself. No step may pass many chunks.
fn buckets_of(samples: &[Sample], line: &str, direction: Direction) -> Vec<String> {
    let chunks = packed(samples, Form::Plain);
    let range = options::range(&words_of(line), direction).unwrap();
    let mut reader = Reader::new(&range, &chunks, 3000);
    while let Some(work) = reader.step(&range, &chunks).unwrap() {
        assert!(work < 20_000, "{work}");
    }
    let values = reader.table.values.chunks(range.aggregators().len());
    let mut rows = Vec::from_iter(
        reader
            .table
            .times
            .iter()
            .zip(values)
            .map(|(time, values)| format!("{time} {values:?}")),
    );
    if direction == Direction::Reverse {
        rows.reverse();
    }
    rows
}

#[test]
fn a_long_run_of_nan_is_passed_in_steps() {
    let value = |time| {
        if time % 3000 == 0 {
            time as f64
        } else {
            f64::NAN
        }
    };
    let samples = Vec::from_iter((0..=3000).map(|time| Sample {
        time,
        value: value(time),
    }));
    let line = "1500 1504 aggregation last,twa,countnan 10 empty";
    assert_eq!(
        buckets_of(&samples, line, Direction::Forward),
        ["1500 [0.0, 1502.0, 5.0]"]
    );
    let range = options::range(&words_of(line), Direction::Forward).unwrap();
    assert!(range.may_exceed(&packed(&samples, Form::Plain), 100));
}

#[test]
fn a_search_begins_for_each_label_of_an_index_and_for_no_other() {
    let mut index = Index::default();
    let directory = Arc::default();
    for present in [0..3000, 2900..3000, 2000..5000, 7..8, 0..0] {
        for number in 0..5000 {
            let key = number.to_string().into_bytes();
            if present.contains(&number) {
                let labels = Labels::new(&[b"all", b"1", b"id", &key]);
                index.set(
                    &Arc::new(Settings {
                        key: key.into(),
                        labels,
                        ..Settings::default()
                    }),
                    &directory,
                );
            } else {
                index.remove(&key);
            }
        }
        let begins = |number: &usize| {
            let filter = Filter::parse(&words_of(&format!("all=1 id={number}"))).unwrap();
            index.begin_search(&filter).is_some()
        };
        assert!(present.clone().all(|number| begins(&number)));
        let in_vain = (0..5000).filter(begins).count() - present.len();
        assert_eq!(in_vain, 0, "{present:?}");
    }
}

const PHRASES: &[&str] = &[
    "-",
    "+",
    "0",
    "7",
    "-1",
    "nan",
    "9223372036854775807",
    "count",
    "align",
    "aggregation",
    "aggregation twa,last",
    "empty",
    "buckettimestamp",
    "filter",
    "filter_by_ts",
    "filter_by_value",
    "a=(",
    "a=b",
    "groupby",
    "reduce",
    "selected_labels",
    "labels",
    "ignore",
    "encoding",
    "retention",
    "chunk_size",
];

proptest! {
    #[test]
    fn a_spliced_chunk_equals_a_new_one(all in samples(), late in 1..60_usize, replaces: bool) {
        let whole = |samples: &[Sample]| {
            let mut chunks = Vec::new();
            pack(samples, Form::Compressed, 4096, &mut chunks);
            chunks.remove(0)
        };
        let late = late % all.len();
        let mut former = all.clone();
        if replaces || late + 1 == all.len() {
            former[late].value = 0.1;
        } else {
            former.remove(late);
        }
        let old = whole(&former);
        let new = whole(&all);
        let splice = |max_bytes| Chunk::spliced(&old.head, &old.data, all[late], Policy::Last, max_bytes);
        if late == 0 {
            prop_assert!(splice(4096).is_none());
        } else if !all[late].value.is_nan() {
            prop_assert!(splice(new.data.len() - 8).is_none());
            let spliced = splice(new.data.len()).unwrap();
            // As text, since NaN does not equal itself.
            prop_assert_eq!(format!("{spliced:?}"), format!("{new:?}"));
        }
    }

    #[test]
    fn samples_come_back_from_their_chunks(samples in samples(), form in select(&[Form::Compressed, Form::Plain])) {
        let mut all = Vec::new();
        for chunk in packed(&samples, form) {
            let mut own = Vec::new();
            let loaded = Chunk::checked(&chunk.head, &chunk.data, &mut own).unwrap();
            prop_assert_eq!(format!("{loaded:?}"), format!("{chunk:?}"));
            all.extend(own);
        }
        prop_assert_eq!(bits_of(&all), bits_of(&samples));
    }

    #[test]
    fn any_accepted_bytes_take_a_further_sample(data in vec(any::<u8>(), 0..40), count in 0..5_u32) {
        let claimed = Head { count, ..Head::new(Sample::default(), Form::Compressed) };
        let mut samples = Vec::new();
        if let Some(mut chunk) = Chunk::checked(&claimed, &data, &mut samples) {
            let next = Sample { time: chunk.head.last.time + 1, value: 1.5 };
            prop_assert!(chunk.push(next, 4096));
            samples.push(next);
            let mut decoded = Vec::new();
            chunk.head.decode(&chunk.data, &mut decoded);
            prop_assert_eq!(bits_of(&decoded), bits_of(&samples));
        }
    }

    #[test]
    fn options_in_any_case_mean_the_same(phrases in vec(select(PHRASES), 0..9)) {
        let line = format!("0 + {}", phrases.join(" "));
        let [lower, upper] = [line.clone(), line.to_uppercase()].map(|line| {
            let words = words_of(&line);
            let request = Request::parse(&words, Some(Direction::Forward));
            (request.err(), options::tuning(&words, Tuning::USUAL), options::labels(&words).err())
        });
        prop_assert_eq!(lower, upper);
    }

    #[test]
    fn a_reversed_range_has_the_same_buckets(samples in samples(), shift in 0..63, alignment in 0..=MAX_TIME, empty in select(&["", "empty"])) {
        let chunks = packed(&samples, Form::Compressed);
        let line = format!("5 + align {alignment} aggregation twa,last,countall {} {empty}", MAX_TIME >> shift);
        let [forward, reverse] = [Direction::Forward, Direction::Reverse].map(|direction| {
            let range = options::range(&words_of(&line), direction).unwrap();
            let mut reader = Reader::new(&range, &chunks, 3000);
            while reader.step(&range, &chunks).ok()?.is_some() {}
            let counted: f64 = reader.table.values.chunks(3).map(|row| row[2]).sum();
            assert_eq!(counted as usize, samples.iter().filter(|sample| sample.time >= 5).count());
            let rows = reader.table.times.iter().zip(reader.table.values.chunks(3));
            Some(rows.map(|row| format!("{row:?}")).collect::<Vec<_>>())
        });
        prop_assert_eq!(forward, reverse.map(|rows| rows.into_iter().rev().collect()));
    }

    #[test]
    fn empty_buckets_and_those_of_nan_are_filled_up_to_the_ends_of_a_range(
        values in proptest::collection::btree_map(21..180_u64, select(&[1.0, 2.0, 5.0, f64::NAN, f64::NAN, f64::NAN]), 0..30),
        first in 0..40_u64,
        count in 1..20_u64,
        direction in select(&[Direction::Forward, Direction::Reverse]),
    ) {
        let all = Vec::from_iter([(20, 3.0)].into_iter().chain(values).chain([(180, 4.0)]).map(|(time, value)| Sample { time, value }));
        let numbers = Vec::from_iter(all.iter().copied().filter(|sample| !sample.value.is_nan()));
        let expected = (first.max(4)..(first + count).min(37)).map(|bucket| {
            let last = numbers.iter().rfind(|sample| sample.time / 5 <= bucket).unwrap().value;
            let count = numbers.iter().filter(|sample| sample.time / 5 == bucket).count();
            format!("{} {:?}", 5 * bucket, [last, count as f64])
        });
        let line = |aggregators| format!("{} {} aggregation {aggregators} 5 empty", 5 * first, 5 * (first + count) - 1);
        prop_assert_eq!(buckets_of(&all, &line("last,count"), direction), Vec::from_iter(expected));
        prop_assert_eq!(buckets_of(&all, &line("twa"), direction), buckets_of(&numbers, &line("twa"), Direction::Forward));
    }

    #[test]
    fn a_sample_that_is_filtered_out_has_no_weight(values in vec(0..9, 0..200), duration in 1..20, direction in select(&[Direction::Forward, Direction::Reverse])) {
        let all = [&[1], &values[..], &[2]].concat().into_iter().zip(0..).map(|(value, time)| Sample { time, value: value.into() });
        let line = format!("- + filter_by_value 1 2 aggregation twa,last {duration} empty");
        let range = options::range(&words_of(&line), direction).unwrap();
        let [filtered, without] = [0.0..9.0, 1.0..3.0].map(|stored| {
            let chunks = packed(&Vec::from_iter(all.clone().filter(|sample| stored.contains(&sample.value))), Form::Plain);
            let mut reader = Reader::new(&range, &chunks, 3000);
            while reader.step(&range, &chunks).unwrap().is_some() {}
            reader.table
        });
        prop_assert_eq!(filtered, without);
    }

    #[test]
    fn many_conditions_mean_the_same_as_few(labels in "a x ([abc] [xyz] ){0,4}", conditions in r"a=(x|\(x,y\)) ([abc]!?=(|y|\(\)|\(y,z\)) ){0,2}") {
        let labels = Labels::new(&words_of(&labels));
        let [few, many] = [1, 1000].map(|times| Filter::parse(&words_of(&conditions.repeat(times))).unwrap().admits(&labels));
        prop_assert_eq!(few, many);
    }

    #[test]
    fn a_search_in_steps_finds_what_the_filter_admits(
        labels in vec("([ab] [xyz] ){0,3}", 1..60),
        conditions in r"a=(x|\(x,y\))( [ab]!?=(|y|\(y,z\))){0,2}",
    ) {
        let mut index = Index::default();
        let mut model = std::collections::BTreeMap::new();
        for (number, labels) in labels.iter().enumerate() {
            let settings = Arc::new(Settings { key: [number as u8 % 40].into(), labels: Labels::new(&words_of(labels)), ..Settings::default() });
            index.set(&settings, &Arc::default());
            model.insert(settings.key.clone(), settings);
        }
        let filter = Filter::parse(&words_of(&conditions)).unwrap();
        let mut found = Vec::new();
        if let Some(mut search) = index.begin_search(&filter) {
            while !search.ids.is_empty() {
                index.search(&filter, &mut search, &mut 1, &mut found);
            }
        }
        found.sort_by(|one, other| one.key.cmp(&other.key));
        model.retain(|_, settings| filter.admits(&settings.labels));
        prop_assert!(found.iter().map(|settings| &settings.key).eq(model.keys()));
    }
}

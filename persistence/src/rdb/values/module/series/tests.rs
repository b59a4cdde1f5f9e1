//! The constants are from RedisTimeSeries 1.12.2, after
//! `TS.CREATE k CHUNK_SIZE 48 RETENTION 500 DUPLICATE_POLICY sum IGNORE 1 0.5 LABELS x y` and `TS.MADD k 5 1 k 11 2.5 k 14 -3 k 15 8`.

use engine::random::Random;
use engine::series::rule::Output;
use engine::series::settings::Policy;
use engine::series::{Sample, Span};
use engine::value::Contents;
use engine::value::series::Series;

use crate::rdb::values::module::dumps::{damaged, decoded, encoded, from_hex};

/// From a snapshot, with rules for `range`, `avg`, `first`, `var.s` and `twa` over 10 ms.
const WITH_RULES: &str = "07814d20c1f9360f10080501610241f402300202020f040000000000002040020402060200020104000000000000e03f0201\
    0501780501790205050572616e6765020a02000208020a0400000000000020400400000000000008c00503617667020a0200\
    0204020a040000000000001e40040000000000000840020005056669727374020a02000206020a0400000000000004400200\
    05057661722e73020a0200020c020a040000000000001e40040000000000d0534002030503747761020a0200020d020a0400\
    00000000801040020f040000000000002040020a0214020a020f02000203020002010230020402405a02813ff00000000000\
    000205020f0201028140200000000000000200023205309903d3ffeb836600cca70002000000000000000000000000000000\
    00000000000000000000000000000000000000000000";
/// Two chunks, of which the last has arbitrary bytes after its sample.
const UNCOMPRESSED: &str = "07814d20c1f9360f10080501750241f402300201020f040000000000002040020402060200020104000000000000e03f0201\
    0501780501790200020202050203023005300500000000000000000000000000f03f0b000000000000000000000000000440\
    0e0000000000000000000000000008c0020f0201023005300f000000000000000000000000002040af8a3c3f806e002ea6d8\
    ff00000000000000000000000000000000000000000000";

fn loaded(bytes: &[u8]) -> Option<Series> {
    match decoded(bytes)? {
        Contents::Series(series) => Some(series),
        _ => None,
    }
}

fn add(series: &mut Series, time: u64, value: f64) -> Vec<Output> {
    let compacted = series.add(Sample { time, value }, Policy::Last).unwrap();
    compacted.iter().map(|write| write.output).collect()
}

#[test]
fn series_of_redis_have_their_samples() {
    for dump in [WITH_RULES, UNCOMPRESSED] {
        let mut samples = Vec::new();
        for chunk in loaded(&from_hex(dump)).unwrap().chunks(Span::ALL) {
            chunk.head().decode(chunk.data().unwrap(), &mut samples);
        }
        assert_eq!(
            samples,
            [(5, 1.0), (11, 2.5), (14, -3.0), (15, 8.0)]
                .map(|(time, value)| Sample { time, value })
        );
    }
}

#[test]
fn rules_have_the_bytes_and_results_of_redis() {
    let dump = from_hex(WITH_RULES);
    assert_eq!(encoded(&decoded(&dump).unwrap()), dump);
    assert_eq!(
        add(&mut loaded(&dump).unwrap(), 25, 0.0),
        [11.0, 2.5, 2.5, 30.25, 3.4125].map(|value| Output::Closed(Sample { time: 10, value }))
    );
}

#[test]
fn a_loaded_rule_goes_on_like_its_original_also_with_nan() {
    let mut random = Random::new(1);
    let mut original = loaded(&from_hex(WITH_RULES)).unwrap();
    let mut copy = original.clone();
    for time in (16..900).step_by(4) {
        let value = [f64::NAN, random.below(99) as f64][random.below(2) as usize];
        assert_eq!(add(&mut copy, time, value), add(&mut original, time, value));
        copy = loaded(&encoded(&Contents::Series(copy))).unwrap();
    }
}

#[test]
fn damaged_bytes_are_refused_or_give_a_usable_series() {
    let mut random = Random::new(1);
    for dump in [WITH_RULES, UNCOMPRESSED].map(from_hex) {
        assert!((0..dump.len()).all(|len| decoded(&dump[..len]).is_none()));
        let mut usable = 0;
        for _ in 0..4000 {
            let bytes = damaged(&dump, &mut random);
            if let Some(mut series) = loaded(&bytes) {
                for time in [16, 70, 12, 900] {
                    add(&mut series, time, 1.5);
                }
                series.delete(Span::ALL.after(13)).unwrap();
                assert!(
                    decoded(&encoded(&Contents::Series(series))).is_some(),
                    "{bytes:x?}"
                );
                usable += 1;
            }
        }
        assert!((1..4000).contains(&usable));
    }
}

//! The constants are replies of RedisBloom 2.8.2 to DUMP, without the footer.

use engine::random::Random;
use engine::value::Contents;
use engine::value::sketches::{Budget, CountMin, Cuckoo, CuckooHeader, Grid, TopK};

use crate::rdb::values::module::dumps::{damaged, decoded, encoded, from_hex};

/// After `CF.RESERVE k 4 EXPANSION 2` and `CF.INSERT k ITEMS a a a a-longer-item`.
const FILTER: &str =
    "07813016e5a2898214040202020202040200020202140202020205040000c4c4020405086400c4000000000000";
/// After `CMS.INITBYDIM k 3 2` and `CMS.INCRBY k a 1 a-longer-item 2`.
const COUNTERS: &str =
    "078108c4a4f9360f1000020302020203051800000000030000000000000000000000020000000100000000";
/// After `TOPK.RESERVE k 3 4 1 1` and `TOPK.INCRBY k a 2 b 5`.
const LIST: &str = "07814e8a4af9360f100002030204020104000000000000f03f052097eddf2a05000000000000000000000017f53cf2020000\
    00000000000000000005404800000000000000000000000000000000000000000000000017f53cf201000000303a6ca68d7f\
    0000020000000000000097eddf2a01000000383a6ca68d7f00000500000000000000050100050261000502620000";
/// After `TDIGEST.CREATE k COMPRESSION 1` and `TDIGEST.ADD k 1 2 3 4 5 9`.
const DIGEST: &str = "07814c3212f9360f100004000000000000f03f04000000000000f03f04000000000000224002100203020002010400000000\
    0000184004000000000000000004000000000000f03f040000000000000c4004000000000000224004000000000000f03f04\
    000000000000104004000000000000f03f00";
/// After `TDIGEST.CREATE k` and `TDIGEST.ADD k 7`.
const LONE_OBSERVATION: &str = "07814c3212f9360f1000040000000000005940040000000000001c40040000000000001c4002426202000201020004000000\
    000000000004000000000000f03f00";

fn add(sketch: &mut Contents, item: &[u8], number: u32) {
    match sketch {
        Contents::Cuckoo(filter) => {
            _ = filter.insert(
                item,
                &mut Budget {
                    bytes: 1 << 20,
                    work: 1,
                },
            )
        }
        Contents::CountMin(sketch) => _ = sketch.add(item, number.into()),
        Contents::TopK(top) => _ = top.add(item, number),
        Contents::TDigest(digest) => {
            digest.add(number.into());
            assert!(digest.distribution().unwrap().quantile(0.5).is_finite());
        }
        other => panic!("{other:?} is no sketch"),
    }
}

fn empty_filter(buckets: u64) -> Contents {
    let header = CuckooHeader {
        buckets,
        tables: 1,
        bucket_size: 2,
        iterations: 20,
        expansion: 2,
        ..CuckooHeader::default()
    };
    Contents::Cuckoo(Cuckoo::new(header).unwrap())
}

#[test]
fn filters_and_counters_have_the_bytes_of_redis() {
    let mut filter = empty_filter(2);
    for item in ["a", "a", "a", "a-longer-item"] {
        add(&mut filter, item.as_bytes(), 1);
    }
    assert_eq!(encoded(&filter), from_hex(FILTER));
    let mut counters = Contents::CountMin(CountMin::new(Grid { width: 3, depth: 2 }).unwrap());
    add(&mut counters, b"a", 1);
    add(&mut counters, b"a-longer-item", 2);
    assert_eq!(encoded(&counters), from_hex(COUNTERS));
    for dump in [FILTER, COUNTERS, DIGEST].map(from_hex) {
        assert_eq!(encoded(&decoded(&dump).unwrap()), dump);
    }
}

#[test]
fn lists_and_digests_of_redis_give_its_answers() {
    let Some(Contents::TopK(mut top)) = decoded(&from_hex(LIST)) else {
        panic!("no list");
    };
    assert_eq!([top.count(b"a"), top.count(b"b")], [2, 5]);
    assert_eq!(top.ranking()[0].name(), b"b");
    assert_eq!(top.add(b"c", 50), None);
    assert_eq!(top.add(b"d", 99).as_deref(), Some(&b"a"[..]));
    for (dump, median) in [(DIGEST, 3.5), (LONE_OBSERVATION, 7.0)] {
        let Some(Contents::TDigest(digest)) = decoded(&from_hex(dump)) else {
            panic!("no digest");
        };
        assert_eq!(digest.distribution().unwrap().quantile(0.5), median);
    }
}

#[test]
fn a_loaded_sketch_goes_on_like_its_original() {
    let grid = Grid {
        width: 9001,
        depth: 2,
    };
    for mut original in [
        empty_filter(1 << 16),
        Contents::CountMin(CountMin::new(grid).unwrap()),
        Contents::TopK(TopK::new(200, grid, 0.9).unwrap()),
        decoded(&from_hex(DIGEST)).unwrap(),
    ] {
        let mut loaded = original.clone();
        for step in 0..3000_u32 {
            for sketch in [&mut original, &mut loaded] {
                add(sketch, &(step % 600).to_le_bytes(), step % 7);
            }
            if step % 500 == 1 {
                loaded = decoded(&encoded(&loaded)).unwrap();
            }
        }
        assert_eq!(encoded(&loaded), encoded(&original));
    }
}

#[test]
fn damaged_bytes_are_refused_or_give_a_usable_sketch() {
    let mut random = Random::new(1);
    let mut dumps = [FILTER, COUNTERS, LIST, DIGEST, LONE_OBSERVATION]
        .map(from_hex)
        .to_vec();
    for dump in &dumps {
        assert!((0..dump.len()).all(|len| decoded(&dump[..len]).is_none()));
    }
    let mut with_appendix = decoded(&from_hex(DIGEST)).unwrap();
    add(&mut with_appendix, b"", 4);
    dumps.push(encoded(&with_appendix));
    for dump in dumps {
        let mut usable = 0;
        for _ in 0..2000 {
            let bytes = damaged(&dump, &mut random);
            if let Some(mut sketch) = decoded(&bytes) {
                (0..20).for_each(|item| add(&mut sketch, &[item], 9));
                assert!(decoded(&encoded(&sketch)).is_some(), "{bytes:x?}");
                usable += 1;
            }
        }
        assert!((1..2000).contains(&usable));
    }
}

#[test]
fn a_count_min_sketch_with_any_size_of_counters_has_the_same_counts() {
    use crate::rdb::values::module::Field::{self, Number};
    let value = |encoding: u64, rest: &[Field<'_>]| {
        let fields = [&[Number(2), Number(1)], rest].concat();
        let contents = decoded(&Field::encode_all(super::COUNT_MIN | encoding, &fields));
        contents.as_ref().map(encoded)
    };
    let counters = |size: usize, first: u64| {
        let bytes = [first, 1].map(|count| count.to_le_bytes()[..size].to_vec());
        Field::String(bytes.concat().into())
    };
    let expected = value(0, &[Number(201), counters(4, 200)]);
    assert!(expected.is_some());
    for size in [1, 2, 4, 8] {
        let [total, bytes] = [Number(201), Number(size as u64)];
        for rest in [
            [total.clone(), bytes.clone(), counters(size, 200)],
            [bytes.clone(), total.clone(), counters(size, 200)],
            [total, counters(size, 200), bytes],
        ] {
            assert_eq!(value(1, &rest), expected, "{rest:?}");
        }
    }
    assert_eq!(
        value(1, &[Number(9), Number(8), counters(8, 1 << 32)]),
        None
    );
    assert_eq!(value(1, &[Number(9), Number(2), counters(4, 8)]), None);
}

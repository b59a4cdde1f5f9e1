use super::*;
use crate::random::Random;
use proptest::prelude::*;

const SPARSE_MAX: usize = 3000;

fn ranks(bytes: &[u8]) -> Result<Registers, Problem> {
    let mut registers = Registers::default();
    registers.merge(bytes).map(|_| registers)
}

fn sketch(seed: u64, elements: u64, sparse_max: usize) -> Vec<u8> {
    let mut bytes = empty();
    for element in 0..elements {
        let element = seed.wrapping_add(element).to_le_bytes();
        add(&mut bytes, &element, sparse_max).unwrap();
    }
    bytes
}

#[test]
fn registers_and_ranks_match_redis() {
    // Values from PFADD and PFDEBUG DECODE of redis-server.
    for (element, index, rank) in [
        ("", 5938, 2),
        ("a", 12_711, 2),
        ("12345678", 10_579, 3),
        ("hello world", 9399, 4),
    ] {
        let register = RegisterRank::of(element.as_bytes());
        assert_eq!((register.index, register.rank), (index, rank), "{element}");
    }
}

#[test]
fn estimates_are_close() {
    for elements in [0, 1, 2, 5, 10, 100, 1000, 20_000, 300_000] {
        let count = estimate(&sketch(7 << 40, elements, SPARSE_MAX)).unwrap();
        let off = (count as f64 - elements as f64).abs();
        assert!(off <= elements as f64 * 0.03, "{count} for {elements}");
    }
}

#[test]
fn a_sparse_sketch_becomes_dense_at_its_size_limit() {
    let mut bytes = empty();
    for element in 0..10_000_u32 {
        let before = bytes.len();
        add(&mut bytes, &element.to_le_bytes(), 200).unwrap();
        if encoding(&bytes) == Ok(Encoding::Dense) {
            assert!(before > 197, "the sketch becomes dense only at the limit");
            return;
        }
        assert!(bytes.len() <= 200);
    }
    panic!("the sketch did not become dense");
}

#[test]
fn the_cached_cardinality_can_be_invalidated() {
    let mut bytes = empty();
    assert_eq!(remembered(&bytes), Some(0));
    forget(&mut bytes);
    assert_eq!(remembered(&bytes), None);
    remember(&mut bytes, 5);
    assert_eq!(remembered(&bytes), Some(5));
    make_dense(&mut bytes).unwrap();
    assert_eq!(remembered(&bytes), Some(5));
}

#[test]
fn invalid_sketches_are_rejected() {
    let good = sketch(1, 20, SPARSE_MAX);
    assert_eq!(encoding(b"HYLL"), Err(Problem::NotASketch));
    assert_eq!(
        encoding(&[&good[..4], &[2], &good[5..]].concat()),
        Err(Problem::NotASketch)
    );
    assert_eq!(
        encoding(&[&good[..4], &[0], &good[5..]].concat()),
        Err(Problem::NotASketch)
    );
    for tail in [&b"h"[..], b"hello", b"\xff", b"\0"] {
        let bad = [&good, tail].concat();
        assert_eq!(estimate(&bad), Err(Problem::Corrupted));
        assert_eq!(ranks(&bad), Err(Problem::Corrupted));
        assert_eq!(make_dense(&mut bad.clone()), Err(Problem::Corrupted));
    }
    let short = &good[..good.len() - 1];
    assert_eq!(estimate(short), Err(Problem::Corrupted));
    assert_eq!(
        add(&mut empty()[..HEADER].to_vec(), b"a", SPARSE_MAX),
        Err(Problem::Corrupted)
    );
}

#[test]
fn the_self_test_passes() {
    assert_eq!(self_test(&mut Random::new(3)), Ok(()));
}

proptest! {
    #![proptest_config(crate::cases::cases(64))]

    /// Sparse, dense and plain registers are equal after the same changes.
    #[test]
    fn all_encodings_agree_with_a_model(
        raises in prop::collection::vec((prop_oneof![0..64_usize, 0..REGISTERS], 1..52_u8), 0..400),
        limit in 20..600_usize,
        cap in 1..52_u8,
    ) {
        let (mut bytes, mut dense, mut model) = (empty(), empty(), Registers::default());
        make_dense(&mut dense).unwrap();
        for (index, rank) in raises {
            let register = RegisterRank { index, rank: rank.min(cap) };
            let lower = model.ranks()[index] < register.rank;
            model.ranks_mut()[index] = model.ranks()[index].max(register.rank);
            let raised = match encoding(&bytes).unwrap() {
                Encoding::Dense => dense::raise(&mut bytes[HEADER..], register),
                Encoding::Sparse => sparse::raise(&mut bytes, register, limit, &mut sparse::Hint::default()).unwrap(),
            };
            prop_assert_eq!(raised, lower);
            prop_assert_eq!(dense::raise(&mut dense[HEADER..], register), lower);
        }
        prop_assert_eq!(ranks(&bytes).unwrap(), model.clone());
        prop_assert_eq!(ranks(&dense).unwrap(), model.clone());
        prop_assert_eq!(estimate(&bytes), Ok(model.estimate()));
        prop_assert_eq!(estimate(&dense), Ok(model.estimate()));
    }

    /// Raising registers in bulk, with its optimizations, results in the same bytes as raising them one at a time.
    #[test]
    fn raising_in_bulk_results_in_the_same_bytes(
        one in 0..300_u64, other in 0..300_u64, seed in any::<u64>(), limit in 50..1500_usize,
    ) {
        let registers = ranks(&sketch(seed ^ 1 << 50, other, SPARSE_MAX)).unwrap();
        let (mut bulk, mut single) = (sketch(seed, one, limit), sketch(seed, one, limit));
        raise_all(&mut bulk, &registers, limit).unwrap();
        for (index, rank) in registers.ranks().iter().copied().enumerate().filter(|(_, rank)| *rank > 0) {
            let register = RegisterRank { index, rank };
            match encoding(&single).unwrap() {
                Encoding::Dense => dense::raise(&mut single[HEADER..], register),
                Encoding::Sparse => sparse::raise(&mut single, register, limit, &mut sparse::Hint::default()).unwrap(),
            };
        }
        prop_assert_eq!(bulk, single);
    }

    #[test]
    fn arbitrary_bytes_never_panic(
        runs in prop::collection::vec(any::<u8>(), 0..400), element in any::<u64>(), repeat in 1..40_usize,
    ) {
        let mut bytes = empty();
        bytes.truncate(HEADER);
        for _ in 0..repeat {
            bytes.extend_from_slice(&runs);
        }
        let _ = estimate(&bytes);
        let _ = sparse_ops(&bytes).count();
        let _ = raise_all(&mut bytes.clone(), &ranks(&sketch(element, 50, SPARSE_MAX)).unwrap(), SPARSE_MAX);
        let _ = add(&mut bytes, &element.to_le_bytes(), SPARSE_MAX);
        let _ = make_dense(&mut bytes);
    }
}

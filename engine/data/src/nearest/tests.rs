use proptest::prelude::*;

use super::*;
use crate::random::Random;

struct Plane(Vec<[f32; 2]>);

impl Space for Plane {
    type Point = [f32; 2];

    fn point(&self, id: u32) -> &[f32; 2] {
        &self.0[id as usize]
    }

    fn distance(&self, one: &[f32; 2], other: &[f32; 2]) -> f32 {
        (one[0] - other[0]).hypot(one[1] - other[1])
    }

    fn are_equal(one: &[f32; 2], other: &[f32; 2]) -> bool {
        one == other
    }

    fn bytes(_: &[f32; 2]) -> &[u8] {
        &[]
    }
}

/// Fills a graph, and replaces each node three times. Returns the share of true neighbours that walks find.
fn recall_after_replacements(point: fn(&mut Random) -> [f32; 2]) -> f64 {
    const NODES: u32 = 600;
    let (mut graph, mut plane, mut random) = (
        Graph::new(8),
        Plane(vec![[0.0; 2]; NODES as usize]),
        Random::new(1),
    );
    for id in (0..4 * NODES).map(|it| it % NODES) {
        plane.0[id as usize] = point(&mut random);
        let mut insertion = graph.begin_insertion(id, random.next_u64(), 40);
        graph.insert(&mut insertion, &plane, 10);
        graph.remove((id + 1) % NODES, &plane);
        while !graph.insert(&mut insertion, &plane, 10) {}
    }
    assert!(Graph::of_links(8, (0..NODES).map(|id| graph.links(id).clone()).collect()).is_some());
    let mut right = 0;
    for _ in 0..100 {
        let (target, mut walk) = (point(&mut random), Walk::new(30, None));
        while !walk.step(&graph, &plane, &target, 7, |id| id % 3 == 1) {}
        let mut all = Vec::from_iter(
            (1..NODES)
                .step_by(3)
                .map(|id| Near::of(&plane, &target, id)),
        );
        all.sort();
        right += walk
            .take_found()
            .iter()
            .take(10)
            .filter(|it| it.id() % 3 == 1 && it.distance() <= all[9].distance())
            .count();
    }
    right as f64 / 1000.0
}

#[test]
#[cfg_attr(miri, ignore)]
fn walks_find_the_nearest_nodes_of_even_clustered_and_repeated_points() {
    assert!(recall_after_replacements(|it| [it.unit() as f32, it.unit() as f32]) > 0.98);
    assert!(
        recall_after_replacements(|it| [
            (it.below(6) * 100) as f32 + it.unit() as f32,
            it.unit() as f32
        ]) > 0.98
    );
    assert!(recall_after_replacements(|it| [it.below(3) as f32, it.below(2) as f32]) > 0.95);
}

#[test]
fn stored_links_must_be_mutual_and_distinct() {
    let read = |nodes: [&[u32]; 2]| {
        Graph::of_links(
            4,
            nodes
                .map(|it| Links::new(vec![it.to_vec()]).unwrap())
                .to_vec(),
        )
        .is_some()
    };
    assert!(read([&[1], &[0]]));
    assert!(
        !read([&[1], &[]]) && !read([&[0], &[]]) && !read([&[1, 1], &[0]]) && !read([&[7], &[]])
    );
}

#[test]
fn half_floats_have_the_standard_bits() {
    for (number, bits) in [
        (1.0, 0x3c00),
        (-2.0, 0xc000),
        (1.0 / 3.0, 0x3555),
        (6e-8, 1),
        (1e9, 0x7bff_u16),
    ] {
        let mut bytes = Vec::new();
        Scalar::Float16.push(number, &mut bytes);
        assert_eq!(bytes, bits.to_le_bytes());
    }
}

proptest! {
    #[test]
    #[cfg_attr(miri, ignore)]
    fn sums_equal_those_of_plain_loops(pairs in prop::collection::vec((any::<i8>(), any::<i8>()), 0..150)) {
        for scalar in [Scalar::Float32, Scalar::Float64, Scalar::BFloat16, Scalar::Float16, Scalar::Int8, Scalar::UInt8] {
            let shift = if scalar == Scalar::UInt8 { 128.0 } else { 0.0 };
            let (mut one, mut other, mut product, mut distance) = (Vec::new(), Vec::new(), 0.0, 0.0);
            for (x, y) in pairs.iter().map(|(x, y)| (f64::from(*x) + shift, f64::from(*y) + shift)) {
                scalar.push(x, &mut one);
                scalar.push(y, &mut other);
                (product, distance) = (product + x * y, distance + (x - y) * (x - y));
            }
            prop_assert_eq!((scalar.product(&one, &other), scalar.squared_distance(&one, &other)), (product, distance));
        }
    }
}

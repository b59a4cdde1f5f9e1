//! Graphs that are saved, and restored into other indexes.

use data::random::Random;

use super::*;

const VECTORS: usize = 1500;

fn vector(seed: usize) -> [u8; 6] {
    let mut random = Random::new(seed as u64);
    [(); 6].map(|()| b'a' + random.below(26) as u8)
}

/// An index that gets its documents in this order, of which the first `changed` numbers have other vectors.
fn unlinked(numbers: impl Iterator<Item = usize>, changed: usize) -> Data {
    let mut data = Data::default();
    let create = "FT.CREATE i ON JSON SCHEMA $ AS v VECTOR HNSW 8 TYPE INT8 DIM 6 DISTANCE_METRIC L2 EF_CONSTRUCTION 30";
    data.define(Verb::Create, create).unwrap();
    for number in numbers {
        let seed = if number < changed {
            number + VECTORS
        } else {
            number
        };
        data.set(number, Some(&format!("{:?}", vector(seed))));
    }
    data
}

fn saved() -> Vec<Vec<u8>> {
    let data = unlinked(0..VECTORS, 0);
    data.work(usize::MAX);
    let mut export = GraphExport::default();
    Vec::from_iter(std::iter::from_fn(|| {
        data.registry.export_graphs(&mut export)
    }))
}

/// Links all vectors, and checks that walks find them. Returns the number of those that were not restored.
fn finish(mut data: Data) -> usize {
    data.registry.restore_graphs(|| false);
    while data.registry.has_work() {
        data.work(10_000);
    }
    let is_found = |number: &usize| {
        let query = format!(
            "`*=>[KNN 1 @v $q]` PARAMS 2 q {}",
            vector(*number).escape_ascii()
        );
        keys(&data.search(&query, |_, step| assert!(step < VECTORS / 4))) == [number.to_string()]
    };
    assert_eq!((VECTORS - 100..VECTORS).filter(is_found).count(), 100);
    data.registry.linked() - data.registry.restored()
}

#[test]
fn only_vectors_that_have_changed_or_lost_their_neighbours_are_linked_again() {
    let chunks = saved();
    for (changed, expected) in [(0, 0..=0), (30, 30..=60), (1000, 1000..=VECTORS)] {
        let data = unlinked((0..VECTORS).rev(), changed);
        assert!(
            chunks
                .iter()
                .all(|chunk| data.registry.offer_graph(chunk.clone()))
        );
        let linked = finish(data);
        assert!(expected.contains(&linked), "{linked} for {changed}");
    }
}

#[test]
fn damage_is_refused_or_does_no_harm() {
    let chunks = saved();
    let mut random = Random::new(1);
    for _ in 0..8 {
        let data = unlinked(0..VECTORS, 0);
        for (number, mut chunk) in chunks.iter().cloned().enumerate() {
            if number > 0 {
                let at = 20 + random.below(chunk.len() as u64 - 20) as usize;
                chunk[at..]
                    .iter_mut()
                    .step_by(97)
                    .for_each(|byte| *byte ^= 1 << random.below(8));
                assert!(!data.registry.offer_graph(chunk.clone()));
                let checksum = hash(&chunk[8..], HashSeed(1));
                chunk[..8].copy_from_slice(&checksum.to_le_bytes());
            }
            assert!(data.registry.offer_graph(chunk));
        }
        finish(data);
    }
}

#[test]
fn the_epsilon_of_a_schema_is_kept_and_used_but_not_sent_to_other_nodes() {
    let questions = [
        ("6", 0.01),
        ("8 EPSILON 0", 0.01),
        ("8 EPSILON 0.5", 0.5),
        ("8 EPSILON inf", f64::MAX),
    ]
    .map(|(options, epsilon)| {
        let mut data = Data::default();
        let create = format!(
            "FT.CREATE i SCHEMA v VECTOR HNSW {options} TYPE INT8 DIM 1 DISTANCE_METRIC L2"
        );
        data.define(Verb::Create, &create).unwrap();
        let query = "FT.SEARCH i `@v:[VECTOR_RANGE 1 $q]` PARAMS 2 q a DIALECT 2";
        let plan = data.plan(Request::Search, query).unwrap();
        assert_eq!(plan.legs[0].filter.targets[0].epsilon, epsilon);

        let empty = Catalog::default();
        let stored = empty.adopt(&data.catalog().dump().as_args()).unwrap();
        let logged = Change::parse(Verb::Create, &stored.commands[0].as_args()).unwrap();
        assert!(logged.subjects(&empty).eq([&plan.index.definition]));

        let mut query = Query::of_cluster(plan, data.index(), start(Protocol::Resp2));
        let Next::Ask { question, .. } = data.advance(&mut query, 0, 1) else {
            panic!("it has to ask")
        };
        question
    });
    assert_eq!(questions[0], questions[2]);
}

/// A document has up to eight vectors. Those of every third document are close together, and the others far apart.
fn chunks_of(seed: usize) -> Vec<[u8; 6]> {
    let chunk = |number: usize| {
        if !seed.is_multiple_of(3) {
            return vector(8 * seed + number);
        }
        let mut near = vector(8 * seed);
        near[number % 6] += 1;
        near
    };
    (0..seed % 11).take(8).map(chunk).collect()
}

fn with_chunks() -> Data {
    let mut data = Data::default();
    let create = "FT.CREATE i ON JSON SCHEMA $[*] AS v VECTOR HNSW 8 TYPE INT8 DIM 6 DISTANCE_METRIC L2 EF_CONSTRUCTION 30";
    data.define(Verb::Create, create).unwrap();
    set_chunks(&mut data, |number| number);
    data
}

fn set_chunks(data: &mut Data, seed_of: fn(usize) -> usize) {
    for number in 0..VECTORS {
        data.set(number, Some(&format!("{:?}", chunks_of(seed_of(number)))));
    }
}

/// Checks queries for the ten nearest documents against all distances. Returns the most steps that one has taken.
fn check_recall(data: &mut Data, seed_of: fn(usize) -> usize) -> usize {
    let mut right = 0;
    let mut steps = 0;
    for target in (100_000..100_030).map(vector) {
        let distance = |chunk: &[u8; 6]| -> u32 {
            (0..6)
                .map(|at| u32::from(chunk[at].abs_diff(target[at])).pow(2))
                .sum()
        };
        let nearest = |number| chunks_of(seed_of(number)).iter().map(distance).min();
        let mut all = Vec::from_iter((0..VECTORS).filter_map(nearest));
        all.sort_unstable();
        let query = format!(
            "`*=>[KNN 10 @v $q]` NOCONTENT PARAMS 2 q {}",
            target.escape_ascii()
        );
        let found = std::collections::BTreeSet::from_iter(keys(
            &data.search(&query, |_, step| steps = steps.max(step)),
        ));
        assert_eq!(found.len(), 10);
        right += found
            .iter()
            .filter(|key| nearest(key.parse().unwrap()).unwrap() <= all[9])
            .count();
    }
    assert!(right >= 294, "{right} of 300");
    steps
}

#[test]
fn a_walk_finds_a_document_by_any_of_its_vectors() {
    let mut data = with_chunks();
    let full = data.bytes();
    assert!(check_recall(&mut data, |number| number) < VECTORS / 4);

    // The former vectors are still in the graph at first, and the new ones are not.
    let changed = |number: usize| {
        if number.is_multiple_of(4) {
            number + VECTORS
        } else {
            number
        }
    };
    set_chunks(&mut data, changed);
    check_recall(&mut data, changed);
    data.work(usize::MAX);
    assert!(check_recall(&mut data, changed) < VECTORS / 4);

    (0..VECTORS).for_each(|number| data.set(number, None));
    assert!(data.bytes() < full / 50, "{} of {full}", data.bytes());
}

#[test]
fn the_unchanged_vectors_of_a_document_keep_their_links() {
    let first = with_chunks();
    first.work(usize::MAX);
    let mut data = with_chunks();
    let mut export = GraphExport::default();
    while let Some(chunk) = first.registry.export_graphs(&mut export) {
        assert!(data.registry.offer_graph(chunk));
    }
    data.registry.restore_graphs(|| false);
    while data.registry.has_work() {
        data.work(10_000);
    }
    let more = [chunks_of(7), vec![*b"abcdef"]].concat();
    data.set(7, Some(&format!("{more:?}")));
    data.work(usize::MAX);
    assert_eq!(data.registry.linked() - data.registry.restored(), 1);

    // The query's view has a copy of all vectors of the document.
    let reply = data.search(
        "`*=>[KNN 1 @v $q]` NOCONTENT PARAMS 2 q abcdef",
        |data, step| {
            if step == 3 {
                data.set(7, None)
            }
        },
    );
    assert_eq!(keys(&reply), ["7"]);
}

/// An index of these vectors, with a graph in `v` and none in `flat`.
fn with_flat_twin(metric: &str, vectors: &[Vec<f32>]) -> Data {
    let mut data = Data::default();
    let shape = format!(
        "TYPE FLOAT32 DIM {} DISTANCE_METRIC {metric}",
        vectors[0].len()
    );
    let create = format!(
        "FT.CREATE i ON JSON SCHEMA $ AS v VECTOR HNSW 8 {shape} EF_CONSTRUCTION 30 $ AS flat VECTOR FLAT 6 {shape}"
    );
    data.define(Verb::Create, &create).unwrap();
    for (number, vector) in vectors.iter().enumerate() {
        data.set(number, Some(&format!("{vector:?}")));
    }
    data
}

fn ten_nearest(data: &mut Data, field: &str, target: &[f32]) -> Vec<String> {
    let mut command = words(&format!(
        "FT.SEARCH i `*=>[KNN 10 @{field} $q]` NOCONTENT DIALECT 2 PARAMS 2 q"
    ));
    command.push(&Vec::from_iter(
        target.iter().flat_map(|number| number.to_le_bytes()),
    ));
    let plan = Plan::parse(
        Request::Search,
        &command.as_args(),
        data.catalog(),
        Settings::default(),
    );
    keys(&data.run(
        data.query(plan.unwrap(), Protocol::Resp2),
        1 << 30,
        |_, _| (),
    ))
}

/// The number of the ten nearest vectors of each target that walks find.
fn right_neighbours(data: &mut Data, targets: impl Iterator<Item = Vec<f32>>) -> usize {
    let right = |target: Vec<f32>| {
        let exact = ten_nearest(data, "flat", &target);
        let found = ten_nearest(data, "v", &target);
        found.iter().filter(|key| exact.contains(key)).count()
    };
    targets.map(right).sum()
}

/// Numbers around `mean`, times a common factor from 1 to `spread`.
fn scaled_vector(random: &mut Random, dimensions: usize, mean: f64, spread: f64) -> Vec<f32> {
    let factor = spread.powf(random.unit() * random.unit());
    Vec::from_iter((0..dimensions).map(|_| (factor * (mean + random.unit() - 0.5)) as f32))
}

#[test]
fn walks_find_vectors_of_any_length_also_after_deletions() {
    let random = &mut Random::new(1);
    for (dimensions, mean, spread) in [(64, 0.5, 1.0), (16, 0.4, 8.0), (16, 0.0, 8.0)] {
        let mut vector = || scaled_vector(random, dimensions, mean, spread);
        let mut data = with_flat_twin("IP", &Vec::from_iter((0..800).map(|_| vector())));
        data.work(usize::MAX);
        for deleted in [0, 100] {
            (0..deleted).for_each(|number| data.set(number, None));
            let right = right_neighbours(&mut data, (0..20).map(|_| vector()));
            assert!(right >= 170, "{mean} {spread} {deleted}: {right} of 200");
        }
    }
}

#[test]
fn walks_find_short_vectors_that_are_near_to_all_others() {
    let random = &mut Random::new(1);
    let mut vector = || {
        let factor = 8.0_f64.powf(random.unit() + random.unit());
        Vec::from_iter((0..64).map(|_| (factor * (random.unit() - 0.5)) as f32))
    };
    // Fewer vectors would all be compared.
    let mut data = with_flat_twin("L2", &Vec::from_iter((0..1700).map(|_| vector())));
    data.work(usize::MAX);
    let right = right_neighbours(&mut data, (0..30).map(|_| vector()));
    assert!(right >= 175, "{right} of 300");
}

#[test]
fn walks_find_an_early_vector_of_an_extreme_length() {
    let random = &mut Random::new(1);
    let mut vectors = Vec::from_iter((0..800).map(|_| scaled_vector(random, 2, 1.0, 1.0)));
    vectors[0] = vec![0.0, 1000.0];
    let mut data = with_flat_twin("IP", &vectors);
    data.work(usize::MAX);
    assert!(ten_nearest(&mut data, "v", &[1.0, 0.1]).contains(&"0".into()));
}

#[test]
fn a_graph_of_an_earlier_release_is_restored_unless_it_has_inner_products_of_unequal_lengths() {
    for (metric, growth, is_earlier, restored) in [
        ("IP", 1.0, false, 50),
        ("IP", 1.0, true, 0),
        ("IP", 0.0, true, 50),
        ("L2", 1.0, true, 50),
    ] {
        let on_spiral = |angle: f32| {
            Vec::from([angle.sin(), angle.cos()].map(|number| number * (1.0 + growth * angle)))
        };
        let vectors = Vec::from_iter((0..50_u8).map(f32::from).map(on_spiral));
        let first = with_flat_twin(metric, &vectors);
        first.work(usize::MAX);
        let mut chunk = first
            .registry
            .export_graphs(&mut GraphExport::default())
            .unwrap();
        if is_earlier {
            // Removes the mark after the header.
            chunk.drain(20..37);
            let checksum = hash(&chunk[8..], HashSeed(1));
            chunk[..8].copy_from_slice(&checksum.to_le_bytes());
        }
        let data = with_flat_twin(metric, &vectors);
        assert!(data.registry.offer_graph(chunk));
        data.registry.restore_graphs(|| false);
        while data.registry.has_work() {
            data.work(10_000);
        }
        assert_eq!(data.registry.restored(), restored, "{metric} {growth}");
        assert_eq!(data.registry.linked(), 50);
    }
}

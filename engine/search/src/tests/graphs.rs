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
    let questions =
        [("6", 0.01), ("8 EPSILON 0", 0.01), ("8 EPSILON 0.5", 0.5)].map(|(options, epsilon)| {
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

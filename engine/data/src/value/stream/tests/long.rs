//! Streams that are long enough to have compressed nodes.

use super::*;
use crate::memory::Allocated;
use crate::random::Random;
use crate::value::compressed::tests::{job, noise};
use crate::value::piece::Sheddable;

type Model = BTreeMap<StreamId, Words>;

/// Mostly entries that shrink, and some of each kind that does not.
fn entry(random: &mut Random) -> Words {
    let value = match random.below(100) {
        0 => noise(random, 3000),
        1..10 => [&b"007"[..], b"-0", b"12", b""][random.below(4) as usize].to_vec(),
        10..14 => job(random).to_ascii_uppercase(),
        _ => job(random),
    };
    let field = if random.below(10) == 0 {
        "other"
    } else {
        "job"
    };
    vec![field.into(), value]
}

fn grow(stream: &mut Stream, model: &mut Model, count: u64, random: &mut Random) {
    for _ in 0..count {
        let id = StreamId::new(stream.last_id().ms + 1 + random.below(3), random.below(2));
        let words = entry(random);
        add(stream, id, &words, &limits(8, 4096)).unwrap();
        model.insert(id, words);
    }
}

/// A stream of `nodes` nodes with ten jobs each. Their ids are 1-0, 2-0 and so on.
fn jobs(nodes: u64) -> Stream {
    let (mut stream, mut random) = (Stream::default(), Random::new(1));
    for ms in 1..=10 * nodes {
        let words = vec![b"job".to_vec(), job(&mut random)];
        add(&mut stream, StreamId::new(ms, 0), &words, &limits(10, 4096)).unwrap();
    }
    stream
}

/// Indices of the nodes that are not compressed.
fn plain_nodes(stream: &Stream) -> Vec<usize> {
    let nodes = stream.nodes.iter().enumerate();
    nodes
        .filter(|(_, (_, node))| node.is_hot())
        .map(|(index, _)| index)
        .collect()
}

/// A copy that is built as a snapshot is loaded.
fn rebuilt(stream: &Stream) -> Stream {
    let copy = |node: &Node| Node::from_listpack(node.with_pack(Listpack::clone)).unwrap();
    let nodes = stream.nodes.iter().map(|(first, node)| (first, copy(node)));
    Stream::from_nodes(nodes, stream.summary().counters).unwrap()
}

#[test]
fn only_inner_nodes_are_compressed() {
    assert_eq!(plain_nodes(&jobs(33)).len(), 33);
    let mut stream = jobs(100);
    assert_eq!(
        plain_nodes(&stream),
        Vec::from_iter([0].into_iter().chain(68..100))
    );
    assert_eq!(plain_nodes(&rebuilt(&stream)), plain_nodes(&stream));
    stream.trim(Keep::Last(600), Precision::WholeNodes(None));
    assert_eq!(
        plain_nodes(&stream),
        Vec::from_iter([0].into_iter().chain(28..60))
    );
    for ms in 501..=1000 {
        assert!(stream.delete(StreamId::new(ms, 0)));
    }
    assert_eq!(plain_nodes(&stream), [0, 9]);
}

#[test]
fn deletions_keep_a_tenth_of_the_nodes_plain() {
    let mut stream = jobs(100);
    for node in 1..=40 {
        assert!(stream.delete(StreamId::new(10 * node + 5, 0)));
    }
    let expected = [0].into_iter().chain(31..=40).chain(68..100);
    assert_eq!(plain_nodes(&stream), Vec::from_iter(expected));
}

#[test]
fn entries_stay_readable_after_their_nodes_have_left_the_cache() {
    let stream = jobs(300);
    let entries = Vec::from_iter(stream.range(StreamId::MIN, StreamId::MAX));
    let mut random = Random::new(1);
    assert!(
        entries
            .into_iter()
            .all(|entry| shown(entry).1[1] == job(&mut random))
    );
}

fn any_id(model: &Model, random: &mut Random) -> StreamId {
    near(model, random.next_u64() as u16)
}

fn change_at_random(stream: &mut Stream, model: &mut Model, random: &mut Random) {
    match random.below(20) {
        0..6 => grow(stream, model, random.below(20), random),
        6..15 => {
            let ids = model.range(any_id(model, random)..).map(|(id, _)| *id);
            for id in Vec::from_iter(ids.take(random.below(10) as usize)) {
                assert!(stream.delete(id) && model.remove(&id).is_some());
                assert!(!stream.delete(id));
            }
        }
        15..17 => {
            let precision =
                [Precision::Exact, Precision::WholeNodes(None)][random.below(2) as usize];
            let removed = stream.trim(Keep::Last(model.len() as u64 - random.below(20)), precision);
            (0..removed).for_each(|_| drop(model.pop_first()));
        }
        // Later entries get smaller ids than dead ones have.
        17 => {
            for (id, _) in std::iter::from_fn(|| model.pop_last()).take(3) {
                assert!(stream.delete(id));
            }
            stream.set_id(stream.last_entry_id().unwrap(), None, None);
        }
        // A script adds and trims many nodes, and is undone.
        _ => {
            let (mark, mut changed) = (stream.mark(), Vec::new());
            grow(stream, &mut Model::new(), random.below(300), random);
            let keep = Keep::From(any_id(model, random));
            stream.trim_showing(keep, Precision::Exact, &mut |first, node| {
                changed.push((first, node.clone()))
            });
            for (first, node) in changed.into_iter().rev() {
                stream.restore_node(first, node);
            }
            stream.rewind(mark);
        }
    }
}

fn check_reads(stream: &Stream, model: &Model, random: &mut Random) {
    let id = any_id(model, random);
    let copy = |(id, words): (&StreamId, &Words)| (*id, words.clone());
    let forward = stream.range(id, StreamId::MAX).take(20).map(shown);
    assert!(forward.eq(model.range(id..).take(20).map(copy)));
    let backward = stream.range_back(StreamId::MIN, id).take(20).map(shown);
    assert!(backward.eq(model.range(..=id).rev().take(20).map(copy)));
    assert_eq!(stream.has_entry(id), model.contains_key(&id));
}

#[test]
fn a_long_stream_behaves_like_a_map() {
    for seed in 0..3 {
        let (mut stream, mut model, mut random) =
            (Stream::default(), Model::new(), Random::new(seed));
        grow(&mut stream, &mut model, 1200, &mut random);
        let (original, mut received) = (parts(&stream), Vec::new());
        let mut read_next =
            |stream: &mut Stream| stream.read_past(&mut |part| received.push(format!("{part:?}")));
        stream.begin_past_read();
        for round in 0..200 {
            change_at_random(&mut stream, &mut model, &mut random);
            check_reads(&stream, &model, &mut random);
            if round % 2 == 0 {
                read_next(&mut stream);
            }
        }
        while read_next(&mut stream) {}
        assert!(received == original, "seed {seed}");
        stream.check();
        assert!(
            stream
                .range(StreamId::MIN, StreamId::MAX)
                .map(shown)
                .eq(model)
        );
        for ((first, node), (next, _)) in stream.nodes.iter().zip(stream.nodes.iter().skip(1)) {
            assert!(node.compressed().is_none() || node.last_id(first) < next);
        }
        let bytes = |stream: &Stream| {
            stream
                .nodes
                .iter()
                .map(|(_, node)| node.allocated())
                .sum::<usize>()
        };
        let (own, loaded) = (bytes(&stream), bytes(&rebuilt(&stream)));
        assert!(own < loaded + loaded / 5, "{own} and {loaded} bytes");
        assert!(2 * plain_nodes(&stream).len() < stream.nodes.len());
    }
}

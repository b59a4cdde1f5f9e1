//! Lists that are long enough to have compressed nodes.

use super::*;
use crate::memory::Allocated;
use crate::random::Random;
use crate::value::compressed::tests::{job, noise};
use crate::value::piece::Sheddable;

fn jobs(end: End, count: usize, limit: NodeLimit) -> List {
    let (mut list, mut random) = (List::default(), Random::new(1));
    (0..count).for_each(|_| push(&mut list, end, &job(&mut random), limit));
    list
}

/// For each node whether it is compressed.
fn forms(list: &List) -> Vec<bool> {
    let nodes = list.ring().into_iter().flat_map(|nodes| nodes.iter());
    nodes.map(|node| node.compressed().is_some()).collect()
}

fn compressed_nodes(list: &List) -> usize {
    forms(list)
        .into_iter()
        .filter(|is_compressed| *is_compressed)
        .count()
}

fn assert_similar_after_loading(list: &List, limit: NodeLimit) {
    let (own, loaded) = (list.allocated(), rebuilt(list, limit).allocated());
    assert!(own.abs_diff(loaded) < own / 20, "{own} and {loaded} bytes");
}

#[test]
fn only_inner_nodes_are_compressed() {
    let limit = limit(-2, 0);
    assert_eq!(compressed_nodes(&jobs(End::Back, 1400, limit)), 0);
    // At the front the first pushes make one full node, and then nodes of a quarter of its size.
    for (end, count, in_front, behind) in [
        (End::Back, 3000, 16, 17),
        (End::Back, 12_000, 16, 17),
        (End::Front, 12_000, 17, 61),
    ] {
        let forms = forms(&jobs(end, count, limit));
        let (front, rest) = forms.split_at(in_front);
        let (inner, back) = rest.split_at(rest.len() - behind);
        assert!(!front.contains(&true) && !inner.contains(&false) && !back.contains(&true));
    }
}

#[test]
fn the_size_does_not_depend_on_the_history() {
    let (limit, mut random) = (limit(-2, 0), Random::new(2));
    for end in [End::Front, End::Back] {
        let mut list = jobs(end, 4000, limit);
        assert!(list.allocated() < 4000 * 120, "{}", list.allocated());
        assert_similar_after_loading(&list, limit);
        for _ in 0..5000 {
            push(&mut list, end, &job(&mut random), limit);
            list.drop_some(end.opposite(), 1);
            list.settle(limit);
        }
        assert_similar_after_loading(&list, limit);
        for _ in 0..200 {
            list.set(random.below(4000) as usize, &job(&mut random), limit);
        }
        assert_similar_after_loading(&list, limit);
        list.drop_some(end, 3000);
        list.settle(limit);
        assert_eq!(compressed_nodes(&list), 0);
    }
}

#[test]
fn alternating_pushes_and_pops_compress_no_node_twice() {
    let limit = limit(-2, 0);
    for end in [End::Front, End::Back] {
        let mut list = jobs(end, 3000, limit);
        // This element always gets a node of its own.
        push(&mut list, end, &[b'x'; 100_000], limit);
        let compressed = compressed_nodes(&list);
        list.drop_some(end, 1);
        list.settle(limit);
        assert_eq!(compressed_nodes(&list), compressed);
    }
}

#[test]
fn only_the_node_of_the_last_change_stays_plain() {
    let limit = limit(-2, 0);
    let mut list = jobs(End::Back, 3000, limit);
    let compressed = compressed_nodes(&list);
    for index in [1000, 1001, 1500, 2000] {
        list.set(index, b"done", limit);
        assert_eq!(compressed_nodes(&list), compressed - 1);
    }
}

#[test]
fn noise_stays_plain() {
    let (mut list, mut random) = (List::default(), Random::new(1));
    for _ in 0..1000 {
        push(
            &mut list,
            End::Front,
            &noise(&mut random, 500),
            limit(-2, 0),
        );
    }
    assert!(!list.may_have_compressed_nodes());
}

/// Mostly texts that shrink, and some of each kind that does not.
fn element(random: &mut Random) -> Vec<u8> {
    match random.below(100) {
        0 => vec![b'z'; 9000],
        1..4 => noise(random, 900),
        4..12 => [&b"007"[..], b"-0", b"12", b""][random.below(4) as usize].to_vec(),
        12..16 => job(random).to_ascii_uppercase(),
        _ => job(random),
    }
}

fn either_end(random: &mut Random) -> End {
    [End::Front, End::Back][random.below(2) as usize]
}

fn random_step(random: &mut Random) -> Step {
    let (end, index) = (either_end(random), random.below(1 << 20) as usize);
    let side = [Side::Before, Side::After][random.below(2) as usize];
    match random.below(12) {
        0..4 => Step::Push(end, element(random)),
        4 => Step::Drop(end, random.below(12) as usize),
        5 => Step::RemoveRange(index, random.below(12) as usize),
        6..8 => Step::Set(index, element(random)),
        8..11 => Step::Insert(side, index, element(random)),
        _ => Step::RemoveEqual(end, index, random.below(30) as usize),
    }
}

/// Takes a step and reverses it, as the undo of a script does.
fn take_and_reverse(
    list: &mut List,
    limit: NodeLimit,
    model: &VecDeque<Vec<u8>>,
    random: &mut Random,
) {
    let (end, index) = (
        either_end(random),
        random.below(model.len() as u64) as usize,
    );
    let (lens, chain) = (node_lens(list), list.chain().expect("it is long"));
    let excerpts;
    match random.below(4) {
        0 => {
            excerpts = vec![chain.for_drop(end, index)];
            list.drop_some(end, index);
        }
        1 => {
            excerpts = Vec::from_iter(chain.for_set(index));
            list.set(index, &element(random), limit);
        }
        2 => {
            excerpts = Vec::from_iter(chain.for_insert(&model[index]));
            list.insert(Side::After, &model[index], &element(random), limit);
        }
        _ => {
            excerpts = chain.for_remove_equal(end, &model[index], 20);
            list.remove_equal(end, &model[index], 20);
        }
    }
    list.settle(limit);
    excerpts
        .into_iter()
        .rev()
        .for_each(|excerpt| list.restore(excerpt));
    assert_eq!(node_lens(list), lens);
}

fn check_reads(list: &List, model: &VecDeque<Vec<u8>>, random: &mut Random) {
    let (from, skip) = (
        either_end(random),
        random.below(model.len() as u64) as usize,
    );
    let expected = Vec::from_iter(from.order(model.len()).map(|index| &model[index]));
    let mut page = Vec::new();
    list.visit(from, skip, 30, |element| page.push(element.to_vec()));
    assert!(page.iter().eq(expected[skip..].iter().copied().take(30)));
    let single = list.get(from, skip, |element| element.to_vec());
    assert_eq!(single.as_ref(), Some(expected[skip]));

    let (most, mut found) = (random.below(2 * model.len() as u64) as usize, Vec::new());
    list.search(from, expected[skip], most, |distance| {
        found.push(distance);
        true
    });
    let equal = (0..model.len().min(most)).filter(|at| expected[*at] == expected[skip]);
    assert_eq!(found, Vec::from_iter(equal));

    let nodes = list.ring().expect("it is long");
    let contents: usize = nodes.iter().map(|node| node.allocated()).sum();
    let ring = nodes.capacity() * size_of::<node::Node>();
    assert_eq!(nodes.allocated(), ring + contents);
}

#[test]
fn a_long_list_behaves_like_vecdeque() {
    for (seed, size) in [(1, 5), (2, 12), (3, -1), (4, -2)] {
        let (mut random, mut limit) = (Random::new(seed), limit(size, 0));
        let (mut list, mut model) = (List::default(), VecDeque::new());
        for _ in 0..2500 {
            let step = Step::Push(either_end(&mut random), element(&mut random));
            take(&mut list, &mut model, &mut limit, step);
        }
        let (original, mut received) = (Vec::from(model.clone()), Vec::new());
        list.past_reads_mut().expect("it is long").begin_past_read();
        let mut read_next = |list: &mut List| {
            list.read_past(&mut |node| {
                received.extend(node.elements().map(|element| element.to_vec()))
            })
        };
        for round in 0..300 {
            take(&mut list, &mut model, &mut limit, random_step(&mut random));
            if round % 20 == 0 {
                take_and_reverse(&mut list, limit, &model, &mut random);
            }
            if round == 150 {
                let other = jobs(End::Back, 2000, limit);
                model = other.texts().chain(model).collect();
                list.attach(End::Front, other, limit);
            }
            check_reads(&list, &model, &mut random);
            if round % 4 == 0 {
                read_next(&mut list);
            }
        }
        while read_next(&mut list) {}
        assert!(
            received == original && list.texts().eq(model),
            "seed {seed}"
        );
        assert!(compressed_nodes(&list) > 10);
        assert_similar_after_loading(&list, limit);
    }
}

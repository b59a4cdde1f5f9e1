use std::collections::BTreeMap;

use super::filter::{Budget, Comparison, Predicate};
use super::*;
use crate::key::glob::Case;
use crate::random::Random;

type Model = BTreeMap<u64, Vec<u8>>;

const STEPS: usize = if cfg!(miri) { 100 } else { 20_000 };

fn any_index(random: &mut Random) -> u64 {
    match random.below(12) {
        0 => MAX_INDEX - random.below(20),
        1 => random.next_u64() >> (1 + random.below(63)),
        _ => random.below(150),
    }
}

fn any_text(random: &mut Random) -> Vec<u8> {
    match random.below(4) {
        0 => vec![random.next_u64() as u8; random.below(700) as usize],
        1 => vec![b'x'; random.below(4) as usize],
        _ => (random.next_u64() as i64 >> random.below(64))
            .to_string()
            .into_bytes(),
    }
}

fn assert_equal(array: &Array, model: &Model, low: u64, high: u64) {
    let owned = |found: Indexed<'_>| (found.index, found.element.to_vec());
    let expected = model
        .range(low..=high)
        .map(|(index, text)| (*index, text.clone()));
    assert!(array.elements(low, high).map(owned).eq(expected.clone()));
    assert!(array.elements(high, low).map(owned).eq(expected.rev()));
    assert_eq!(
        array.elements(low, high).total(),
        model.range(low..=high).count()
    );
    assert_eq!(
        array.get(low).map(|element| element.to_vec()).as_ref(),
        model.get(&low)
    );
    assert_eq!(array.count(), model.len());
    assert_eq!(
        array.end(),
        model.keys().next_back().map_or(0, |last| last + 1)
    );
}

#[test]
fn an_array_and_its_earlier_clones_equal_their_models() {
    let random = &mut Random::new(68);
    let mut array = Array::default();
    let mut model = Model::new();
    let mut clones = Vec::new();
    for step in 0..STEPS {
        let low = any_index(random);
        let high = low.max(any_index(random));
        if step % 3 == 0 {
            let high = if step % 100 == 0 { high } else { low };
            array.remove(low, high);
            model.retain(|index, _| !(low..=high).contains(index));
        } else {
            let text = any_text(random);
            assert_eq!(
                array.set(low, Element::from(&text[..])),
                model.insert(low, text).is_none()
            );
        }
        assert_equal(&array, &model, low, high);
        if step % 200 == 99 {
            clones.push((array.clone(), model.clone()));
        }
    }
    for (mut array, model) in clones {
        assert_equal(&array, &model, 0, MAX_INDEX);
        array.remove(0, MAX_INDEX);
        assert_eq!(array.heap_bytes(), 0);
    }
}

#[test]
fn no_order_of_writes_or_deletions_leaves_a_page_for_each_element() {
    let mut array = Array::default();
    for index in (0..8).chain((8..400).rev()) {
        array.set(index, Element::Int(1));
    }
    assert!(array.page_count() <= 101);
    for index in (0..400).filter(|index| index % 8 != 0) {
        array.remove(index, index);
    }
    assert!(array.page_count() <= 25);
}

#[test]
fn every_translated_expression_compiles() {
    let tokens: Vec<_> =
        r"a Z é . ^ $ ( ) (?i) (?: (?# [ ] [^ - [:digit:] { } , 2 * + ? | \ \b \< \w \x && ~~"
            .split(' ')
            .collect();
    let random = &mut Random::new(68);
    for _ in 0..STEPS / 4 {
        let text: String = (0..=random.below(7))
            .map(|_| tokens[random.below(tokens.len() as u64) as usize])
            .collect();
        let compiled = Predicate::new(
            Comparison::Expression,
            text.as_bytes(),
            Case::Ignore,
            &mut Budget::of_bytes(0),
        );
        assert_eq!(
            compiled.err(),
            posix::translate(text.as_bytes(), Case::Ignore).err(),
            "{text}"
        );
    }
}

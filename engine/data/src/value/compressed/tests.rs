use super::*;
use crate::random::Random;
use proptest::prelude::*;

/// A text like a job of a queue, which suits the codec.
pub(in crate::value) fn job(random: &mut Random) -> Vec<u8> {
    let mut hex = |digits: usize| format!("{:016x}", random.below(u64::MAX))[..digits].to_owned();
    let order = [8, 4, 4, 4, 12].map(&mut hex).join("-");
    let (id, time) = (hex(12) + &hex(12), random.below(1000));
    format!(r#"{{"retry":true,"queue":"default","args":["{order}"],"class":"Billing::ReceiptJob","jid":"{id}","created_at":1790000000{time:03}}}"#).into()
}

/// Bytes that no codec shrinks.
pub(in crate::value) fn noise(random: &mut Random, len: usize) -> Vec<u8> {
    (0..len).map(|_| random.below(256) as u8).collect()
}

fn pack_of(elements: &[Vec<u8>]) -> Listpack {
    Listpack::of(elements.iter().map(|element| element[..].into()))
}

fn jobs(seed: u64) -> Listpack {
    let mut random = Random::new(seed);
    pack_of(&Vec::from_iter((0..48).map(|_| job(&mut random))))
}

#[test]
fn jobs_take_less_than_a_third() {
    let pack = jobs(1);
    let compressed = Compressed::of_list(&pack).expect("jobs shrink");
    assert!(compressed.allocated() * 3 < pack.bytes().len());
    assert_eq!(compressed.expand(), pack);
}

#[test]
fn noise_and_extreme_sizes_stay_plain() {
    let noise = noise(&mut Random::new(1), 8000);
    for element in [noise, vec![b'x'; 400], vec![b'x'; 70_000]] {
        assert!(Compressed::of_list(&pack_of(&[element])).is_none());
    }
}

#[test]
fn a_failed_attempt_does_not_affect_the_next_node() {
    let before = codec::compress(&jobs(1));
    assert_eq!(
        codec::compress(&pack_of(&[b"too short for a frame".into()])),
        None
    );
    assert!(before.is_some() && codec::compress(&jobs(1)) == before);
}

#[test]
fn encodings_that_would_not_come_back_stay_plain() {
    let pack = |count: [u8; 2], element: &[u8]| {
        let elements = element.repeat(200);
        let size = (elements.len() as u32 + 7).to_le_bytes();
        Listpack::from_bytes([&size[..], &count, &elements, &[0xff]].concat()).expect("it is valid")
    };
    assert!(Compressed::of_list(&pack([200, 0], b"\x83abc\x04")).is_some());
    assert!(Compressed::of_list(&pack([0xff, 0xff], b"\x83abc\x04")).is_none());
    assert!(Compressed::of_list(&pack([200, 0], b"\xe0\x03abc\x05")).is_none());
    assert!(Compressed::of_list(&pack([200, 0], b"\xf1\x07\x00\x03")).is_none());
}

#[test]
fn long_elements_come_back() {
    for len in (4090..4100).chain(16_370..16_390).chain([65_000]) {
        let pack = pack_of(&[vec![b'x'; len]]);
        assert!(Compressed::of_stream(&pack).expect("it shrinks").expand() == pack);
    }
}

#[test]
fn the_main_block_has_no_unused_bytes() {
    for bytes in 8..70_000 {
        let class = size_class_within(bytes);
        assert!(size_class(class) == class && class <= bytes && size_class(class + 1) > bytes);
    }
}

#[test]
fn the_filter_admits_all_elements_and_few_others() {
    let text = |number: usize| format!("element-{number}").into_bytes();
    let mut pack = pack_of(&Vec::from_iter((0..400).map(text)));
    pack.push_back(7);
    // Other programs may pack a number as a string.
    pack.push_back(crate::packed::element::Element::Bytes(b"12"));
    let compressed = Compressed::of_list(&pack).expect("the texts shrink");
    let lacks = |text: &[u8]| compressed.is_known_to_lack(&Wanted::new(text));
    assert!(pack.iter().all(|element| !element.with_bytes(lacks)));
    let admitted = (400..10_400).filter(|number| !lacks(&text(*number)));
    assert!(admitted.count() < 600);
}

#[test]
fn a_thread_keeps_only_the_nodes_that_it_has_read_last() {
    let nodes = Vec::from_iter((0..80).filter_map(|seed| Compressed::of_list(&jobs(seed))));
    let (first, second) = (nodes[0].read(), nodes[1].read());
    for (seed, node) in (0..).zip(&nodes).skip(2) {
        assert_eq!(*node.read(), jobs(seed));
        assert!(Rc::ptr_eq(&first, &nodes[0].clone().read()));
    }
    assert_eq!(Rc::strong_count(&second), 1);
    assert_eq!(*nodes[1].read(), jobs(1));
}

fn fragment() -> impl Strategy<Value = Vec<u8>> {
    let texts = prop_oneof![
        "[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}",
        "[0-9a-fA]{7,9}(-[0-9a-f]{3,4}){3}-[0-9a-f]{11,13}",
        "[0-9a-f]{0,40}",
        "[0-9a-f]{500,530}",
        "[0-9]{14,20}",
        "[-0ax]{0,20}",
        r"(0?[0-2]?[0-9]{1,2}\.){3}[0-2]?[0-9]{1,2}",
    ];
    prop_oneof![
        4 => texts.prop_map(String::into_bytes),
        1 => prop::collection::vec(prop_oneof![Just(0xf5), 0..3u8, any::<u8>()], 0..6),
    ]
}

fn element() -> impl Strategy<Value = Vec<u8>> {
    let number = (any::<i64>(), 0..64_u32).prop_map(|(number, shift)| number >> shift);
    prop_oneof![
        3 => prop::collection::vec(fragment(), 0..4).prop_map(|fragments| fragments.concat()),
        1 => number.prop_map(|number| number.to_string().into_bytes()),
    ]
}

proptest! {
    #[test]
    fn elements_come_back_byte_for_byte(elements in prop::collection::vec(element(), 0..20)) {
        let pack = pack_of(&elements);
        let parts::Parts { text, noise } = &parts::Parts::of(&pack).expect("we have encoded it");
        prop_assert!(noise.len() <= pack.bytes().len() / 2);
        prop_assert_eq!(&parts::join(parts::Rest { text, noise }, pack.bytes().len()), &pack);
        if let Some(compressed) = Compressed::of_list(&pack) {
            prop_assert_eq!(compressed.expand(), pack);
        }
    }
}

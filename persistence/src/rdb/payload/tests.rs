use super::*;
use crate::rdb::crc64::crc64;
use crate::rdb::values::pieces::Pieces;
use data::limits::Limits;
use engine::keyspace::database::Database;
use engine::keyspace::key::Key;
use engine::packed::listpack::Listpack;
use engine::table::HashSeed;
use engine::time::UnixMillis;
use engine::value::NewValue;
use engine::value::collection::Collection;
use engine::value::hash::{Hash, NewExpiry, Rules};
use engine::value::list::{End, List, NodeLimit};
use engine::value::set::Set;
use engine::value::sorted_set::SortedSet;
use engine::value::stream::group::{Deliveries, Group};
use engine::value::stream::id::StreamId;
use engine::value::stream::{NewId, Stream};
use engine::value::string::StringValue;
use proptest::prelude::*;
use std::collections::BTreeMap;

const NOW: UnixMillis = UnixMillis(1_711_800_000_000);
const SEED: HashSeed = HashSeed(7);

/// Small limits, so that all encodings occur with short collections.
fn limits() -> Limits {
    Limits {
        list_max_listpack_size: 8,
        hash_max_listpack_entries: 8,
        set_max_intset_entries: 8,
        set_max_listpack_entries: 8,
        zset_max_listpack_entries: 8,
        stream_node_max_entries: 4,
        ..Limits::default()
    }
}

fn read_body(body: &[u8]) -> Result<Value, Fault> {
    let limits = limits();
    let mut maker = Maker {
        limits: &limits,
        seed: SEED,
        now: NOW,
        shapes: None,
    };
    read(body, &mut maker)
}

fn round_trip(value: &Value, version: Version) -> Value {
    let payload = dump(value.as_ref(), version, true);
    read_body(verify(&payload, Check::Whole).expect("it was just made")).expect("it was just made")
}

/// Describes a value completely and independently of its encoding, for comparisons.
fn content(value: &Value) -> String {
    match value {
        Value::String(string) => format!("{string:?}"),
        Value::List(list) => format!(
            "{:?}",
            Vec::from_iter(list.texts().map(|text| texts(text[..].into())))
        ),
        Value::Hash(hash) => {
            let mut fields = BTreeMap::new();
            hash.for_each_timed(&mut |name, value, expiry| {
                fields.insert(name.to_vec(), (value.to_vec(), expiry));
            });
            format!("{fields:?}")
        }
        Value::Set(set) => {
            let mut members: Vec<_> = set.iter().map(texts).collect();
            members.sort();
            format!("{members:?}")
        }
        Value::SortedSet(set) => {
            let members = set.iter().map(|(member, score)| (member.to_vec(), score));
            format!("{:?}", members.collect::<Vec<_>>())
        }
        Value::Stream(stream) => stream_content(stream),
        Value::Paged(_) | Value::Json(_) | Value::VectorSet(_) | Value::Suggestions(_) => {
            unreachable!("`values/module` tests these")
        }
    }
}

fn texts(element: engine::packed::element::Element<'_>) -> Vec<u8> {
    element.to_vec()
}

fn stream_content(stream: &Stream) -> String {
    let nodes: Vec<_> = stream
        .nodes()
        .iter()
        .map(|(id, node)| (id, node.with_pack(|pack| pack.bytes().to_vec())))
        .collect();
    let producers = stream.producers();
    let groups: Vec<_> = stream.groups().map(group_content).collect();
    format!(
        "{nodes:?} {} {} {} {} {} {groups:?} {producers:?}",
        stream.len(),
        stream.first_id(),
        stream.last_id(),
        stream.max_deleted(),
        stream.entries_added()
    )
}

fn group_content(group: &Group) -> String {
    let pending: Vec<_> = group
        .pending()
        .iter()
        .map(|(id, pending)| {
            let owner = group.owner(pending).to_vec();
            (id, pending.delivered, pending.deliveries, owner)
        })
        .collect();
    let released = group.released();
    let consumers: Vec<_> = group
        .consumers()
        .iter()
        .map(|consumer| {
            let ids: Vec<_> = consumer.pending.iter().map(|(id, ())| id).collect();
            (
                consumer.name().to_vec(),
                consumer.seen,
                consumer.active,
                ids,
            )
        })
        .collect();
    format!(
        "{:?} {} {:?} {pending:?} {consumers:?} {released:?}",
        group.name(),
        group.last_delivered,
        group.entries_read
    )
}

fn text() -> impl Strategy<Value = Vec<u8>> {
    prop_oneof![
        4 => (-200..200_i64).prop_map(|number| number.to_string().into_bytes()),
        1 => any::<i64>().prop_map(|number| number.to_string().into_bytes()),
        4 => prop::collection::vec(any::<u8>(), 0..12),
        1 => prop::collection::vec(0..2_u8, 0..300),
    ]
}

fn list(elements: &[Vec<u8>]) -> Value {
    let limit = NodeLimit::of(&limits());
    let mut list = List::default();
    for element in elements {
        list.make_room(element.len(), 1, limit);
        list.push(End::Back, element, limit);
    }
    Value::List(Box::new(list))
}

fn hash(fields: &[(Vec<u8>, Vec<u8>, Option<u16>)]) -> Value {
    let limits = limits();
    let mut rules = Rules {
        now: NOW,
        limits: &limits,
        seed: SEED,
        shapes: None,
    };
    let mut hash = Hash::default();
    for (name, value, expiry) in fields {
        let expiry = expiry.map_or(NewExpiry::Clear, |after| {
            NewExpiry::At(UnixMillis(NOW.0 + 1 + i64::from(after)))
        });
        hash.set(name, value, expiry, &mut rules);
    }
    Value::Hash(Box::new(hash))
}

fn set(members: &[Vec<u8>]) -> Value {
    let mut set = Set::default();
    for member in members {
        set.add(member, &limits(), SEED);
    }
    Value::Set(Box::new(set))
}

fn sorted_set(members: &[(f64, Vec<u8>)]) -> Value {
    let mut set = SortedSet::default();
    for (score, member) in members {
        set.insert(*score, member, &limits(), SEED);
    }
    Value::SortedSet(Box::new(set))
}

/// Each step is (operation, entry, consumer).
fn stream(steps: &[(u8, u8, u8)]) -> Value {
    let mut stream = Stream::default();
    let names = [b"one".as_slice(), b"other"];
    for name in names {
        stream.add_group(Group::new(name, StreamId::MIN, None));
    }
    for (step, entry, who) in steps {
        let id = StreamId::new(u64::from(*entry / 4), u64::from(*entry % 4));
        let at = UnixMillis(NOW.0 + i64::from(*entry));
        let fields = [(names[usize::from(*who % 2)], b"value".as_slice())];
        match step {
            0 | 1 => {
                let _ = stream.add(NewId::Auto, at, fields.iter().copied(), &limits());
            }
            2 => {
                let nth = stream
                    .range(StreamId::MIN, StreamId::MAX)
                    .nth((*entry).into());
                if let Some(id) = nth.map(|entry| entry.id) {
                    stream.delete(id);
                }
            }
            5 => stream
                .group_mut(names[usize::from(*who % 2)])
                .expect("both were made")
                .release(id, (*entry).into()),
            6 => stream.record_token(
                (&[who % 3], &[entry % 8]),
                id,
                limits().stream_idmp,
                at,
                &mut drop,
            ),
            _ => {
                let group = stream.group_mut(names[usize::from(*who % 2)]);
                let group = group.expect("both were made");
                let (consumer, _) = group.visit(&b"abcd"[..usize::from(who % 5)], at);
                let count = Deliveries::Set((*entry).into());
                group.claim(id, consumer, at, count, at);
                group.last_delivered = id;
                group.entries_read = Some((*entry).into()).filter(|read| read % 2 == 0);
            }
        }
    }
    Value::Stream(Box::new(stream))
}

fn string(text: &[u8]) -> Value {
    Value::String(match NewValue::from_bytes(text) {
        NewValue::Int(number) => StringValue::Int(number),
        NewValue::Embedded(text) => StringValue::Embedded(text.into()),
        _ => StringValue::Raw(text.to_vec()),
    })
}

fn score() -> impl Strategy<Value = f64> {
    prop_oneof![
        (-20..20_i32).prop_map(f64::from),
        any::<f64>().prop_filter("scores are numbers", |score| !score.is_nan()),
        Just(f64::INFINITY),
        Just(f64::NEG_INFINITY),
    ]
}

fn value() -> impl Strategy<Value = Value> {
    let number = (-200..200_i64).prop_map(|number| number.to_string().into_bytes());
    let pair = (text(), text());
    let field = (text(), text(), any::<Option<u16>>());
    prop_oneof![
        text().prop_map(|text| string(&text)),
        prop::collection::vec(text(), 1..40).prop_map(|elements| list(&elements)),
        prop::collection::vec(text(), 1..20).prop_map(|members| set(&members)),
        prop::collection::vec(number, 1..20).prop_map(|members| set(&members)),
        prop::collection::vec((score(), text()), 1..20).prop_map(|members| sorted_set(&members)),
        prop::collection::vec(pair, 1..20).prop_map(|pairs| {
            let fields = pairs.into_iter().map(|(name, value)| (name, value, None));
            hash(&fields.collect::<Vec<_>>())
        }),
        prop::collection::vec(field, 1..20).prop_map(|fields| hash(&fields)),
        prop::collection::vec(any::<(u8, u8, u8)>(), 0..60).prop_map(|steps| {
            let steps = steps
                .into_iter()
                .map(|(step, entry, who)| (step % 7, entry, who));
            stream(&steps.collect::<Vec<_>>())
        }),
    ]
}

/// A text that makes the inner nodes of a long value shrink.
fn order(number: u64) -> Vec<u8> {
    let id = u128::from(number).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835);
    let note = "to be sent with the next delivery ".repeat(4);
    format!(r#"{{"number":{number:06},"id":"{id:032x}","note":"{note}"}}"#).into()
}

fn assert_compressed_after_a_round_trip(value: &Value) {
    let copy = round_trip(value, Version::V12);
    assert!(content(&copy) == content(value));
    assert!(copy.as_ref().may_have_compressed_nodes());
    let [before, after] = [value, &copy].map(|value| value.as_ref().collection_bytes());
    assert!(before.abs_diff(after) < before / 20, "{before} and {after}");
}

#[test]
fn a_list_with_compressed_nodes_survives_a_round_trip() {
    assert_compressed_after_a_round_trip(&list(&Vec::from_iter((0..3000).map(order))));
}

#[test]
fn a_stream_with_compressed_nodes_survives_a_round_trip() {
    let mut stream = Stream::default();
    for order in (0..1000).map(order) {
        let pairs = [(b"order".as_slice(), order.as_slice())].into_iter();
        stream
            .add(NewId::Auto, NOW, pairs, &limits())
            .expect("ids are left");
    }
    assert!(stream.delete(StreamId::new(NOW.0 as u64, 500)));
    assert_compressed_after_a_round_trip(&Value::Stream(Box::new(stream)));
}

/// Appends a version and a valid checksum to changed bytes.
fn sealed(value: &[u8], version: u16) -> Vec<u8> {
    let mut payload = [value, &version.to_le_bytes()].concat();
    let checksum = crc64(0, &payload).to_le_bytes();
    payload.extend_from_slice(&checksum);
    payload
}

#[test]
fn payloads_equal_those_of_the_reference() {
    // DUMP of redis-server 7.0.15 after SET key abc.
    let payload = dump(string(b"abc").as_ref(), Version::V10, true);
    assert_eq!(payload[..6], *b"\0\x03abc\x0a");
    assert_eq!(payload, sealed(b"\0\x03abc", 10));
}

#[test]
fn sorted_sets_come_back_with_their_form_and_all_bits() {
    use crate::tier::CODEC;
    let scores = [-0.0, 0.1, -3.0, 1.7e12, 5e-324, 2e19, f64::NEG_INFINITY];
    let members = |value: &Value| {
        let Value::SortedSet(set) = value else {
            panic!("the value is a sorted set")
        };
        let members = set
            .iter()
            .map(|(member, score)| (member.to_vec(), score.to_bits()));
        (set.encoding(), set.is_indexed(), Vec::from_iter(members))
    };
    for count in [1, 3, 400] {
        let name = |number: usize| match number % 4 {
            0 => format!("{number:x>150}"),
            1 => format!("{number:08x}-58cc-4372-a567-0e02b2c3d479"),
            2 => format!("{number:08X}-58cc-4372-A567-0E02B2C3D479"),
            _ => format!("{number:03}"),
        };
        let pair = |number: usize| (scores[number % scores.len()], name(number).into_bytes());
        let value = sorted_set(&Vec::from_iter((0..count).map(pair)));
        let payload = dump(value.as_ref(), Version::V12, true);
        assert_eq!(payload[0], 5, "Redis has no listpack with such a member");
        assert_eq!(members(&round_trip(&value, Version::V12)), members(&value));
        let mut record = Vec::new();
        (CODEC.encode)(value.as_ref(), &mut record);
        let decoded = (CODEC.decode)(&record, SEED).expect("the record is whole");
        assert_eq!(members(&decoded), members(&value));
    }
}

#[test]
fn footers_are_verified() {
    let whole = sealed(b"\0\x01a", 12);
    assert_eq!(verify(&whole, Check::Whole), Ok(&b"\0\x01a"[..]));
    assert!(verify(&sealed(b"\0\x01a", 19), Check::Whole).is_ok());
    let of_valkey = sealed(b"\0\x01a", 80);
    assert_eq!(verify(&of_valkey, Check::Whole), Ok(&b"\0\x01a"[..]));
    assert_eq!(version_of(&of_valkey), Some(Version::VALKEY));
    let unsealed = [b"\0\x01a\x0c\0".as_slice(), &[0; 8]].concat();
    assert_eq!(verify(&unsealed, Check::Whole), Ok(&b"\0\x01a"[..]));
    assert_eq!(adopt(unsealed), Ok(whole.clone()));
    let with_metadata = sealed(b"\xf3\x01name\x05\x01x\0\0\x01a", 13);
    assert_eq!(verify(&with_metadata, Check::Whole), Ok(&b"\0\x01a"[..]));
    assert!(verify(&sealed(b"\xf3\x01name\x05", 13), Check::Whole).is_err());
    for at in 0..whole.len() {
        let mut broken = whole.clone();
        broken[at] ^= 1;
        assert!(verify(&broken, Check::Whole).is_err(), "byte {at}");
        assert!(verify(&whole[..at], Check::Whole).is_err(), "{at} bytes");
    }
}

#[test]
fn the_layout_depends_on_the_version() {
    let packed = set(&[b"a".to_vec(), b"b".to_vec()]);
    assert_eq!(dump(packed.as_ref(), Version::V10, true)[0], 2);
    assert_eq!(dump(packed.as_ref(), Version::V11, true)[0], 20);
    let log = stream(&[(0, 1, 0)]);
    assert_eq!(dump(log.as_ref(), Version::V10, true)[0], 19);
    assert_eq!(dump(log.as_ref(), Version::V11, true)[0], 21);
    let timed = hash(&[(b"f".to_vec(), b"v".to_vec(), Some(9))]);
    let payload = dump(timed.as_ref(), Version::V10, true);
    assert_eq!((payload[0], payload[payload.len() - 10]), (25, 12));
    let payload = dump(packed.as_ref(), Version::V12, true);
    assert_eq!(
        payload[payload.len() - 10],
        11,
        "version 11 is enough, and more servers read it"
    );
}

fn ziplist(elements: &[&str]) -> Vec<u8> {
    let (mut body, mut before, mut tail) = (Vec::new(), 0, 10);
    for element in elements {
        tail = 10 + body.len();
        body.push(before);
        body.push(element.len() as u8);
        body.extend_from_slice(element.as_bytes());
        before = element.len() as u8 + 2;
    }
    let mut bytes = (body.len() as u32 + 11).to_le_bytes().to_vec();
    bytes.extend_from_slice(&(tail as u32).to_le_bytes());
    bytes.extend_from_slice(&(elements.len() as u16).to_le_bytes());
    bytes.extend_from_slice(&body);
    bytes.push(0xff);
    bytes
}

fn framed(head: &[u8], bytes: &[u8]) -> Vec<u8> {
    [head, &[bytes.len() as u8], bytes].concat()
}

#[test]
fn old_layouts_are_read() {
    let words = |words: &[&str]| -> Vec<Vec<u8>> {
        words.iter().map(|word| word.as_bytes().to_vec()).collect()
    };
    let pair = [(b"a".to_vec(), b"1".to_vec(), None)];
    let scored = [(1.5, b"a".to_vec()), (f64::INFINITY, b"b".to_vec())];
    let one = ziplist(&["a", "1"]);
    for (body, expected) in [
        (b"\x01\x02\x01a\x01b".to_vec(), list(&words(&["a", "b"]))),
        (framed(&[10], &one), list(&words(&["a", "1"]))),
        (framed(&[14, 1], &one), list(&words(&["a", "1"]))),
        (framed(&[13], &one), hash(&pair)),
        (framed(&[9], b"\x01\x01a\x01\x001\xff"), hash(&pair)),
        (
            framed(&[12], &ziplist(&["a", "1.5", "b", "inf"])),
            sorted_set(&scored),
        ),
        (
            b"\x03\x02\x01b\xfe\x01a\x031.5".to_vec(),
            sorted_set(&scored),
        ),
    ] {
        let value = read_body(&body).unwrap_or_else(|fault| panic!("{body:?}: {fault}"));
        assert_eq!(content(&value), content(&expected), "{body:?}");
        assert_eq!(
            value.as_ref().encoding().name(),
            expected.as_ref().encoding().name()
        );
    }
}

#[test]
fn a_stream_of_the_first_layout_gets_its_counters() {
    let Value::Stream(old) = stream(&[(0, 1, 0), (0, 2, 0), (3, 1, 0)]) else {
        unreachable!("a stream was made")
    };
    let (first, node) = old.nodes().iter().next().expect("there are entries");
    let mut body = vec![15, 1, 16];
    body.extend_from_slice(&first.ms.to_be_bytes());
    body.extend_from_slice(&first.seq.to_be_bytes());
    node.with_pack(|pack| {
        body.push(pack.bytes().len() as u8);
        body.extend_from_slice(pack.bytes());
    });
    body.push(2);
    body.push(0x81);
    body.extend_from_slice(&old.last_id().ms.to_be_bytes());
    body.push(old.last_id().seq as u8);
    // A group without pending entries, and with one consumer.
    body.extend_from_slice(b"\x01\x01g\x00\x00\x00\x01\x01c");
    body.extend_from_slice(&NOW.0.to_le_bytes());
    body.push(0);
    let Ok(Value::Stream(new)) = read_body(&body) else {
        panic!("it is whole")
    };
    assert_eq!((new.len(), new.entries_added()), (2, 2));
    let group = new.group(b"g").expect("it was there");
    assert_eq!(group.entries_read, Some(0));
    let consumer = group.consumers().iter().next().expect("it was there");
    assert_eq!((consumer.seen, consumer.active), (NOW, Some(NOW)));
}

#[test]
fn faults_have_their_own_kinds() {
    let mut odd = Listpack::new();
    odd.push_back(b"a");
    let mut twice = odd.clone();
    twice.push_back(b"a");
    let mut pairs = twice.clone();
    pairs.push_back(b"a");
    pairs.push_back(b"b");
    for (body, kind) in [
        (vec![], FaultKind::Truncated),
        (vec![6, 0], FaultKind::ValueType(6)),
        (vec![60, 0], FaultKind::ValueType(60)),
        (vec![28, 0, 0], FaultKind::Empty),
        (vec![28, 1, 2], FaultKind::Array),
        (vec![28, 1, 0, 0, 4], FaultKind::Array),
        (vec![28, 2, 0, 5, 3, 0, 5, 3, 0], FaultKind::Duplicate),
        (vec![1, 0], FaultKind::Empty),
        (vec![2, 0], FaultKind::Empty),
        (vec![4, 0], FaultKind::Empty),
        (vec![5, 0], FaultKind::Empty),
        (vec![18, 0], FaultKind::Empty),
        (framed(&[11], &[2, 0, 0, 0, 0, 0, 0, 0]), FaultKind::Empty),
        (framed(&[16], Listpack::new().bytes()), FaultKind::Empty),
        (framed(&[16], odd.bytes()), FaultKind::Listpack),
        (framed(&[16], pairs.bytes()), FaultKind::Listpack),
        (framed(&[17], twice.bytes()), FaultKind::Listpack),
        (framed(&[20], twice.bytes()), FaultKind::Duplicate),
        (b"\x10\x03abc".to_vec(), FaultKind::Listpack),
        (b"\x12\x01\x03\x01a".to_vec(), FaultKind::ListNode),
        (b"\x02\x02\x01a\x01a".to_vec(), FaultKind::Duplicate),
        (b"\x02\x02\x017\xc0\x07".to_vec(), FaultKind::Duplicate),
        (
            b"\x04\x02\x01a\x01a\x01a\x01a".to_vec(),
            FaultKind::Duplicate,
        ),
        (
            b"\x05\x01\x01a\0\0\0\0\0\0\xf8\x7f".to_vec(),
            FaultKind::Score,
        ),
        (b"\x03\x01\x01a\xfd".to_vec(), FaultKind::Score),
        (b"\x01\x80\xff\xff\xff\xff".to_vec(), FaultKind::Truncated),
        (b"\x0f\0\x05\0\0\0".to_vec(), FaultKind::Stream),
    ] {
        let fault = read_body(&body).expect_err("it is broken");
        assert_eq!(fault.kind, kind, "{body:?}");
        assert!(fault.offset <= body.len());
    }
}

proptest! {
    #[test]
    fn hashes_survive_the_way_through_valkey(value in value().prop_filter("a hash", |value| matches!(value, Value::Hash(_)))) {
        let there = dump(value.as_ref(), Version::VALKEY, true);
        prop_assert!(matches!(version_of(&there), Some(Version::V11 | Version::VALKEY)) && there[0] <= 22);
        let back = convert(&there, Version::V12).expect("it was just made");
        prop_assert_eq!(content(&read_body(&back).expect("it was just made")), content(&value));
    }

    #[test]
    fn values_survive_a_round_trip(value in value(), version in 10..=12_u16) {
        let again = round_trip(&value, Version(version));
        if matches!(&value, Value::Stream(_)) && version == 10 {
            // Version 10 does not store the last activity of consumers.
            let once_more = round_trip(&again, Version(12));
            prop_assert_eq!(content(&again), content(&once_more));
        } else {
            prop_assert_eq!(content(&again), content(&value));
        }
        // A table that lost its large fields is read as a listpack, as in Redis.
        let may_change = matches!(&value, Value::Hash(hash) if hash.encoding().name() != "listpack");
        if !may_change {
            prop_assert_eq!(again.as_ref().encoding().name(), value.as_ref().encoding().name());
        }
    }

    #[test]
    fn changed_bytes_make_a_value_or_a_fault(
        value in value(),
        version in 10..=12_u16,
        compresses in any::<bool>(),
        flips in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 1..4),
    ) {
        let mut payload = dump(value.as_ref(), Version(version), compresses);
        for (at, byte) in flips {
            let at = at.index(payload.len() - 10);
            payload[at] = byte;
        }
        if let Ok(value) = read_body(&payload[..payload.len() - 10]) {
            // If it was accepted, the value can be written and read again.
            let again = round_trip(&value, Version::V12);
            prop_assert_eq!(content(&again), content(&value));
        }
    }

    #[test]
    fn every_layout_keeps_all_state_of_a_stream(
        steps in prop::collection::vec((0..7_u8, any::<u8>(), any::<u8>()), 0..30),
        version in prop::sample::select(vec![10, 11, 13, 14, 80]).prop_map(Version),
        (at, byte) in any::<(prop::sample::Index, u8)>(),
    ) {
        let value = stream(&steps);
        let layout = values::layout(value.as_ref(), version);
        let mut body = vec![layout.code()];
        values::write(value.as_ref(), &mut Writer::new(&mut body, version, false));
        body.push(0xff);
        prop_assert_eq!(read_body(&body).map(|again| content(&again)), Ok(content(&value)));
        let mut reader = Reader::new(&body[1..]);
        prop_assert_eq!(crate::rdb::skip::skip(layout, &mut reader), Ok(()));
        prop_assert!(read_body(&body[..=reader.offset()]).is_ok(), "it is sound without its appendices");
        prop_assert_eq!(values::stream_tail::skip_appendices(layout, &mut reader), Ok(()));
        prop_assert_eq!(reader.left(), 1);
        let at = at.index(body.len());
        body[at] = byte;
        let _ = read_body(&body);
    }

    #[test]
    fn any_bytes_make_a_value_or_a_fault(code in 0..29_u8, bytes in prop::collection::vec(any::<u8>(), 0..80)) {
        let _ = read_body(&[&[code], &bytes[..]].concat());
    }
}

/// A value long enough to be written in pieces.
fn long_value() -> impl Strategy<Value = Value> {
    let nodes = prop::collection::vec(text(), 1..200);
    prop_oneof![
        4 => value(),
        1 => prop::collection::vec(any::<u8>(), 1025..40_000).prop_map(|bytes| string(&bytes)),
        1 => nodes.prop_map(|elements| {
            let limits = Limits { list_max_listpack_size: 3, ..Limits::default() };
            let mut list = List::default();
            for element in elements {
                list.make_room(element.len(), 1, NodeLimit::of(&limits));
                list.push(End::Back, &element, NodeLimit::of(&limits));
            }
            Value::List(Box::new(list))
        }),
    ]
}

proptest! {
    #[test]
    fn a_value_written_in_pieces_can_be_read(value in long_value()) {
        let version = values::version_for(value.as_ref(), Version::V10);
        let mut database = Database::new(HashSeed(1));
        let key = Key::new(b"key", HashSeed(1));
        database.put(key, NewValue::Owned(value.clone()), None, 0);
        let mut entry = database.get_mut(key).expect("it was put there");
        prop_assume!(entry.entry().can_keep_past());
        entry.begin_past_read();
        let mut body = vec![Pieces::layout(entry.entry(), version).code()];
        let mut pieces = Pieces::begin(entry.entry(), &mut Writer::new(&mut body, version, true));
        loop {
            let before = body.len();
            let mut writer = Writer::new(&mut body, version, true);
            let has_more = pieces.write_next(entry.reborrow(), &mut writer).expect("it is in memory");
            prop_assert!(!has_more || body.len() > before, "each piece makes progress");
            if !has_more {
                break;
            }
        }
        let again = read_body(&body).map(|again| content(&again));
        prop_assert_eq!(again, Ok(content(&value)));
    }
}

#[test]
fn pending_entries_are_written_in_pieces_while_they_change() {
    let mut group = Group::new(b"g", StreamId::MIN, None);
    for number in 1..=500 {
        let (consumer, _) = group.visit(&[number as u8 % 3], UnixMillis(1));
        group.deliver(StreamId::new(number, 0), consumer, UnixMillis(1));
    }
    let mut stream = Stream::default();
    stream.add_group(group);
    let value = Value::Stream(Box::new(stream));
    let mut whole = Vec::new();
    values::write(
        value.as_ref(),
        &mut Writer::new(&mut whole, Version::V10, false),
    );
    let (mut database, key) = (Database::new(HashSeed(1)), Key::new(b"key", HashSeed(1)));
    database.put(key, NewValue::Owned(value), None, 0);
    let mut entry = database.get_mut(key).expect("it was put there");
    entry.begin_past_read();
    let mut body = Vec::new();
    let mut writer = Writer::new(&mut body, Version::V10, false);
    let mut pieces = Pieces::begin(entry.entry(), &mut writer);
    for number in (1..=500).rev() {
        let before = writer.len();
        let has_more = pieces.write_next(entry.reborrow(), &mut writer);
        assert!(writer.len() - before < 256);
        if !has_more.expect("it is in memory") {
            break;
        }
        let Some(engine::value::ValueMut::Stream(stream)) = entry.reborrow().into_value_mut()
        else {
            panic!("it is a stream");
        };
        let group = stream.group_mut(b"g").expect("it was added");
        group.acknowledge(StreamId::new(number, 0));
    }
    assert_eq!(body, whole);
}

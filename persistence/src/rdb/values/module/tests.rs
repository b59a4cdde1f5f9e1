use engine::table::HashSeed;
use engine::time::UnixMillis;
use engine::value::bloom::Bloom;
use engine::value::collection::Variant;
use engine::value::json::parse;
use engine::value::paged::Paged;
use engine::value::{ValueMut, ValueRef};
use proptest::prelude::*;

use super::*;
use crate::rdb::format::{ValueType, Version};
use crate::rdb::{payload, skip, values};

/// Replies of RedisJSON 8.8.0 to DUMP, without the footer, and to JSON.GET.
const DOCUMENTS: [(&str, &str); 6] = [
    (
        "078145e25238df912c040522a5616184f6f5f462c3a9616239012b6163f93e006164fb3fb999999999999a6165a000",
        r#"{"a":[null,true,false,"é"],"b":-300,"c":1.5,"d":0.1,"e":{}}"#,
    ),
    (
        "078145e25238df912c04052686d8484201fed84041c8d84d42d4fed84542409cd84e4490eefeffd84f48000efad5feffffff00",
        r#"[[1,-2],[200],[-300],[40000],[-70000],[-5000000000]]"#,
    ),
    (
        "078145e25238df912c04051c83d84748ffffffffffffffffd856489a9999999999b93ffa47c3504000",
        r#"[[18446744073709551615],[0.1],100000.5]"#,
    ),
    (
        "078145e25238df912c040509d85446cd343fc0010000",
        r#"[0.3,-2.123,6e-8]"#,
    ),
    (
        "078145e25238df912c04050ada00010000449a3e08c000",
        r#"[0.3,-2.13]"#,
    ),
    (
        "078145e25238df912c04050bd855489a99993eb7e607c000",
        r#"[0.3,-2.1234567]"#,
    ),
];
/// The same of RedisBloom 8.8.0 after `BF.RESERVE key 0.01 3` and the addition of 0, 3, .. 15 times `x`.
const FILTER: &str = "07813016e5a289bef80402060202020502020203047b14ae47e17a743f020804e9862fb2350e2640024040020005080e4543\
    c91050213402030206047b14ae47e17a643f0209044af7d49edef02840024080020005101051850030220005004c014044880291020300";

fn from_hex(hex: &str) -> Vec<u8> {
    (0..hex.len())
        .step_by(2)
        .map(|at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hex"))
        .collect()
}

fn decoded(bytes: &[u8]) -> Result<Value, FaultKind> {
    let mut maker = Maker {
        limits: &Default::default(),
        seed: HashSeed(1),
        now: UnixMillis(0),
        shapes: None,
    };
    payload::read(bytes, &mut maker).map_err(|fault| fault.kind)
}

fn written(write: impl FnOnce(&mut Writer<'_>)) -> Vec<u8> {
    let mut bytes = vec![ValueType::Module.code()];
    write(&mut Writer::new(&mut bytes, Version::V10, false));
    bytes
}

fn encoded(value: ValueRef<'_>) -> Vec<u8> {
    written(|writer| values::write(value, writer))
}

fn stored(id: u64, string: &[u8], trailer: &[u8]) -> Vec<u8> {
    written(|writer| {
        writer.number(id);
        writer.number(STRING);
        writer.string(string);
        writer.raw(trailer);
        writer.number(END);
    })
}

#[test]
fn documents_are_read_in_three_encodings_and_written_as_text() {
    for (cbor, text) in DOCUMENTS {
        let with = |encoding, trailer| stored(json::TYPE | encoding, text.as_bytes(), trailer);
        for bytes in [
            from_hex(cbor),
            with(3, b""),
            with(2, b"\x02\0"),
            with(2, b"\x02\x01\x05\x01a\x05\x01b"),
        ] {
            assert_eq!(
                encoded(decoded(&bytes).expect(text).as_ref()),
                with(3, b""),
                "{text}"
            );
        }
    }
}

#[test]
fn a_filter_has_the_bytes_of_redisbloom() {
    let mut bloom = Bloom::new(3, 0.01, 2, true).expect("a small filter");
    for length in (0..18).step_by(3) {
        assert_eq!(bloom.add(&vec![b'x'; length], usize::MAX), Ok(true));
    }
    assert_eq!(
        encoded(Value::from(Contents::Bloom(bloom)).as_ref()),
        from_hex(FILTER)
    );
}

#[test]
fn other_types_and_forms_are_refused_by_name() {
    let old_hashes = from_hex(&FILTER.replacen("02050202", "02010202", 1));
    for (bytes, name) in [
        (stored(json::TYPE, b"1", b""), "'ReJSON-RL'"),
        (stored(json::TYPE | 5, b"1", b""), "'ReJSON-RL'"),
        (old_hashes, "'MBbloom--'"),
        (stored(3, b"1", b""), "'AAAAAAAAA'"),
    ] {
        let fault = decoded(&bytes).expect_err(name);
        assert!(fault.to_string().contains(name), "{fault}");
    }
}

#[test]
fn the_depth_of_cbor_is_limited() {
    let nested = |levels| {
        decoded(&stored(
            json::TYPE | 4,
            &[vec![0x81; levels], vec![0]].concat(),
            b"",
        ))
    };
    assert!(nested(127).is_ok());
    assert_eq!(nested(128).err(), Some(FaultKind::Module));
}

#[test]
fn pieces_show_the_value_from_before_later_changes() {
    let text = format!("{:?}", (0..20_000).collect::<Vec<_>>());
    let mut document = parse(text.as_bytes(), HashSeed(1))
        .expect("an array")
        .into();
    let before = encoded(ValueRef::Json(&document));
    ValueMut::Json(&mut document).begin_past_read();
    let pieces = written(|writer| {
        while json::write_some(&mut document, writer) {
            document.root.remove(15_000..15_010, HashSeed(1));
        }
    });
    assert!(pieces == before && encoded(ValueRef::Json(&document)) != before);

    let mut filter = Paged::default();
    filter.contents = Contents::Bloom(Bloom::new(2, 0.01, 30_000, true).expect("a small filter"));
    let mut items = (0_u32..).map(u32::to_le_bytes);
    let mut add = |filter: &mut Paged| {
        let filter = Bloom::of_mut(ValueMut::Paged(filter)).expect("it is one");
        items
            .by_ref()
            .take(50)
            .for_each(|item| assert!(filter.add(&item, usize::MAX).is_ok()))
    };
    add(&mut filter);
    let before = encoded(ValueRef::Paged(&filter));
    ValueMut::Paged(&mut filter).begin_past_read();
    let pieces = written(|writer| {
        while values::paged::write_some(&mut filter, &mut Default::default(), writer) {
            add(&mut filter);
        }
    });
    assert!(pieces == before && encoded(ValueRef::Paged(&filter)) != before);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(4000))]

    #[test]
    fn a_damaged_value_is_refused_or_usable(which in 0..9_usize, damage in proptest::collection::vec(any::<(usize, u8)>(), 0..3)) {
        let mut bytes = from_hex(DOCUMENTS.get(which).map_or(FILTER, |(cbor, _)| cbor));
        for (at, byte) in damage {
            let at = 9 + at % (bytes.len() - 9);
            bytes[at] = byte;
        }
        if let Ok(mut value) = decoded(&bytes) {
            prop_assert_eq!(skip::skip(ValueType::Module, &mut Reader::new(&bytes[1..])), Ok(()));
            if let Some(bloom) = value.collection_mut().and_then(Bloom::of_mut) {
                prop_assert_eq!(bloom.add(b"new", usize::MAX).is_ok(), bloom.contains(b"new"));
            }
            let again = encoded(value.as_ref());
            prop_assert_eq!(decoded(&again).map(|value| encoded(value.as_ref())), Ok(again));
        }
    }
}

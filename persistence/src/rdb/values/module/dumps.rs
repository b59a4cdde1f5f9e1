//! For tests: paged values as replies to DUMP, without the footer.

use engine::random::Random;
use engine::table::HashSeed;
use engine::time::UnixMillis;
use engine::value::{Contents, Value};

use crate::rdb::format::{ValueType, Version};
use crate::rdb::payload;
use crate::rdb::values::{self, Maker};
use crate::rdb::writer::Writer;

pub(super) fn from_hex(hex: &str) -> Vec<u8> {
    (0..hex.len())
        .step_by(2)
        .map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap())
        .collect()
}

pub(super) fn decoded(bytes: &[u8]) -> Option<Contents> {
    let mut maker = Maker {
        limits: &Default::default(),
        seed: HashSeed(1),
        now: UnixMillis(0),
        shapes: None,
    };
    match payload::read(bytes, &mut maker) {
        Ok(Value::Paged(paged)) => Some(paged.contents),
        _ => None,
    }
}

pub(super) fn encoded(contents: &Contents) -> Vec<u8> {
    let mut bytes = vec![ValueType::Module.code()];
    values::write(
        Value::from(contents.clone()).as_ref(),
        &mut Writer::new(&mut bytes, Version::V10, false),
    );
    bytes
}

pub(super) fn damaged(dump: &[u8], random: &mut Random) -> Vec<u8> {
    /// The type and the id of the module.
    const PREFIX_BYTES: u64 = 10;
    let mut bytes = dump.to_vec();
    for _ in 0..=random.below(3) {
        let at = PREFIX_BYTES + random.below(dump.len() as u64 - PREFIX_BYTES);
        bytes[at as usize] = [0, 1, 0x3f, 0x7f, 0x81, 0xf0, 0xff][random.below(7) as usize];
    }
    bytes
}

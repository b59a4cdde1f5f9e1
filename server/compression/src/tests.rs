//! Dictionaries follow the data, and end with their values.

use std::sync::Arc;

use engine::keyspace::{Database, HashSeed, Key};
use engine::memory::Allocated;
use engine::random::Random;
use engine::shard::compression::Compressor;
use engine::time::UnixMillis;
use engine::value::{NewValue, ValueRef};

use crate::{Dictionaries, ShardCompressor};

const SEED: HashSeed = HashSeed(1);
const KEYS: u64 = 500;

/// A value of 2 KB. Only a dictionary of its `template` leaves less than half of it.
fn page(template: u64, number: u64) -> Vec<u8> {
    let mut random = Random::new(template);
    let mut text: String = (0..120)
        .map(|_| format!("{:x} ", random.next_u64()))
        .collect();
    text.insert_str(1000, &number.to_string());
    text.into_bytes()
}

#[test]
fn dictionaries_are_replaced_as_the_data_changes() {
    let dictionaries = Arc::new(Dictionaries::new(SEED));
    let mut compressor = ShardCompressor::new(dictionaries.clone());
    let mut database = Database::new(SEED);
    for template in 0..2 {
        for number in 0..12 * KEYS {
            let name = (number % KEYS).to_string();
            let key = Key::new(name.as_bytes(), SEED);
            let text = page(template, number);
            database.put(key, NewValue::Raw(&text), None, 0);
            let mut entry = database.get_to_resize(key).expect("it was just stored");
            let (bytes, dictionary) = compressor.compress(entry.value());
            entry.set_compressed(bytes, dictionary);
            if let Some(training) = dictionaries.take_training() {
                training.run();
            }
            database.set_expiry(key, (number % 2 == 0).then_some(UnixMillis(1)));
            let copy = database.get(key).expect("it was just stored").plain_copy();
            assert!(
                matches!(copy.entry().value(), ValueRef::String(string) if string.to_vec() == text)
            );
        }
        assert!(database.allocated() < 300 * KEYS as usize, "{template}");
        assert_eq!(dictionaries.figures().values, KEYS as usize);
        assert_eq!(dictionaries.figures().dictionaries, 1);
    }
    drop(database);
    assert_eq!(dictionaries.figures().values, 0);
}

//! The bytes of a pipeline of equal commands, in which only the numbers of the keys change.
//!
//! A client that shares the processors with a server must be cheap, so the pipeline is encoded once.

use crate::client::{append_request, spread};
use crate::redis_benchmark::{Load, Test};

/// Placeholder for the number of a key, as in redis-benchmark. It is as long as the number.
const NUMBER: &[u8] = b"__rand_int__";

/// An encoded pipeline.
pub struct Template {
    bytes: Vec<u8>,
    /// Offsets of the placeholders.
    places: Vec<usize>,
    keys: u64,
    /// Number of keys chosen so far.
    chosen: u64,
}

impl Template {
    /// One pipeline of `load`, with the commands that redis-benchmark sends for it.
    pub fn new(load: &Load) -> Self {
        let (key, value) = ("key:__rand_int__", "x".repeat(load.value));
        let words = match load.test {
            Test::Get => vec!["GET", key],
            Test::Set => vec!["SET", key, &value],
            Test::Mset => [vec!["MSET"], [key, &value].repeat(10)].concat(),
            Test::Named(name) => unreachable!("only redis-benchmark knows the test {name}"),
            Test::Command(_, words) => words.split(' ').collect(),
        };
        let mut bytes = Vec::new();
        (0..load.pipeline).for_each(|_| append_request(&mut bytes, &words));
        let places = (0..bytes.len()).filter(|at| bytes[*at..].starts_with(NUMBER));
        Template {
            places: places.collect(),
            bytes,
            keys: load.keys,
            chosen: 0,
        }
    }

    /// The pipeline with the next keys.
    pub fn fill(&mut self) -> &[u8] {
        for &at in &self.places {
            let mut number = spread(self.chosen, self.keys);
            self.chosen += 1;
            for digit in self.bytes[at..at + NUMBER.len()].iter_mut().rev() {
                *digit = b'0' + (number % 10) as u8;
                number /= 10;
            }
        }
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::append_set;

    #[test]
    fn each_command_gets_a_new_key() {
        let mut template = Template::new(&Load {
            test: Test::Set,
            pipeline: 2,
            connections: 1,
            keys: 1000,
            value: 3,
        });
        for first in [0, 2] {
            let mut expected = Vec::new();
            append_set(&mut expected, spread(first, 1000), b"xxx");
            append_set(&mut expected, spread(first + 1, 1000), b"xxx");
            assert_eq!(template.fill(), expected);
        }
    }
}

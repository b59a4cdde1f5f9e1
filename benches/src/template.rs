//! The bytes of pipelines, in which only the numbers of the keys change.
//!
//! A client that shares the processors with a server must be cheap, so each pipeline is encoded once.

use crate::client::{append_request, spread};
use crate::redis_benchmark::{Load, Test};

/// Placeholder for the number of a key, as in redis-benchmark. It is as long as the number.
const NUMBER: &[u8] = b"__rand_int__";

/// Encoded pipelines, which are sent in turn.
#[derive(Clone)]
pub struct Template {
    pipelines: Vec<Encoded>,
    /// Index of the next pipeline.
    next: usize,
    /// Number of commands in a pipeline.
    length: usize,
    keys: u64,
    /// Number of digits that differ between keys.
    digits: usize,
    /// Number of keys chosen so far.
    chosen: u64,
}

#[derive(Clone)]
struct Encoded {
    bytes: Vec<u8>,
    /// Offsets of the ends of the numbers.
    ends: Vec<usize>,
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
        Template::repeating(&[words], load.pipeline as usize, load.keys)
    }

    /// The endless repetition of `commands`, cut into pipelines of `length`. Each placeholder gets a number below `keys`.
    pub fn repeating(commands: &[Vec<&str>], length: usize, keys: u64) -> Self {
        let mut endless = commands.iter().cycle();
        let mut pipelines = Vec::new();
        while pipelines.is_empty() || !(pipelines.len() * length).is_multiple_of(commands.len()) {
            pipelines.push(Encoded::new(endless.by_ref().take(length)));
        }
        Template {
            pipelines,
            next: 0,
            length,
            keys,
            digits: (keys - 1).to_string().len().min(NUMBER.len()),
            chosen: 0,
        }
    }

    /// The same pipelines with another sequence of keys for each `client`.
    pub fn for_client(&self, client: usize) -> Self {
        Template {
            chosen: (client as u64) << 40,
            ..self.clone()
        }
    }

    /// Number of commands in a pipeline.
    pub fn length(&self) -> usize {
        self.length
    }

    /// The next pipeline, with the next keys.
    pub fn fill(&mut self) -> &[u8] {
        let current = self.next;
        self.next = (current + 1) % self.pipelines.len();
        let Encoded { bytes, ends } = &mut self.pipelines[current];
        for &end in &*ends {
            let mut number = spread(self.chosen, self.keys);
            self.chosen += 1;
            for digit in bytes[end - self.digits..end].iter_mut().rev() {
                *digit = b'0' + (number % 10) as u8;
                number /= 10;
            }
        }
        bytes
    }
}

impl Encoded {
    fn new<'a>(commands: impl Iterator<Item = &'a Vec<&'a str>>) -> Self {
        let (mut bytes, mut ends) = (Vec::new(), Vec::new());
        commands.for_each(|words| append_request(&mut bytes, words));
        for at in 0..bytes.len() {
            if bytes[at..].starts_with(NUMBER) {
                bytes[at..at + NUMBER.len()].fill(b'0');
                ends.push(at + NUMBER.len());
            }
        }
        Encoded { bytes, ends }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::append_set;

    #[test]
    fn commands_continue_in_the_next_pipeline() {
        let mut template = Template::repeating(&[vec!["A"], vec!["B"]], 3, 1);
        for expected in ["ABA", "BAB", "ABA"] {
            let names = template.fill().iter().filter(|it| it.is_ascii_uppercase());
            assert!(names.eq(expected.as_bytes()));
        }
    }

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

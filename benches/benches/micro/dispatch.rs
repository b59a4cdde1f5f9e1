//! A whole server without system calls: parsing, execution, loans between cores, and replies.

use darter_tests::hand_driven::{ClientId, HandDriven};
use divan::Bencher;
use divan::counter::ItemsCount;

use crate::keys::{Draw, KEYS, append_request, key};

/// A filled server on a simulated machine, with one client.
struct Cores {
    server: HandDriven,
    client: ClientId,
}

impl Cores {
    fn new(count: u16) -> Self {
        let mut server = HandDriven::new(count, Default::default());
        let client = server.connect();
        let mut cores = Cores { server, client };
        for first in (0..KEYS).step_by(100) {
            let mut input = Vec::new();
            (first..first + 100).for_each(|number| {
                append_request(&mut input, &[b"SET", &key(number), &[b'x'; 32]])
            });
            assert_eq!(cores.ask(&input), 100 * b"+OK\r\n".len(), "a SET failed");
        }
        cores
    }

    /// Runs the server until it has answered `input`. Returns the number of reply bytes.
    fn ask(&mut self, input: &[u8]) -> usize {
        self.server.send(self.client, input);
        self.server.settle();
        self.server.take_received(self.client).len()
    }
}

/// Generator of inputs with `pipeline` requests each.
fn inputs(pipeline: usize, append: impl Fn(&mut Vec<u8>, &mut Draw)) -> impl FnMut() -> Vec<u8> {
    let mut draw = Draw::new();
    move || {
        let mut input = Vec::new();
        (0..pipeline).for_each(|_| append(&mut input, &mut draw));
        input
    }
}

fn append_get(input: &mut Vec<u8>, draw: &mut Draw) {
    append_request(input, &[b"GET", &key(draw.number())]);
}

fn append_set(input: &mut Vec<u8>, draw: &mut Draw) {
    append_request(input, &[b"SET", &key(draw.number()), &[b'y'; 32]]);
}

fn append_mset(input: &mut Vec<u8>, draw: &mut Draw) {
    let keys: Vec<[u8; 16]> = (0..10).map(|_| key(draw.number())).collect();
    let mut words: Vec<&[u8]> = vec![b"MSET"];
    keys.iter()
        .for_each(|key| words.extend([&key[..], &[b'y'; 32]]));
    append_request(input, &words);
}

fn run(bencher: Bencher<'_, '_>, cores: u16, pipeline: usize, append: fn(&mut Vec<u8>, &mut Draw)) {
    let mut cores = Cores::new(cores);
    let bencher = bencher
        .counter(ItemsCount::new(pipeline))
        .with_inputs(inputs(pipeline, append));
    bencher.bench_local_refs(|input| cores.ask(input));
}

#[divan::bench]
fn ping(bencher: Bencher<'_, '_>) {
    run(bencher, 1, 16, |input, _| append_request(input, &[b"PING"]));
}

#[divan::bench(args = [1, 16, 64])]
fn get(bencher: Bencher<'_, '_>, pipeline: usize) {
    run(bencher, 1, pipeline, append_get);
}

#[divan::bench(args = [1, 16, 64])]
fn set(bencher: Bencher<'_, '_>, pipeline: usize) {
    run(bencher, 1, pipeline, append_set);
}

#[divan::bench]
fn mset(bencher: Bencher<'_, '_>) {
    run(bencher, 1, 16, append_mset);
}

/// With two cores, half of the keys are on the other one.
#[divan::bench(args = [1, 16])]
fn get_on_two_cores(bencher: Bencher<'_, '_>, pipeline: usize) {
    run(bencher, 2, pipeline, append_get);
}

#[divan::bench(args = [1, 16])]
fn set_on_two_cores(bencher: Bencher<'_, '_>, pipeline: usize) {
    run(bencher, 2, pipeline, append_set);
}

#[divan::bench(args = [1, 16])]
fn mset_on_two_cores(bencher: Bencher<'_, '_>, pipeline: usize) {
    run(bencher, 2, pipeline, append_mset);
}

//! Clients that write random data until they are stopped: all types, transactions, scripts and keys with an expiry. They only
//! write what redis-server 7.0 can hold.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

use engine::random::Random;

use super::Client;
use super::filling::{add, queue, settle};
use crate::fuzz::Lines;

/// Clients that write random data until they are stopped.
pub struct Writers {
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<u64>>,
}

impl Writers {
    /// Starts `count` clients for the server at `address`.
    pub fn start(address: SocketAddr, count: u64) -> Self {
        server::commands::register(&data_commands::rows());
        let stop = Arc::new(AtomicBool::new(false));
        let write = |seed| {
            let stop = stop.clone();
            std::thread::spawn(move || write(address, seed, &stop))
        };
        let threads = (1..=count).map(write).collect();
        Writers { stop, threads }
    }

    /// Stops the clients. Returns the number of commands.
    ///
    /// # Panics
    /// If the server did not answer one of them.
    pub fn stop(self) -> u64 {
        self.stop.store(true, Ordering::Relaxed);
        let threads = self.threads.into_iter();
        threads
            .map(|thread| thread.join().expect("no thread panicked"))
            .sum()
    }
}

/// True for commands whose effect no command of redis-server 7.0 has.
fn is_newer(words: &[Vec<u8>]) -> bool {
    let name = words[0].to_ascii_lowercase();
    let name = String::from_utf8_lossy(&name).into_owned();
    name.starts_with('h') && (name.contains("expire") || name.contains("persist"))
        // The commands of modules: JSON.SET, FT.CREATE, VADD and their like.
        || ["json.", "bf.", "cf.", "cms.", "topk.", "tdigest.", "ts.", "ar", "ft.", "_ft.", "v"].iter().any(|it| name.starts_with(it))
        || ["hsetex", "hgetex", "xnack", "xcfgset", "xidmprecord"].contains(&&*name)
        || name == "xadd"
            && words
                .iter()
                .any(|word| word.to_ascii_lowercase().starts_with(b"idmp"))
}

const SCRIPT: &[u8] =
    b"local n = redis.call('INCR', KEYS[1]) redis.call('RPUSH', KEYS[2], n, ARGV[1]) \
if n % 7 == 0 then redis.call('DEL', KEYS[2]) end return n";

fn write(address: SocketAddr, seed: u64, stop: &AtomicBool) -> u64 {
    let (lines, mut random) = (Lines::new(), Random::new(seed));
    let mut client = Client::connect(address).expect("the server accepts connections");
    let mut commands = 0;
    while !stop.load(Ordering::Relaxed) {
        for _ in 0..16 {
            let words = lines.line(&mut random);
            if !is_newer(&words) {
                let words: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
                client.queue_words(&words);
                commands += 1;
            }
        }
        let number = random.below(50);
        let (counter, list) = (format!("n{number}"), format!("l{}", random.below(50)));
        let words: [&[u8]; 6] = [
            b"EVAL",
            SCRIPT,
            b"2",
            counter.as_bytes(),
            list.as_bytes(),
            b"x",
        ];
        client.queue_words(&words);
        let expiring = format!("e{number}");
        let millis = (1 + random.below(40)).to_string();
        client.queue_words(&[b"SET", expiring.as_bytes(), b"v", b"PX", millis.as_bytes()]);
        client.flush().expect("the server answers");
        // Ends a transaction that the random commands may have started.
        let _ = client.ask("DISCARD").expect("the server answers");
        let own = format!("f{number}.{seed}");
        let _ = client
            .ask(&format!("DEL {own}"))
            .expect("the server answers");
        // The transaction keeps FLUSHALL of another client from separating the commands that create a stream.
        add(&mut client, &[b"MULTI"]);
        queue(&mut client, own.as_bytes(), &mut random);
        add(&mut client, &[b"EXEC"]);
        settle(&mut client);
    }
    commands
}

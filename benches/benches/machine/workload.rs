//! The commands of the simulated clients.

use darter_benches::client::append_request;
use darter_benches::zipf::{Zipf, random};

/// The value of each key.
pub(crate) const VALUE: &str = "0123456789abcdef0123456789abcdef";

/// A kind of load.
#[derive(Clone, Copy)]
pub(crate) struct Workload {
    pub name: &'static str,
    /// The words of its command. `@` stands for an existing key, `%` for one by Zipf's law, `+` for a key that is probably new.
    pub command: &'static str,
    /// Lines of the server's configuration.
    pub parameters: &'static str,
    pub extra: Option<Extra>,
}

/// An activity or a setting besides the commands.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Extra {
    /// A replica takes all writes.
    Replica,
    /// One subscriber gets a message each millisecond.
    Subscriber,
    /// Each connection has a list, for which `queue` stands in its command, and a worker that waits for that list in BLPOP.
    Workers,
    /// Each pipeline has a new connection.
    Reconnects,
}

const fn plain(name: &'static str, command: &'static str) -> Workload {
    Workload {
        name,
        command,
        parameters: "",
        extra: None,
    }
}

pub(crate) const WORKLOADS: [Workload; 15] = [
    plain("get", "GET @"),
    plain("set", "SET @ value"),
    plain("zipf", "GET %"),
    plain("mget", "MGET @ @ @ @ @ @ @ @ @ @"),
    Workload {
        parameters: "maxmemory 32mb\nmaxmemory-policy allkeys-lru\n",
        ..plain("full", "SET + value")
    },
    Workload {
        parameters: "appendonly yes\nauto-aof-rewrite-percentage 0\nrepl-diskless-sync-delay 0\n",
        extra: Some(Extra::Replica),
        ..plain("logged", "SET @ value")
    },
    Workload {
        extra: Some(Extra::Subscriber),
        ..plain("subscriber", "GET @")
    },
    Workload {
        extra: Some(Extra::Workers),
        ..plain("workers", "RPUSH queue value")
    },
    Workload {
        parameters: "cluster-enabled yes\n",
        ..plain("cluster", "GET @")
    },
    Workload {
        extra: Some(Extra::Reconnects),
        ..plain("short", "GET @")
    },
    plain("hot", "INCR counter"),
    plain("copy", "COPY @ + REPLACE"),
    plain("publish", "PUBLISH @ value"),
    plain("script", "EVAL return(redis.call('GET',KEYS[1])) 1 @"),
    plain(
        "computed",
        "EVAL redis.call('INCR','jobs');return(redis.call('INCR',KEYS[1]..'x')) 1 @",
    ),
];

pub(crate) fn key(number: u64) -> String {
    format!("key:{number:012}")
}

/// A pipeline of `depth` times `command`, on the list of one connection.
pub(crate) fn on_queue(command: &str, connection: usize, depth: usize) -> Vec<u8> {
    let command = command
        .replace("queue", &format!("queue:{connection}"))
        .replace("value", VALUE);
    let mut bytes = Vec::new();
    append_request(&mut bytes, &Vec::from_iter(command.split(' ')));
    bytes.repeat(depth)
}

/// Prepared commands, all of the same length.
pub(crate) struct Requests {
    bytes: Vec<u8>,
    count: usize,
    depth: usize,
}

impl Requests {
    /// Commands for pipelines of `depth`.
    pub(crate) fn new(workload: Workload, depth: usize, keys: u64) -> Self {
        let words: Vec<&str> = workload.command.split(' ').collect();
        let count = depth + 1 + 3 * keys as usize / words.len().max(3);
        let mut zipf = None;
        let mut dice = 7;
        let mut bytes = Vec::new();
        for _ in 0..count {
            let fill = |word: &&str| match *word {
                "@" => key(random(&mut dice) % keys),
                "+" => key(keys + random(&mut dice) % (1000 * keys)),
                "%" => key(zipf.get_or_insert_with(|| Zipf::new(keys, 0.99, 7)).draw()),
                "value" => VALUE.to_owned(),
                word => word.to_owned(),
            };
            append_request(&mut bytes, &Vec::from_iter(words.iter().map(fill)));
        }
        Requests {
            bytes,
            count,
            depth,
        }
    }

    pub(crate) fn depth(&self) -> usize {
        self.depth
    }

    /// The pipeline that a random number chooses.
    pub(crate) fn pipeline(&self, choice: u64) -> &[u8] {
        let length = self.bytes.len() / self.count;
        &self.bytes[choice as usize % (self.count - self.depth) * length..][..self.depth * length]
    }
}

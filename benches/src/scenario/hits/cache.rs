//! A server that is used as a look-aside cache: clients read keys, and store those that they have missed.

use std::collections::HashSet;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::process::{Child, Command};

use crate::client::append_request;
use crate::contestant::Contestant;
use crate::processors::Processors;
use crate::running::{Running, free_port};
use crate::scenario::memcached;
use crate::{Failure, machine};

/// A key and its value, which has no line ends.
pub(super) type Item = (String, &'static [u8]);

enum Server {
    Redis(Running),
    Memcached(Child),
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Server::Memcached(child) = self {
            // It may have ended already.
            let _ = child.kill().and_then(|()| child.wait());
        }
    }
}

pub(super) struct Cache {
    server: Server,
    clients: Vec<BufReader<TcpStream>>,
    /// The memory limit in bytes.
    limit: u64,
    pub misses: usize,
}

impl Cache {
    pub(super) fn start(
        contestant: &Contestant,
        policy: &str,
        shards: u16,
        limit: u64,
        clients: usize,
    ) -> Result<Cache, Failure> {
        let limited = contestant.with(&[
            "--maxmemory",
            &limit.to_string(),
            "--maxmemory-policy",
            policy,
        ]);
        let server = Running::start(&limited, shards, &Processors::allowed()?)?;
        let clients = (0..clients).map(|_| Ok(BufReader::new(server.connect()?.into_stream())));
        let clients = clients.collect::<Result<_, Failure>>()?;
        Ok(Cache {
            server: Server::Redis(server),
            clients,
            limit,
            misses: 0,
        })
    }

    pub(super) fn start_memcached(limit: u64) -> Result<Cache, Failure> {
        let port = free_port()?;
        let flags = format!("-l 127.0.0.1 -p {port} -t 2 -m {} -u nobody", limit >> 20);
        let server = Server::Memcached(Command::new("memcached").args(flags.split(' ')).spawn()?);
        let clients = vec![BufReader::new(memcached::connect(port)?)];
        Ok(Cache {
            server,
            clients,
            limit,
            misses: 0,
        })
    }

    pub(super) fn resident_bytes(&self) -> Result<u64, Failure> {
        machine::resident_bytes(match &self.server {
            Server::Redis(server) => server.pid(),
            Server::Memcached(child) => child.id(),
        })
    }

    /// Once the cache is full, corrects its limit so that it holds `keys` keys of about `key_bytes` each.
    pub(super) fn hold(&mut self, keys: u64, key_bytes: u64) -> Result<(), Failure> {
        let Server::Redis(server) = &self.server else {
            return Err("the limit of memcached is too coarse".into());
        };
        let mut client = server.connect()?;
        if client.info("stats", "evicted_keys") > Some(0) {
            let held: u64 = String::from_utf8(client.ask(&[b"DBSIZE"])?)?.parse()?;
            self.limit = self.limit + keys * key_bytes / 2 - held * key_bytes / 2;
            client.run(&["CONFIG", "SET", "maxmemory", &self.limit.to_string()])?;
        }
        Ok(())
    }

    /// Reads these items, and stores the missing ones. A key counts as one miss, however often it occurs.
    pub(super) fn serve(&mut self, items: &[Item]) -> Result<(), Failure> {
        let is_memcached = matches!(self.server, Server::Memcached(_));
        let get = |(key, _): &Item, to: &mut Vec<u8>| match is_memcached {
            true => to.extend([b"mg ", key.as_bytes(), b" v\r\n"].concat()),
            false => append_request(to, &["GET", key]),
        };
        let set = |(key, value): &Item, to: &mut Vec<u8>| match is_memcached {
            true => to.extend(
                [
                    format!("ms {key} {}\r\n", value.len()).as_bytes(),
                    value,
                    b"\r\n",
                ]
                .concat(),
            ),
            false => append_request(to, &[b"SET", key.as_bytes(), value]),
        };
        let (mut missing, mut seen) = (self.exchange(items, get)?, HashSet::new());
        missing.retain(|(key, _)| seen.insert(key.clone()));
        self.misses += missing.len();
        self.exchange(&missing, set).map(drop)
    }

    /// Divides a request for each item among the clients, which send at the same time. Returns the items that were missed.
    fn exchange(
        &mut self,
        items: &[Item],
        request: impl Fn(&Item, &mut Vec<u8>),
    ) -> Result<Vec<Item>, Failure> {
        let shares = items.chunks(items.len().div_ceil(self.clients.len()).max(1));
        let (mut bytes, mut missing) = (Vec::new(), Vec::new());
        for (client, share) in self.clients.iter_mut().zip(shares.clone()) {
            bytes.clear();
            share.iter().for_each(|item| request(item, &mut bytes));
            client.get_mut().write_all(&bytes)?;
        }
        for (client, share) in self.clients.iter_mut().zip(shares) {
            for item in share {
                bytes.clear();
                client.read_until(b'\n', &mut bytes)?;
                match &bytes[..] {
                    b"+OK\r\n" | b"HD\r\n" => {}
                    b"$-1\r\n" | b"EN\r\n" => missing.push(item.clone()),
                    [b'$' | b'V', ..] => _ = client.skip_until(b'\n')?,
                    other => {
                        return Err(format!("unexpected reply: {}", other.escape_ascii()).into());
                    }
                }
            }
        }
        Ok(missing)
    }
}

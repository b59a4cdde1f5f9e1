//! A simple blocking client, which can also load many keys.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use crate::Failure;

/// Number of requests that are sent before their replies are read.
const BATCH: u64 = 500;

/// A blocking connection to a server.
pub struct Client {
    stream: BufReader<TcpStream>,
}

impl Client {
    /// Connects to `address`.
    ///
    /// # Errors
    /// The server does not accept the connection.
    pub fn connect(address: SocketAddr) -> Result<Self, Failure> {
        let stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(Duration::from_secs(60)))?;
        Ok(Client {
            stream: BufReader::new(stream),
        })
    }

    /// Sends a command and returns the reply, which must be a status, an integer or a bulk string.
    ///
    /// # Errors
    /// The connection breaks, or the reply is an error or an aggregate.
    pub fn ask(&mut self, words: &[&[u8]]) -> Result<Vec<u8>, Failure> {
        let mut request = Vec::new();
        append_request(&mut request, words);
        self.stream.get_mut().write_all(&request)?;
        self.reply()
    }

    /// Runs a command, and skips its reply, which may be an array.
    ///
    /// # Errors
    /// The connection breaks, or the reply is an error.
    pub fn run(&mut self, words: &[impl AsRef<[u8]>]) -> Result<(), Failure> {
        let (mut request, mut left) = (Vec::new(), 1);
        append_request(&mut request, words);
        self.stream.get_mut().write_all(&request)?;
        while left > 0 {
            left -= 1;
            if self.stream.fill_buf()?.starts_with(b"*") {
                let mut line = String::new();
                self.stream.read_line(&mut line)?;
                left += line[1..].trim_end().parse::<usize>()?;
            } else {
                self.read()?;
            }
        }
        Ok(())
    }

    /// The socket. All replies must have been read.
    pub fn into_stream(self) -> TcpStream {
        self.stream.into_inner()
    }

    /// Sets the keys with numbers `0..count` to `value`; see [`append_key`].
    ///
    /// # Errors
    /// The connection breaks, or a reply is an error.
    pub fn load(&mut self, count: u64, value: &[u8]) -> Result<(), Failure> {
        self.send_all(count, &mut |number, batch| append_set(batch, number, value))
    }

    /// Sends `count` requests, which `append` generates from their numbers.
    ///
    /// # Errors
    /// The connection breaks, or a reply is an error or an aggregate.
    pub fn send_all(
        &mut self,
        count: u64,
        append: &mut dyn FnMut(u64, &mut Vec<u8>),
    ) -> Result<(), Failure> {
        let mut batch = Vec::new();
        for first in (0..count).step_by(BATCH as usize) {
            let numbers = first..count.min(first + BATCH);
            batch.clear();
            numbers
                .clone()
                .for_each(|number| append(number, &mut batch));
            self.stream.get_mut().write_all(&batch)?;
            for _ in numbers {
                self.reply()?;
            }
        }
        Ok(())
    }

    /// Numeric value of a field of INFO, if the server has it.
    pub fn info(&mut self, section: &str, field: &str) -> Option<u64> {
        self.info_text(section, field)?.parse().ok()
    }

    /// Value of a field of INFO, if the server has it.
    pub fn info_text(&mut self, section: &str, field: &str) -> Option<String> {
        let text = self.ask(&[b"INFO", section.as_bytes()]).ok()?;
        let text = String::from_utf8_lossy(&text);
        let mut lines = text.lines();
        let value = lines.find_map(|line| line.strip_prefix(field)?.strip_prefix(':'))?;
        Some(value.trim().to_owned())
    }

    /// Reads the keys with these numbers. Returns for each of them if it exists.
    ///
    /// # Errors
    /// The connection breaks, or a reply is an error or an aggregate.
    pub fn get_all(&mut self, numbers: &[u64]) -> Result<Vec<bool>, Failure> {
        let mut requests = Vec::new();
        for number in numbers {
            let mut key = Vec::with_capacity(16);
            append_key(&mut key, *number);
            append_request(&mut requests, &[&b"GET"[..], &key]);
        }
        self.stream.get_mut().write_all(&requests)?;
        let there = numbers.iter().map(|_| Ok(self.read()?.is_some()));
        there.collect()
    }

    fn reply(&mut self) -> Result<Vec<u8>, Failure> {
        Ok(self.read()?.ok_or("the server replied null")?)
    }

    /// The next reply; None for a null reply.
    fn read(&mut self) -> Result<Option<Vec<u8>>, Failure> {
        let mut line = Vec::new();
        self.stream.read_until(b'\n', &mut line)?;
        let text = line
            .strip_suffix(b"\r\n")
            .ok_or("the server closed the connection")?;
        let (kind, rest) = text.split_first().ok_or("an empty reply")?;
        match kind {
            b'+' | b':' => Ok(Some(rest.to_vec())),
            b'$' if rest == b"-1" => Ok(None),
            b'$' => {
                let length: usize = std::str::from_utf8(rest)?.parse()?;
                let mut bulk = vec![0; length + 2];
                self.stream.read_exact(&mut bulk)?;
                bulk.truncate(length);
                Ok(Some(bulk))
            }
            _ => Err(String::from_utf8_lossy(text).into_owned().into()),
        }
    }
}

/// Appends the key of 16 bytes that redis-benchmark generates for `number`.
pub fn append_key(to: &mut Vec<u8>, number: u64) {
    // Writing to a vector can't fail.
    let _ = write!(to, "key:{number:012}");
}

/// Maps consecutive numbers to numbers below `keys` that are spread over the whole range.
pub fn spread(number: u64, keys: u64) -> u64 {
    number.wrapping_mul(0x9e37_79b9_7f4a_7c15) % keys
}

/// Appends a SET of the key with `number`.
pub fn append_set(to: &mut Vec<u8>, number: u64, value: &[u8]) {
    let mut key = Vec::with_capacity(16);
    append_key(&mut key, number);
    append_request(to, &[&b"SET"[..], &key, value]);
}

/// Appends a request with these arguments. Must be fast, as clients call it a million times a second on the server's machine.
pub fn append_request(to: &mut Vec<u8>, words: &[impl AsRef<[u8]>]) {
    // Writing to a vector can't fail.
    let _ = write!(to, "*{}\r\n", words.len());
    for word in words {
        let word = word.as_ref();
        let _ = write!(to, "${}\r\n", word.len());
        to.extend_from_slice(word);
        to.extend_from_slice(b"\r\n");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_set_is_encoded_with_a_key_of_sixteen_bytes() {
        let mut bytes = Vec::new();
        append_set(&mut bytes, 42, b"abc");
        assert_eq!(
            bytes,
            b"*3\r\n$3\r\nSET\r\n$16\r\nkey:000000000042\r\n$3\r\nabc\r\n"
        );
    }
}

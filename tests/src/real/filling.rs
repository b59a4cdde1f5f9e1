//! Creates random keys of all types and encodings with ordinary commands.

use engine::random::Random;

use super::client::{Client, Reply};

/// Sends a command and returns its reply.
///
/// # Panics
/// If there is none.
pub fn say(client: &mut Client, words: &[&[u8]]) -> Reply {
    let replies = client.queue_words(words).flush();
    let mut replies = replies.expect("the server answers");
    replies.pop().expect("one command has one reply")
}

/// Queues a command.
pub fn add(client: &mut Client, words: &[&[u8]]) {
    client.queue_words(words);
}

/// Bytes of a string reply.
///
/// # Panics
/// If it is no string.
pub fn bytes(reply: Reply) -> Vec<u8> {
    match reply {
        Reply::Bulk(Some(bytes)) => bytes,
        Reply::Simple(text) => text.into_bytes(),
        other => panic!("not a string: {other}"),
    }
}

/// A text of `len` bytes that compression does not shrink, for lists and streams that have to fill memory. Its ASCII characters are
/// letters and digits, so it is one word of a command, and can be quoted in a script.
pub fn incompressible_text(len: usize, seed: u64) -> String {
    const ASCII: &[u8] = b"0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    let (mut text, mut random) = (String::with_capacity(len), Random::new(seed));
    while text.len() < len {
        // ASCII alone has so few values that it would shrink by a quarter.
        let is_wide = text.len() + 2 <= len && random.below(5) < 2;
        if is_wide {
            text.extend(char::from_u32(0x100 + random.below(0x700) as u32));
        } else {
            text.push(ASCII[random.below(ASCII.len() as u64) as usize].into());
        }
    }
    text
}

/// Generator of a random word.
type Part = fn(&mut Random) -> Vec<u8>;

/// A number, a short word, random bytes, or well compressible data.
fn word(random: &mut Random) -> Vec<u8> {
    let length = random.below(40) as usize;
    match random.below(6) {
        0 => (random.below(600) as i64 - 300).to_string().into_bytes(),
        1 => (random.next_u64() as i64).to_string().into_bytes(),
        2 => (0..length).map(|_| random.next_u64() as u8).collect(),
        3 => b"ab".repeat(length * 8),
        _ => format!("word-{}", random.below(100_000)).into_bytes(),
    }
}

fn integer(random: &mut Random) -> Vec<u8> {
    let number = random.next_u64() as i64 >> (random.below(8) * 8);
    number.to_string().into_bytes()
}

fn score(random: &mut Random) -> Vec<u8> {
    match random.below(5) {
        0 => b"inf".to_vec(),
        1 => b"-inf".to_vec(),
        2 => format!("{:e}", random.unit()).into_bytes(),
        _ => random.below(50).to_string().into_bytes(),
    }
}

/// Creates a key with a random type and random elements.
///
/// # Panics
/// If the server refuses a command.
pub fn fill(client: &mut Client, key: &[u8], random: &mut Random) {
    queue(client, key, random);
    settle(client);
}

/// Sends the queued commands.
///
/// # Panics
/// If the server refuses one of them.
pub fn settle(client: &mut Client) {
    for reply in client.flush().expect("the server answers") {
        assert!(!has_error(&reply), "{reply}");
    }
}

/// True if the reply, or a part of the reply to EXEC, is an error.
fn has_error(reply: &Reply) -> bool {
    match reply {
        Reply::Error(_) => true,
        Reply::Array(Some(parts)) => parts.iter().any(has_error),
        _ => false,
    }
}

/// As [`fill`], but only queues the commands, which is faster for many keys.
pub fn queue(client: &mut Client, key: &[u8], random: &mut Random) {
    let count = [1, 3, 20, 130, 600][random.below(5) as usize];
    let (name, parts): (&[u8], &[Part]) = match random.below(7) {
        0 => (b"SET", &[word]),
        1 => (b"RPUSH", &[word]),
        2 => (b"HSET", &[word, word]),
        3 => (b"SADD", &[word]),
        4 => (b"SADD", &[integer]),
        5 => (b"ZADD", &[score, word]),
        _ => return queue_stream(client, key, count.min(130), random),
    };
    let rounds = if name == b"SET" { 1 } else { count };
    let words: Vec<Vec<u8>> = (0..rounds)
        .flat_map(|_| parts)
        .map(|part| part(random))
        .collect();
    let words = words.iter().map(Vec::as_slice);
    let words: Vec<&[u8]> = [name, key].into_iter().chain(words).collect();
    add(client, &words);
    if name == b"RPUSH" && random.below(4) == 0 {
        add(client, &[b"LPUSH", key, &[b'l'; 70_000]]);
    }
}

fn queue_stream(client: &mut Client, key: &[u8], count: u64, random: &mut Random) {
    let mut ids = Vec::new();
    let mut millis = 1_700_000_000_000 + random.below(1 << 40);
    for number in 0..count {
        millis += random.below(3) * random.below(5000);
        ids.push(format!("{millis}-{number}"));
        let (field, value) = (word(random), word(random));
        let field: &[u8] = if random.below(4) == 0 { &field } else { b"f" };
        let id = ids[ids.len() - 1].as_bytes();
        add(client, &[b"XADD", key, id, field, &value]);
    }
    for group in [b"one".as_slice(), b"other"] {
        add(client, &[b"XGROUP", b"CREATE", key, group, b"0"]);
        for _ in 0..random.below(4) {
            let consumer = [b'c', b'0' + random.below(3) as u8];
            let most = (1 + random.below(20)).to_string();
            let head: [&[u8]; 4] = [b"XREADGROUP", b"GROUP", group, &consumer];
            let tail: [&[u8]; 5] = [b"COUNT", most.as_bytes(), b"STREAMS", key, b">"];
            add(client, &[&head[..], &tail[..]].concat());
        }
    }
    let any = ids[random.below(ids.len() as u64) as usize].as_bytes();
    add(client, &[b"XACK", key, b"one", any]);
    if random.below(2) == 0 {
        add(client, &[b"XDEL", key, any]);
    }
}

//! Replies to COMMAND in a form that can be compared between servers.

use std::io::BufRead;

use config::Settings;

use crate::hand_driven::HandDriven;

/// A reply without its encoding. Sets are sorted, as their order has no meaning.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Value {
    /// Null.
    Null,
    /// An integer.
    Number(i64),
    /// A simple or bulk string.
    Text(String),
    /// An array, a set, or the keys and values of a map.
    List(Vec<Value>),
}

impl std::fmt::Display for Value {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Value::Null => write!(f, "-"),
            Value::Number(number) => write!(f, "{number}"),
            Value::Text(text) => write!(f, "{text}"),
            Value::List(values) => {
                let values: Vec<String> = values.iter().map(Value::to_string).collect();
                write!(f, "[{}]", values.join(" "))
            }
        }
    }
}

/// Parses a reply in RESP3.
pub fn read(from: &mut impl BufRead) -> Value {
    let mut line = String::new();
    from.read_line(&mut line)
        .expect("redis-server sends a whole line");
    let line = line.trim_end();
    let (kind, rest) = line.split_at(1);
    let many = |from: &mut _, count: usize| (0..count).map(|_| read(from)).collect::<Vec<_>>();
    match kind {
        "_" => Value::Null,
        ":" => Value::Number(rest.parse().expect("the reply is a number")),
        "+" => Value::Text(rest.to_owned()),
        "$" => {
            let mut bytes = vec![0; rest.parse::<usize>().expect("the length is a number") + 2];
            from.read_exact(&mut bytes)
                .expect("redis-server sends as many bytes as it announced");
            bytes.truncate(bytes.len() - 2);
            Value::Text(String::from_utf8(bytes).expect("UTF-8"))
        }
        "*" => Value::List(many(from, rest.parse().expect("the length is a number"))),
        "~" => {
            let mut members = many(from, rest.parse().expect("the length is a number"));
            members.sort();
            Value::List(members)
        }
        "%" => Value::List(many(
            from,
            2 * rest.parse::<usize>().expect("the length is a number"),
        )),
        _ => panic!("unexpected reply: {line}"),
    }
}

/// Encodes a request.
pub fn encode(words: &[&str]) -> Vec<u8> {
    let words: Vec<String> = words
        .iter()
        .map(|word| format!("${}\r\n{word}\r\n", word.len()))
        .collect();
    format!("*{}\r\n{}", words.len(), words.concat()).into_bytes()
}

/// Reply of Darter in RESP3.
pub fn ask_ours(words: &[&str]) -> Value {
    let mut server = HandDriven::new(2, Settings::default());
    let client = server.connect();
    server.send(client, &encode(&["HELLO", "3"]));
    server.settle();
    server.take_received(client);
    server.send(client, &encode(words));
    server.settle();
    let bytes = server.take_received(client);
    let mut rest = bytes.as_slice();
    let value = read(&mut rest);
    assert!(rest.is_empty(), "more than one reply to a request");
    value
}

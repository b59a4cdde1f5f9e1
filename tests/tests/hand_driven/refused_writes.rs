//! Each write of the table against a key of each type. A write that is refused reaches no replica, and so no AOF.

use config::Settings;
use darter_tests::hand_driven::{ClientId, HandDriven};
use darter_tests::sample_calls::{repeatable_commands, sample_calls_with_options};
use engine::command::flags::Flags;
use engine::command::table::table;
use engine::resp::elements::element_len;

/// Commands that give the key `#` a value of each type.
pub(super) const VALUES: [&str; 15] = [
    "SET # text",
    "RPUSH # 1",
    "SADD # 1",
    "ZADD # 1 1",
    "HSET # 1 text",
    "XADD # 1 1 1",
    "JSON.SET # $ true",
    "BF.ADD # 1",
    "CF.ADD # 1",
    "CMS.INITBYDIM # 2 2",
    "TOPK.RESERVE # 1",
    "TDIGEST.CREATE #",
    "TS.ADD # 1 1",
    "ARSET # 1 1",
    "VADD # VALUES 1 1 1",
];
/// A write that divides the stream into the parts of the commands.
const MARK: &str = "SET mark mark";
const LOGGED_MARK: &str = "*3\r\n$3\r\nSET\r\n$4\r\nmark\r\n$4\r\nmark\r\n";

fn split_replies(mut bytes: &[u8]) -> Vec<String> {
    let mut replies = Vec::new();
    while let Some(len) = element_len(bytes) {
        replies.push(String::from_utf8_lossy(&bytes[..len]).into_owned());
        bytes = &bytes[len..];
    }
    replies
}

struct Primary {
    server: HandDriven,
    client: ClientId,
    replica: ClientId,
}

impl Primary {
    fn new(shards: u16) -> Self {
        let mut server = HandDriven::new(shards, Settings::default());
        let (client, replica) = (server.connect(), server.connect());
        server.send(replica, b"PSYNC ? -1\r\n");
        server.pass(200);
        server.ask(client, MARK);
        server.pass(200);
        let received = server.take_received(replica);
        assert!(
            received.ends_with(LOGGED_MARK.as_bytes()),
            "the replica gets the stream"
        );
        Primary {
            server,
            client,
            replica,
        }
    }

    /// Runs `call` with each type in its key `typed`, and `filler` in the others. Returns the number of refusals.
    fn check(&mut self, call: &str, typed: &str, filler: Option<&str>) -> usize {
        let keys = Vec::from_iter(call.split(' ').filter(|word| word.ends_with('#')));
        let mut lines = Vec::new();
        let mut places_of_calls = Vec::new();
        for value in VALUES {
            lines.extend([format!("DEL {}", keys.join(" ")), value.replace('#', typed)]);
            for other in keys.iter().filter(|key| **key != typed) {
                lines.extend(filler.map(|filler| filler.replace('#', other)));
            }
            lines.extend([MARK.into(), call.into(), MARK.into()]);
            places_of_calls.push(lines.len() - 2);
        }
        self.server.send(
            self.client,
            format!("{}\r\n", lines.join("\r\n")).as_bytes(),
        );
        let (mut received, mut stream) = (Vec::new(), Vec::new());
        // A blocking command takes its timeout, and the last writes reach the replica a moment after their replies.
        while split_replies(&received).len() < lines.len() {
            self.server.settle();
            self.server.pass(if split_replies(&received).is_empty() {
                1
            } else {
                1000
            });
            received.extend(self.server.take_received(self.client));
        }
        self.server.pass(1);
        stream.extend(self.server.take_received(self.replica));
        self.server.send(self.replica, b"REPLCONF ACK 1\r\n");
        let stream = String::from_utf8_lossy(&stream).replace("*1\r\n$4\r\nping\r\n", "");
        let logged = Vec::from_iter(stream.split(LOGGED_MARK).skip(1).step_by(2));
        assert_eq!(logged.len(), VALUES.len(), "{call}: {stream:?}");
        let replies = split_replies(&received);
        let mut refusals = 0;
        for ((value, place), logged) in VALUES.iter().zip(places_of_calls).zip(logged) {
            if replies[place].starts_with('-') {
                assert_eq!(
                    logged, "",
                    "{call} after {value} has got {}",
                    replies[place]
                );
                refusals += 1;
            }
        }
        refusals
    }
}

fn check_all_writes(shards: u16, has_enough_keys: fn(usize) -> bool) {
    let mut primary = Primary::new(shards);
    let is_write = |id: &_| table().row(*id).flags.contains(Flags::WRITE);
    let mut refusals = 0;
    for call in repeatable_commands()
        .filter(is_write)
        .flat_map(sample_calls_with_options)
    {
        let keys = Vec::from_iter(call.split(' ').filter(|word| word.ends_with('#')));
        if !has_enough_keys(keys.len()) {
            continue;
        }
        // A command on several keys may refuse one of them only if it finds something to do with another.
        let fillers = VALUES[..4].iter().copied().filter(|_| keys.len() > 1);
        for filler in fillers.map(Some).chain([None]) {
            refusals += keys
                .iter()
                .map(|key| primary.check(&call, key, filler))
                .sum::<usize>();
        }
    }
    assert!(refusals > 1000, "only {refusals} refusals");
}

#[test]
fn a_refused_write_is_not_replicated() {
    check_all_writes(1, |keys| keys > 0);
}

#[test]
fn a_refused_write_on_several_shards_is_not_replicated() {
    check_all_writes(3, |keys| keys > 1);
}

#[test]
fn each_value_has_a_type_of_its_own() {
    let Primary {
        mut server, client, ..
    } = Primary::new(1);
    let type_of = |value: &str| {
        server.ask(client, &format!("DEL key\r\n{}", value.replace('#', "key")));
        server.ask(client, "TYPE key")
    };
    let types = std::collections::BTreeSet::from(VALUES.map(type_of));
    assert!(
        types.len() == VALUES.len() && !types.contains("+none\r\n"),
        "{types:?}"
    );
}

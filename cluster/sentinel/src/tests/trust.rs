//! Hello messages of clients that are no Sentinels.

use super::*;
use crate::trust::Signer;

const PASSWORDS: [&str; 2] = ["auth-pass m of-servers", "sentinel-pass of-sentinels"];
/// Port of a process that is no member of the group.
const STRANGER: u16 = 66;

fn hello(port: u16, id: &str, primary: u16, epoch: u64) -> String {
    format!("127.0.0.1,{port},{id},{epoch},m,127.0.0.1,{primary},{epoch}")
}

impl World {
    /// Delivers a message on the channel of a server, and lets it take effect.
    fn publish(&mut self, message: &str) {
        let mut lines = self.lines.iter();
        let subscribed = lines.find(|(_, line)| line.is_subscribed);
        let link = *subscribed.expect("the Sentinel has subscribed").0;
        let fields = ["message", "__sentinel__:hello", message].map(Value::bulk);
        let reply = Value::Array(fields.into());
        self.send(Event::Replied { link, reply });
        self.run(1500);
    }
}

#[test]
fn a_forged_message_gets_no_password_and_changes_nothing() {
    let mut world = World::with_sentinels(&PASSWORDS);
    world.fakes.insert(STRANGER, Fake::server(None));
    let file = world.file.clone();
    for forged in [
        hello(STRANGER, "new", STRANGER, 9),
        hello(STRANGER, LOW, PRIMARY, 0),
        hello(SENTINELS[0], LOW, STRANGER, 9),
        hello(SENTINELS[0], LOW, REPLICAS[0], 9),
        hello(SENTINELS[0], LOW, PRIMARY, 9),
        Signer::new(b"guess").sign(&hello(STRANGER, "new", STRANGER, 9)),
    ] {
        world.publish(&forged);
        assert!(world.fake(STRANGER).commands.is_empty(), "{forged}");
        assert_eq!(world.file, file, "{forged}");
    }
}

#[test]
fn an_open_port_sends_no_password_to_an_unknown_primary() {
    let mut world = World::with_sentinels(&PASSWORDS[..1]);
    world.hello(SENTINELS[0], LOW, 9, STRANGER, 9);
    world.run(1500);
    assert_eq!(world.primary(), PRIMARY);
}

#[test]
fn a_message_counts_once_the_servers_confirm_it() {
    let mut world = World::with_sentinels(&PASSWORDS);
    world.fake(REPLICAS[0]).follows = None;
    world.fake(PRIMARY).follows = Some(REPLICAS[0]);
    world.run(11_000);
    world.publish(&hello(SENTINELS[0], LOW, REPLICAS[0], 1));
    assert_eq!(world.primary(), REPLICAS[0]);
}

#[test]
fn sentinels_with_one_password_find_each_other_by_signatures() {
    let mut world = World::new(&PASSWORDS);
    world.fakes.insert(SENTINELS[0], Fake::sentinel());
    world.run(1000);
    let signer = Signer::new(b"of-sentinels");
    let own = signer.sign(&hello(100, ID, PRIMARY, 0));
    let own = format!("PUBLISH __sentinel__:hello {own}");
    assert!(!world.fake(PRIMARY).got(&own));
    let other = hello(SENTINELS[0], LOW, PRIMARY, 0);
    world.publish(&other);
    assert!(world.fake(PRIMARY).got(&own));
    world.publish(&signer.sign(&other));
    assert!(world.fake(SENTINELS[0]).got("AUTH of-sentinels"));
}

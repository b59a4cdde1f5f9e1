//! A client that writes to a full cache, in database 1.

use std::time::Duration;

use super::link::{Link, last_line};
use super::scene::Scene;
use crate::seeds::one_of;

const OLD_KEYS: usize = 200;
const NEW_KEYS: usize = 40;
const VALUE_BYTES: usize = 4000;

fn value(key: &str) -> String {
    format!("{key:_<20}").repeat(VALUE_BYTES / 20)
}

fn send_set(link: &Link, key: &str) {
    link.send_set(key, &value(key));
}

/// Fills memory with keys that are not used again. To be called before any client runs.
pub(super) fn fill(scene: &mut Scene) {
    let mut link = scene.connect(&["SELECT 1"]);
    let server = &scene.server;
    (0..OLD_KEYS).for_each(|number| send_set(&link, &format!("old{number}")));
    (0..OLD_KEYS).for_each(|_| assert_eq!(server.run_until(|| link.try_reply()), "+OK\r\n"));
    link.socket.reset();
    scene.rest(Duration::from_secs(60));
    let ledger = &scene.server.process.ledger;
    // Cold values count little, and a limit near zero would leave no room for any key.
    let limit = ledger
        .used()
        .max(ledger.reserve() + (OLD_KEYS * VALUE_BYTES) as u64);
    scene.ask(&format!("CONFIG SET maxmemory {limit}"));
    scene.at_the_end(move |scene| {
        let used = scene.server.process.ledger.used();
        assert!(used <= limit, "{used} bytes are in use, of {limit}");
    });
}

/// Adds new keys, at times all on one shard. The old keys of all shards have to make room for them.
pub(super) fn add_writer(scene: &mut Scene) {
    let prefix = one_of(&mut scene.dice, &["new", "new{tag}"]);
    scene.add_client("cache", &["SELECT 1"], move |link, dice| {
        let keys: Vec<String> = (0..NEW_KEYS).map(|it| format!("{prefix}{it}")).collect();
        for batch in keys.chunks(one_of(dice, &[2, 8, NEW_KEYS])) {
            batch.iter().for_each(|key| send_set(link, key));
            batch
                .iter()
                .for_each(|_| assert_eq!(link.reply(), "+OK\r\n"));
            let reply = link.ask(&format!("GET {}", batch[0]));
            assert!(
                reply == "$-1\r\n" || last_line(&reply) == value(&batch[0]),
                "{reply:.80}"
            );
        }
    });
    scene.at_the_end(|scene| {
        let (evicted, plan) = (&scene.evicted, &scene.plan);
        let allowed = if plan.tier.is_some() { 0 } else { 2 * NEW_KEYS };
        assert!(
            evicted.len() <= allowed,
            "{} keys were evicted",
            evicted.len()
        );
        // Sampling misses the best victim now and then.
        let new = evicted.iter().filter(|key| key.starts_with("new")).count();
        let is_lru = plan.eviction == Some("allkeys-lru");
        assert!(
            !is_lru || new <= NEW_KEYS / 10,
            "{new} new keys were evicted instead of old ones"
        );
    });
}

//! A subscriber that reads all it gets at once, while a slow script holds back more messages than its output limit allows.

use std::time::Duration;

use runtime::thread::sleep;

use super::super::link::last_line;
use super::super::scene::Scene;
use super::Tally;
use crate::seeds::one_of;

/// The value of `client-output-buffer-limit`: a little over half of all messages.
pub(super) const LIMIT: &str = "pubsub 100000 0 0";
const MESSAGES: usize = 80;
const PADDING_BYTES: usize = 1000;

pub(super) fn add_listener(scene: &mut Scene, tally: &Tally) {
    let protocol = one_of(&mut scene.dice, &["HELLO 2", "HELLO 3"]);
    let tally = tally.clone();
    scene.add_client(
        "listener",
        &[protocol, "SUBSCRIBE news", "PSUBSCRIBE new*"],
        move |link, _| {
            let mut heard = Vec::new();
            while heard.len() < 2 * MESSAGES {
                assert!(
                    link.socket.is_open(),
                    "the listener was closed after {} messages",
                    heard.len()
                );
                sleep(Duration::from_millis(1));
                let before = heard.len();
                heard.extend(
                    link.replies()
                        .map(|message| last_line(&message).trim_start_matches('x').to_owned()),
                );
                tally.count(
                    "piles of messages above the limit",
                    heard.len() - before > 100,
                );
            }
            let published = (0..2 * MESSAGES).map(|number| (number / 2).to_string());
            assert_eq!(heard, Vec::from_iter(published));
        },
    );
    // A pipeline would pile the messages up by itself, for which Redis closes a subscriber, too.
    scene.add_client("publisher", &[], |link, _| {
        for number in 0..MESSAGES {
            link.ask(&format!(
                "PUBLISH news {}{number}",
                "x".repeat(PADDING_BYTES)
            ));
            sleep(Duration::from_micros(500));
        }
    });
}

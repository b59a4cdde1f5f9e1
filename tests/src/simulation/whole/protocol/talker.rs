//! Clients that send a [dialogue](super::dialogue) in pieces of any size, read early or late, and leave in any way.
//!
//! Each reply belongs to its command, and each command that has reached the server runs, whatever the client does afterwards.

use std::time::Duration;

use engine::random::Random;
use runtime::thread::sleep;

use super::super::link::{Link, last_line, think};
use super::super::scene::Scene;
use super::Tally;
use super::dialogue::{
    BUSY_CHANNEL, COUNTERS, Counters, DATABASES, Dialogue, LARGE_BYTES, Step, counter_key,
};
use crate::seeds::one_of;

/// The way in which a talker ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ending {
    /// It reads all replies and messages.
    Stays,
    /// It closes its sending side, and then reads all replies.
    HalfCloses,
    /// Its last command is QUIT, or breaks the protocol.
    IsDismissed,
    /// It closes its connection after any byte.
    Closes,
    /// It resets its connection after any byte.
    Resets,
}

pub(super) fn add_talkers(scene: &mut Scene, tally: &Tally) {
    use Ending::{Closes, HalfCloses, IsDismissed, Resets, Stays};
    let mut link = scene.connect(&[]);
    link.send_set("large", &"x".repeat(LARGE_BYTES));
    scene.server.run_until(|| link.try_reply());
    for number in 0..2 + scene.dice.below(2) {
        let name = format!("talker{number}");
        let ending = one_of(
            &mut scene.dice,
            &[Stays, Stays, HalfCloses, IsDismissed, Closes, Resets],
        );
        let may_block = matches!(ending, Stays | IsDismissed);
        let mut dialogue = Dialogue::draw(name.clone(), may_block, scene.dice.next_u64());
        if ending == IsDismissed {
            dialogue.add_farewell();
        }
        let (mut inspector, tally) = (scene.connect(&[]), tally.clone());
        scene.add_client("talker", &[], move |link, dice| {
            let expected = talk(link, dice, &dialogue, ending, &tally);
            let lines = Vec::from_iter(dialogue.steps.iter().map(|step| &step.line));
            assert_eq!(
                read_counters(&mut inspector, &name),
                expected,
                "{name} {ending:?}: {lines:?}"
            );
        });
    }
    scene.add_client("chatterer", &[], |link, dice| {
        for _ in 0..dice.below(12) {
            think(dice);
            link.ask(&format!(
                "{} {BUSY_CHANNEL} news",
                one_of(dice, &["PUBLISH", "SPUBLISH"])
            ));
        }
    });
}

/// Returns the counters after the commands that were sent.
fn talk(
    link: &mut Link,
    dice: &mut Random,
    dialogue: &Dialogue,
    ending: Ending,
    tally: &Tally,
) -> Counters {
    let leaves = matches!(ending, Ending::Closes | Ending::Resets);
    let sent = match dice.below(2) {
        0 if leaves => dice.below(dialogue.bytes.len() as u64) as usize,
        _ => dialogue.bytes.len(),
    };
    let steps = &dialogue.steps[..dialogue.steps.partition_point(|step| step.end <= sent)];
    let reads_late = dice.below(2) == 0;
    let has_large_replies = steps.iter().any(|step| step.line == "GET large");
    let small_window = if has_large_replies { 60_000 } else { 20 };
    link.socket
        .set_window(one_of(dice, &[small_window, usize::MAX]));
    let mut reader = Reader {
        steps,
        answered: 0,
        messages: Vec::new(),
    };
    let longest_piece = one_of(dice, &[30, 300, sent as u64 + 1]);
    let mut rest = &dialogue.bytes[..sent];
    while !rest.is_empty() {
        let (piece, later) = rest.split_at(rest.len().min(1 + dice.below(longest_piece) as usize));
        link.socket.send(piece);
        rest = later;
        if dice.below(2) == 0 {
            think(dice);
        }
        if !reads_late {
            link.replies().for_each(|reply| reader.take(reply));
        }
    }
    match ending {
        Ending::Closes => link.socket.close(),
        Ending::Resets => link.socket.reset(),
        Ending::HalfCloses => link.socket.end_input(),
        Ending::Stays | Ending::IsDismissed => {}
    }
    tally.count(
        "clients that left with unanswered commands",
        leaves && reader.awaits_reply(),
    );
    tally.count(
        "late readers of large replies",
        reads_late && has_large_replies,
    );
    tally.count(
        "muted commands",
        steps.iter().any(|step| step.reply.is_none()),
    );
    tally.count("subscribers with commands", !dialogue.messages.is_empty());
    while !leaves && reader.awaits_reply()
        || ending == Ending::Stays && reader.messages.len() < dialogue.messages.len()
    {
        reader.take(link.reply());
    }
    assert!(
        dialogue.messages.starts_with(&reader.messages),
        "{:?}",
        reader.messages
    );
    if ending == Ending::Stays {
        link.socket.end_input();
    }
    // The last commands may be muted, so only the end of the connection shows that they have run.
    while link.socket.is_open() {
        sleep(Duration::from_millis(1));
        if !leaves {
            link.replies().for_each(|reply| reader.take(reply));
        }
    }
    steps
        .last()
        .map(|step| step.counters.clone())
        .unwrap_or_default()
}

/// Compares what a talker receives with the predictions.
struct Reader<'a> {
    steps: &'a [Step],
    /// Number of steps up to the last one that has its reply.
    answered: usize,
    /// The payloads of the messages on its own channel.
    messages: Vec<String>,
}

impl Reader<'_> {
    fn awaits_reply(&self) -> bool {
        self.steps[self.answered..]
            .iter()
            .any(|step| step.reply.is_some())
    }

    fn take(&mut self, reply: String) {
        let mut words = reply.lines().skip(2).step_by(2);
        match (words.next(), words.next()) {
            (Some("message"), Some(channel)) if channel != BUSY_CHANNEL => {
                self.messages.push(last_line(&reply).into())
            }
            (Some("message" | "pmessage" | "smessage" | "invalidate"), _) => {}
            _ => self.take_reply(&reply),
        }
    }

    fn take_reply(&mut self, reply: &str) {
        while let Some(step) = self.steps.get(self.answered) {
            self.answered += 1;
            if let Some(expected) = &step.reply {
                let earlier = self.steps[..self.answered].iter().map(|step| &step.line);
                return assert!(
                    expected.admits(reply),
                    "{reply:.200?} instead of {expected:?} after {:?}",
                    Vec::from_iter(earlier)
                );
            }
        }
        panic!("{reply:.200?} is the reply to no command");
    }
}

fn read_counters(link: &mut Link, name: &str) -> Counters {
    let mut counters = Counters::new();
    for db in DATABASES {
        let keys = Vec::from_iter((0..COUNTERS).map(|number| counter_key(name, number)));
        link.ask(&format!("SELECT {db}"));
        let reply = link.ask(&format!("MGET {}", keys.join(" ")));
        let values = super::super::replies::elements(reply.as_bytes()).expect("it is an array");
        for (number, value) in (0..).zip(values) {
            let value = last_line(&String::from_utf8_lossy(value)).parse().ok();
            counters.extend(value.map(|value| ((db, number), value)));
        }
    }
    counters
}

//! The link of a replica, driven by a scripted primary.

use proptest::prelude::*;

use super::*;

const TIMEOUT: i64 = 60_000;
const ID: &str = "0123456789012345678901234567890123456789";
const OTHER: &str = "abcdefabcdefabcdefabcdefabcdefabcdefabcd";

fn id(text: &str) -> ReplicationId {
    ReplicationId::parse(text.as_bytes()).expect("an ID has 40 digits")
}

fn known(text: &str, offset: u64) -> Known {
    let (id, offset) = (id(text), ReplicationOffset(offset));
    Known { id, offset }
}

fn introduction() -> Introduction {
    Introduction {
        user: Some(b"u".to_vec()),
        password: Some(b"p".to_vec()),
        port: 7000,
        ..Introduction::default()
    }
}

/// A link with the actions it returned. Log lines are kept apart.
struct Run {
    link: Link,
    now: i64,
    done: Vec<Action>,
    log: String,
}

impl Run {
    fn connected(from: Option<Known>) -> Run {
        let (link, done, log) = (Link::new(), Vec::new(), String::new());
        let mut run = Run {
            link,
            now: 1000,
            done,
            log,
        };
        run.step(|link, now, out| link.tick(now, TIMEOUT, out));
        assert_eq!(run.done, [Action::Connect]);
        run.step(|link, now, out| link.connected(now, introduction(), from, out));
        run.done.clear();
        run
    }

    fn step(&mut self, step: impl FnOnce(&mut Link, SteadyMillis, &mut Vec<Action>)) {
        let mut out = Vec::new();
        step(&mut self.link, SteadyMillis(self.now), &mut out);
        for action in out {
            match (action, self.done.last_mut()) {
                (Action::Note(line) | Action::Warn(line), _) => self.log += &(line + "\n"),
                (Action::Store(more), Some(Action::Store(bytes)))
                | (Action::Apply(more), Some(Action::Apply(bytes))) => bytes.extend(more),
                (action, _) => self.done.push(action),
            }
        }
    }

    fn receive(&mut self, bytes: &[u8]) {
        self.step(|link, now, out| link.receive(now, bytes, out));
    }

    fn tick_after(&mut self, millis: i64) {
        self.now += millis;
        self.step(|link, now, out| link.tick(now, TIMEOUT, out));
    }

    /// Completes the handshake up to PSYNC.
    fn introduced(from: Option<Known>) -> Run {
        let mut run = Run::connected(from);
        run.receive(b"+PONG\r\n+OK\r\n+OK\r\n+OK\r\n-ERR x\r\n");
        assert_eq!(run.link.state(), LinkState::Handshake);
        run
    }

    fn sent(&self) -> String {
        let sent = self.done.iter().filter_map(|action| match action {
            Action::Send(bytes) => Some(String::from_utf8_lossy(bytes).into_owned()),
            _ => None,
        });
        sent.collect()
    }
}

#[test]
fn without_data_a_full_resync_is_requested() {
    let run = Run::introduced(None);
    let expected: Vec<u8> = [
        request(&[b"AUTH", b"u", b"p"]),
        request(&[b"REPLCONF", b"listening-port", b"7000"]),
        request(&[
            b"REPLCONF",
            b"capa",
            b"eof",
            b"capa",
            b"psync2",
            b"capa",
            b"darter",
        ]),
        request(&[b"REPLCONF", b"version", b"9.0.0"]),
        request(&[b"PSYNC", b"?", b"-1"]),
    ]
    .concat();
    assert_eq!(run.sent().as_bytes(), expected);
}

#[test]
fn a_failover_target_is_asked_and_may_refuse() {
    let goes_on = format!("+CONTINUE {OTHER}\r\n");
    let begins = format!("+FULLRESYNC {OTHER} 7\r\n");
    for (answer, takes) in [(&*goes_on, true), (&begins, true), ("-NOPERM\r\n", false)] {
        let mut run = Run::connected(Some(known(ID, 41)));
        run.link.introduction.hands_over = true;
        run.receive(b"+PONG\r\n+OK\r\n+OK\r\n+OK\r\n-ERR x\r\n");
        let psync = request(&[b"PSYNC", ID.as_bytes(), b"42", b"FAILOVER"]);
        assert!(run.sent().as_bytes().ends_with(&psync));
        run.receive(answer.as_bytes());
        assert!(run.done.contains(&Action::TookOver(takes)), "{answer}");
    }
}

#[test]
fn with_data_a_partial_resync_is_requested() {
    let run = Run::introduced(Some(known(ID, 41)));
    let psync = request(&[b"PSYNC", ID.as_bytes(), b"42"]);
    assert!(run.sent().as_bytes().ends_with(&psync));
}

#[test]
fn a_full_resync_loads_before_it_applies() {
    let mut run = Run::introduced(None);
    run.done.clear();
    run.receive(format!("\n+FULLRESYNC {ID} 99\r\n\n\n$5\r\nREDIS*1").as_bytes());
    assert_eq!(
        run.done,
        [
            Action::Replace(known(ID, 99)),
            Action::Begin {
                known: known(ID, 99),
                size: Some(5)
            },
            Action::Store(b"REDIS".to_vec()),
            Action::Load(known(ID, 99))
        ]
    );
    assert_eq!(run.link.state(), LinkState::Sync);
    run.done.clear();
    run.tick_after(1000);
    assert_eq!(run.done, [Action::Send(b"\n".to_vec())]);
    run.done.clear();
    run.step(|link, now, out| link.loaded(now, true, out));
    assert_eq!(
        run.done,
        [Action::Acknowledge, Action::Apply(b"*1".to_vec())]
    );
    assert_eq!(run.link.state(), LinkState::Connected);
}

#[test]
fn no_connection_is_opened_while_a_snapshot_is_loaded() {
    let mut run = Run::introduced(Some(known(OTHER, 7)));
    run.receive(format!("+FULLRESYNC {ID} 99\r\n$5\r\nREDIS*1").as_bytes());
    run.done.clear();
    run.step(|link, now, out| link.closed(now, out));
    run.tick_after(10 * TIMEOUT);
    assert_eq!(run.done, []);
    assert_eq!(run.link.state(), LinkState::Sync);
    run.step(|link, now, out| link.loaded(now, true, out));
    run.tick_after(0);
    assert_eq!(run.done, [Action::Connect]);
}

#[test]
fn a_snapshot_that_cannot_be_loaded_is_requested_again() {
    for is_closed_before in [false, true] {
        let mut run = Run::introduced(Some(known(OTHER, 7)));
        run.receive(format!("+FULLRESYNC {ID} 99\r\n$5\r\nREDIS").as_bytes());
        if is_closed_before {
            run.step(|link, now, out| link.closed(now, out));
        }
        run.done.clear();
        run.step(|link, now, out| link.part(now, "The disk is full", out));
        assert_eq!(run.done, [Action::Disconnect]);
        run.tick_after(REST);
        assert_eq!(run.done, [Action::Disconnect, Action::Connect]);
    }
}

#[test]
fn an_incomplete_snapshot_is_discarded() {
    let mut run = Run::introduced(None);
    run.receive(format!("+FULLRESYNC {ID} 99\r\n$500\r\nREDIS").as_bytes());
    run.done.clear();
    run.step(|link, now, out| link.closed(now, out));
    assert_eq!(run.done, [Action::GiveUp]);
    run.tick_after(500);
    assert_eq!(run.done, [Action::GiveUp]);
    run.tick_after(500);
    assert_eq!(run.done, [Action::GiveUp, Action::Connect]);
}

#[test]
fn a_lost_stream_reconnects_at_once() {
    let mut run = Run::introduced(Some(known(ID, 41)));
    run.done.clear();
    run.receive(format!("+CONTINUE {OTHER}\r\n*1\r\n").as_bytes());
    let resumed = Action::Resume(Some(id(OTHER)));
    assert_eq!(run.done, [resumed, Action::Apply(b"*1\r\n".to_vec())]);
    run.done.clear();
    run.step(|link, now, out| link.closed(now, out));
    run.tick_after(0);
    assert_eq!(run.done, [Action::Connect]);
}

#[test]
fn the_pauses_after_a_refused_command_are_long_and_grow() {
    let mut run = Run::introduced(Some(known(ID, 5)));
    run.receive(b"+CONTINUE\r\n");
    run.step(|link, now, out| link.halt(now, out));
    assert_eq!(run.done.last(), Some(&Action::Disconnect));
    for pause in [FIRST_HALT, 2 * FIRST_HALT, 4 * FIRST_HALT] {
        run.tick_after(pause - 1);
        assert_eq!(run.link.state(), LinkState::Connect);
        run.tick_after(1);
        assert_eq!(run.link.state(), LinkState::Connecting);
        run.step(|link, now, out| link.connected(now, introduction(), None, out));
        run.receive(b"+PONG\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n");
        run.receive(format!("+FULLRESYNC {ID} 9\r\n$1\r\nx").as_bytes());
        assert_eq!(run.link.state(), LinkState::Sync);
        run.step(|link, now, out| link.part(now, "the snapshot has an unknown type", out));
    }
}

#[test]
fn the_pauses_after_a_refused_snapshot_are_long_and_grow() {
    let mut run = Run::introduced(None);
    for (pause, is_closed) in [(FIRST_HALT, false), (2 * FIRST_HALT, true)] {
        run.receive(format!("+FULLRESYNC {ID} 9\r\n$1\r\nx").as_bytes());
        if is_closed {
            run.step(|link, now, out| link.closed(now, out));
        }
        assert_eq!(run.link.refuse_snapshot(), pause / 1000);
        run.step(|link, now, out| link.loaded(now, false, out));
        run.tick_after(pause - 1);
        assert_eq!(run.link.state(), LinkState::Connect);
        run.tick_after(1);
        assert_eq!(run.link.state(), LinkState::Connecting);
        run.step(|link, now, out| link.connected(now, introduction(), None, out));
        run.receive(b"+PONG\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n");
    }
}

#[test]
fn a_silent_primary_is_disconnected() {
    for (talk, line) in [
        ("", "Timeout connecting"),
        (
            "+PONG\r\n+OK\r\n+OK\r\n+OK\r\n-ERR x\r\n",
            "Timeout connecting",
        ),
        (
            "+PONG\r\n+OK\r\n+OK\r\n+OK\r\n-ERR x\r\n+CONTINUE\r\n",
            "MASTER timeout",
        ),
    ] {
        let mut run = Run::connected(Some(known(ID, 1)));
        run.receive(talk.as_bytes());
        run.tick_after(TIMEOUT);
        assert!(!run.done.contains(&Action::Disconnect), "{talk}");
        run.tick_after(1);
        // Only an established stream reconnects without a pause.
        let end: &[Action] = match run.link.state() {
            LinkState::Connecting => &[Action::Disconnect, Action::Connect],
            _ => &[Action::Disconnect],
        };
        assert!(run.done.ends_with(end), "{talk}");
        assert_eq!(end.len() == 2, line == "MASTER timeout");
        assert!(run.log.contains(line), "{talk}: {}", run.log);
    }
}

#[test]
fn refusals_end_the_attempt() {
    for (talk, line) in [
        ("-ERR no\r\n", "Error reply to PING"),
        ("+PONG\r\n-WRONGPASS x\r\n", "Unable to AUTH"),
        (
            "+PONG\r\n+OK\r\n+OK\r\n+OK\r\n-ERR x\r\n-LOADING x\r\n",
            "unable to PSYNC",
        ),
        (
            "+PONG\r\n+OK\r\n+OK\r\n+OK\r\n-ERR x\r\n+FULLRESYNC x 1\r\n",
            "wrong +FULLRESYNC",
        ),
        (
            "+PONG\r\n+OK\r\n+OK\r\n+OK\r\n-ERR x\r\n+FULLRESYNC 0123456789012345678901234567890123456789 1\r\n+x\r\n",
            "Bad protocol",
        ),
    ] {
        let mut run = Run::connected(None);
        run.receive(talk.as_bytes());
        assert_eq!(run.done.last(), Some(&Action::Disconnect), "{talk}");
        assert!(run.log.contains(line), "{talk}: {}", run.log);
        assert_eq!(run.link.state(), LinkState::Connect);
    }
}

#[test]
fn the_offset_is_acknowledged_each_second() {
    let mut run = Run::introduced(Some(known(ID, 41)));
    run.receive(b"+CONTINUE\r\n");
    run.done.clear();
    run.tick_after(999);
    assert_eq!(run.done, []);
    run.tick_after(1);
    assert_eq!(run.done, [Action::Acknowledge]);
}

fn talk(is_marked: bool) -> Vec<u8> {
    let body = [b'x'; 100];
    let mut talk =
        format!("+PONG\r\n+OK\r\n-ERR no such option\r\n+OK\r\n+OK\r\n\n+FULLRESYNC {ID} 7\r\n")
            .into_bytes();
    match is_marked {
        true => talk.extend(
            [
                format!("$EOF:{OTHER}\r\n").as_bytes(),
                &body,
                OTHER.as_bytes(),
            ]
            .concat(),
        ),
        false => talk.extend([b"$100\r\n", &body[..], b"*1\r\n$4\r\nPING\r\n"].concat()),
    }
    talk
}

proptest! {
    #[test]
    fn bytes_may_be_split_anywhere(
        cuts in proptest::collection::vec(any::<prop::sample::Index>(), 0..8),
        is_marked in any::<bool>(),
    ) {
        let talk = talk(is_marked);
        let mut cuts: Vec<usize> = cuts.iter().map(|cut| cut.index(talk.len() + 1)).collect();
        cuts.sort_unstable();
        let mut whole = Run::connected(None);
        whole.receive(&talk);
        whole.step(|link, now, out| link.loaded(now, true, out));
        prop_assert_eq!(whole.link.state(), LinkState::Connected);
        let (mut run, mut at) = (Run::connected(None), 0);
        for cut in cuts.into_iter().chain([talk.len()]) {
            run.receive(&talk[at..cut]);
            at = cut;
        }
        run.step(|link, now, out| link.loaded(now, true, out));
        prop_assert_eq!(run.done, whole.done);
        prop_assert_eq!(run.log, whole.log);
    }

    #[test]
    fn no_bytes_make_it_panic(bytes in proptest::collection::vec(
        prop_oneof![Just(b'+'), Just(b'$'), Just(b'-'), Just(b'\n'), Just(b'\r'), Just(b' '), any::<u8>()], 0..300,
    )) {
        for from in ["", "+PONG\r\n+OK\r\n+OK\r\n+OK\r\n-ERR x\r\n"] {
            let mut run = Run::connected(None);
            run.receive(from.as_bytes());
            run.receive(&bytes);
            run.tick_after(1000);
        }
    }
}

/// A link that has sent the questions of a cluster.
fn inquiring() -> Run {
    let mut run = Run::connected(None);
    run.link.require_approval();
    run.receive(b"+PONG\r\n+OK\r\n+OK\r\n+OK\r\n+OK\r\n");
    assert!(run.sent().ends_with("MYID\r\n*1\r\n$4\r\nINFO\r\n"));
    run.done.clear();
    run
}

#[test]
fn a_server_of_a_cluster_gets_psync_only_after_its_approval() {
    let mut run = inquiring();
    for byte in b"-NOPERM no\r\n$8\r\na:1\r\nb:2\r\n" {
        run.receive(&[*byte]);
    }
    let answers = Answers {
        id: Err("NOPERM no".to_owned()),
        info: Ok("a:1\r\nb:2".to_owned()),
    };
    assert_eq!(run.done, [Action::Check(answers)]);
    run.step(|link, now, out| link.approve(now, out));
    assert!(run.sent().contains("PSYNC"));
}

#[test]
fn bad_answers_end_the_connection() {
    for bad in [&b"+OK\r\n"[..], b"$-1\r\n", b"$18446744073709551615\r\n"] {
        let mut run = inquiring();
        run.receive(bad);
        run.step(|link, now, out| link.approve(now, out));
        assert_eq!(run.done, [Action::Disconnect]);
    }
}

//! Operators that close a gate while other clients' commands have passed it. None of these runs after the change.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use super::super::link::think;
use super::super::scene::Scene;
use super::Tally;
use crate::seeds::one_of;

const READ_ALL: &str = "MGET paused0 paused1 paused2 paused3";

/// No write is applied between the reply to CLIENT PAUSE and the end of the pause.
pub(super) fn add_pauses(scene: &mut Scene, tally: &Tally) {
    let is_over = Rc::new(Cell::new(false));
    add_renewals(scene, is_over.clone());
    for _ in 0..2 {
        let is_over = is_over.clone();
        scene.add_client("paused writer", &[], move |link, dice| {
            while !is_over.get() {
                let [one, other] = [(); 2].map(|()| dice.below(4));
                // The server learns the keys of a script, so only a new one is undone and runs again.
                let script = format!(
                    "redis.call('incr', 'paused{other}') return {}",
                    dice.below(1000)
                );
                link.ask(&match dice.below(4) {
                    0 => format!("INCR paused{one}"),
                    _ => format!("EVAL \"{script}\" 1 paused{one}"),
                });
            }
        });
    }
    let tally = tally.clone();
    scene.add_client("pausing operator", &[], move |link, dice| {
        for _ in 0..3 {
            think(dice);
            let before = if dice.below(2) == 0 {
                link.ask("CLIENT PAUSE 100000 WRITE");
                link.ask(READ_ALL)
            } else {
                link.send(&format!(
                    "MULTI\r\nCLIENT PAUSE 100000 WRITE\r\n{READ_ALL}\r\nEXEC"
                ));
                let [.., replies] = [(); 4].map(|()| link.reply());
                replies.replacen("*2\r\n+OK\r\n", "", 1)
            };
            think(dice);
            link.ask("DBSIZE");
            assert_eq!(
                link.ask(READ_ALL),
                before,
                "a write was applied during a pause"
            );
            tally.count("pauses beside writes", before.matches("$-1").count() < 4);
            link.ask("CLIENT UNPAUSE");
        }
        is_over.set(true);
    });
}

/// A write that finds its key expired has deleted it first, even at the edge of a pause. The event stands for the log's entry.
fn add_renewals(scene: &mut Scene, is_over: Rc<Cell<bool>>) {
    scene.ask("CONFIG SET notify-keyspace-events Ex");
    let mut subscriber = scene.connect(&["SUBSCRIBE __keyevent@0__:expired"]);
    let renewed = Rc::new(RefCell::new(Vec::<String>::new()));
    let of_writer = renewed.clone();
    scene.add_client("renewing writer", &[], move |link, dice| {
        for number in (0..100).take_while(|_| !is_over.get()) {
            let key = format!("brief{number}");
            link.ask(&format!("SET {key} 5 PX 1"));
            think(dice);
            if link.ask(&format!("INCR {key}")) == ":1\r\n" {
                of_writer.borrow_mut().push(key);
            }
        }
    });
    scene.at_the_end(move |_| {
        let events: String = subscriber.replies().collect();
        for key in renewed.take() {
            assert!(
                events.lines().any(|line| line == key),
                "{key} was renewed without its deletion"
            );
        }
    });
}

/// A transaction revokes a user's access and then writes a secret. No command of that user sees the secret, or takes it.
pub(super) fn add_tenant(scene: &mut Scene, tally: &Tally) {
    scene.ask("ACL SETUSER tenant on >password ~shared* &news +@all");
    let is_revoked = Rc::new(Cell::new(false));
    for read in [
        "GET shared",
        "MULTI\r\nGET shared\r\nEXEC",
        "EVAL \"return redis.call('get', 'shared')\" 0",
        "BLPOP shared:list 0.05",
    ] {
        let (is_revoked, tally) = (is_revoked.clone(), tally.clone());
        scene.add_client("tenant", &["AUTH tenant password"], move |link, _| {
            loop {
                let is_last = is_revoked.get();
                link.send(read);
                let replies: String = read.lines().map(|_| link.reply()).collect();
                assert!(
                    !replies.contains("secret"),
                    "{read} has run without permission"
                );
                if is_last {
                    return tally.count("refused tenants", replies.contains('-'));
                }
            }
        });
    }
    scene.add_client(
        "subscribed tenant",
        &["AUTH tenant password", "SUBSCRIBE news"],
        |_, _| {},
    );
    scene.add_client("revoking operator", &[], move |link, dice| {
        (0..dice.below(8)).for_each(|_| think(dice));
        let revoke = format!(
            "ACL SETUSER tenant {}",
            one_of(dice, &["resetkeys", "resetkeys resetchannels", "-@all"])
        );
        let mut lines = vec![&revoke, "SET shared secret", "RPUSH shared:list secret"];
        if dice.below(3) > 0 {
            lines.insert(0, "MULTI");
            lines.push("EXEC");
        }
        link.send(&lines.join("\r\n"));
        lines
            .iter()
            .for_each(|line| assert!(!link.reply().starts_with('-'), "{line}"));
        is_revoked.set(true);
    });
}

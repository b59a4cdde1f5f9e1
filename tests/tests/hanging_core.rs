//! PING while a core hangs: monitors such as Sentinel must count the server as down, although the other cores run.

use darter_tests::hand_driven::HandDriven;
use server::config::settings::Settings;

/// Lets two seconds pass in steps, as idle cores run ten times a second.
fn pass_two_seconds(server: &mut HandDriven) {
    (0..21).for_each(|_| server.pass(100));
}

#[test]
fn ping_waits_for_a_core_that_hangs() {
    let mut server = HandDriven::new(3, Settings::default());
    let (first, _, third) = (server.connect(), server.connect(), server.connect());
    pass_two_seconds(&mut server);
    assert_eq!(server.ask(first, "PING"), "+PONG\r\n");
    server.hang(Some(1));
    assert_eq!(server.ask(first, "PING"), "+PONG\r\n");
    pass_two_seconds(&mut server);
    for client in [first, third] {
        assert_eq!(server.ask(client, "ECHO a"), "$1\r\na\r\n");
        assert_eq!(server.ask(client, "PING"), "");
        // Later commands wait, too, as replies have to be in order.
        assert_eq!(server.ask(client, "ECHO b"), "");
    }
    server.hang(None);
    (0..2).for_each(|_| server.pass(100));
    for client in [first, third] {
        assert_eq!(server.take_text(client), "+PONG\r\n$1\r\nb\r\n");
    }
}

#[test]
fn ping_is_answered_after_a_pause_of_the_machine() {
    let mut server = HandDriven::new(3, Settings::default());
    let client = server.connect();
    pass_two_seconds(&mut server);
    for core in 0..3 {
        // One core is the last to run again.
        server.hang(Some(core));
        server.pass(60_000);
        server.hang(None);
        assert_eq!(server.ask(client, "PING"), "+PONG\r\n");
        server.pass(100);
    }
}

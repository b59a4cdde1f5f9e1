//! A load keeps expired keys until the log deletes them, but all other times are those of the clock.

use config::Settings;
use config::topic::security::Allowed;
use darter_tests::hand_driven::HandDriven;

/// Runs `before`, lets five seconds pass, loads the append-only file, and returns the replies to `after` on one line.
fn around_a_load(before: &str, after: &str) -> String {
    let mut settings = Settings::default();
    settings.security.enable_debug_command = Allowed::Yes;
    let mut server = HandDriven::new(2, settings);
    let client = server.connect();
    for command in
        format!("SET base x; CONFIG SET appendonly yes; DEBUG SET-ACTIVE-EXPIRE 0; {before}")
            .split("; ")
    {
        assert!(!server.ask(client, command).starts_with('-'), "{command}");
    }
    server.pass(5000);
    assert_eq!(server.ask(client, "DEBUG LOADAOF"), "+OK\r\n");
    server
        .ask(client, &after.replace("; ", "\r\n"))
        .trim_end()
        .replace("\r\n", " ")
}

#[test]
fn a_pending_entry_keeps_its_time_of_delivery() {
    let deliver = "XADD s 1 f v; XGROUP CREATE s g 0; XREADGROUP GROUP g c STREAMS s >";
    assert_eq!(
        around_a_load(
            deliver,
            "XCLAIM s g d 6000 1 JUSTID; XCLAIM s g d 4000 1 JUSTID"
        ),
        "*0 *1 $3 1-0"
    );
}

#[test]
fn loaded_keys_count_as_just_used() {
    assert_eq!(
        around_a_load("SET later x", "OBJECT IDLETIME base; OBJECT IDLETIME later"),
        ":0 :0"
    );
}

#[test]
fn no_key_expires_between_its_commands() {
    let before = "SET a 1 PX 999; INCR a; RENAME a b; PERSIST b; HSET h f 1; HPEXPIRE h 999 FIELDS 1 f; HINCRBY h f 2; HPERSIST h FIELDS 1 f; \
                  SET c 1 PX 999; INCR c";
    assert_eq!(
        around_a_load(before, "GET b; HGET h f; GET c"),
        "$1 2 $1 3 $-1"
    );
}

//! Passwords in SLOWLOG and MONITOR.

use engine::command::args::OwnedArgs;
use reports::records::secrets::shown;

fn shows(line: &str) -> String {
    crate::commands::register(&data_commands::rows());
    let args: OwnedArgs = line.split(' ').map(str::as_bytes).collect();
    let words: Vec<&[u8]> = shown(args.as_args()).collect();
    String::from_utf8(words.join(&b' ')).expect("text")
}

#[test]
fn no_other_word_makes_a_password_visible() {
    // Words with `!` must be hidden, and all others shown.
    for line in [
        "HELLO 2 SETNAME auth AUTH !u !p",
        "hello 3 auth !setname !p auth !auth !q setname n",
        "hello auth !u !p",
        "hello 3 !auht !u !p",
        "auth !u !two !words",
        "migrate h 1 k 0 5 auth !auth2 copy auth2 !auth !p auth !q",
        "migrate h 1 auth 0 5 auth2 !keys !p",
        "migrate h 1 k 0 auth !p",
        "migrate h 1  0 5 keys a copy auth !p",
        "config set maxmemory requirepass !p",
        "config set requirepass !two !words",
        "config set !requirpass !p",
        "config set TLS-KEY-FILE-PASS !p hz 5 tls-client-key-file-pass !q",
        "sentinel set main auth-pass !p quorum 2",
        "sentinel set main !auth-pas !p",
        "sentinel config set sentinel-pass !p",
        "command getkeys migrate h 1 k 0 5 auth !p",
        "acl dryrun u command getkeysandflags auth !p",
        "acl dryrun",
    ] {
        let hide = |word| {
            if str::starts_with(word, '!') {
                "(redacted)"
            } else {
                word
            }
        };
        let expected: Vec<_> = line.split(' ').map(hide).collect();
        assert_eq!(shows(&line.replace('!', "")), expected.join(" "));
    }
}

#[test]
fn passwords_are_hidden() {
    assert_eq!(shows("AUTH a"), "AUTH (redacted)");
    assert_eq!(shows("auth a b"), "auth (redacted) (redacted)");
    assert_eq!(
        shows("hello 2 AUTH a b SETNAME c"),
        "hello 2 AUTH (redacted) (redacted) SETNAME c"
    );
    assert_eq!(shows("hello 2 auth a"), "hello 2 auth (redacted)");
    assert_eq!(
        shows("config set requirepass a maxmemory 1 masterauth b"),
        "config set requirepass (redacted) maxmemory 1 masterauth (redacted)"
    );
    assert_eq!(shows("config get requirepass"), "config get requirepass");
    assert_eq!(
        shows("acl setuser a b"),
        "acl setuser (redacted) (redacted)"
    );
    assert_eq!(
        shows("migrate h 1 k 0 5 AUTH2 u p KEYS x"),
        "migrate h 1 k 0 5 AUTH2 (redacted) (redacted) KEYS x"
    );
    assert_eq!(shows("set auth x"), "set auth x");
}

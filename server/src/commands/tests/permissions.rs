//! Checks permissions with the rows of the server's own commands, which the crate `acl` lacks.

use acl::check::may_run;
use acl::denial::Denial;
use acl::users::{NewChannels, Users};
use engine::command::args::OwnedArgs;
use engine::command::table::table;
use engine::shard::DbIndex;

fn check(rules: &str, line: &str) -> Result<(), Denial> {
    crate::commands::register(&data_commands::rows());
    let words: Vec<&[u8]> = rules.split_ascii_whitespace().map(str::as_bytes).collect();
    let mut users = Users::new(None);
    users.set(b"u", &words, NewChannels::None).expect(rules);
    let user = users.find(b"u").expect("the user exists");
    let args: OwnedArgs = line.split(' ').map(str::as_bytes).collect();
    let args = args.as_args();
    may_run(user, DbIndex(0), table().resolve(&args).expect(line), &args)
}

#[test]
fn commands_keys_and_channels_are_checked() {
    for (rules, line, expected) in [
        ("", "get a", Err(Denial::Command)),
        ("", "auth a", Ok(())),
        ("+get", "get a", Err(Denial::Key(1))),
        ("+get ~a", "get a", Ok(())),
        ("+@all ~a", "mget a b", Err(Denial::Key(2))),
        ("+@all %R~r %W~w", "copy r w", Ok(())),
        ("+@all %R~r %W~w", "copy w r", Err(Denial::Key(1))),
        ("+@all %W~w", "set w 1", Ok(())),
        ("+@all %W~w", "set w 1 get", Err(Denial::Key(1))),
        ("+@all %R~r %W~w", "sort r store w", Ok(())),
        ("+@all %R~r %W~w", "sort r store r", Err(Denial::Key(3))),
        ("+@all %R~r %W~w", "georadius r 1 1 1 m store w", Ok(())),
        (
            "+@all %R~r %W~w",
            "georadius r 1 1 1 m storedist r",
            Err(Denial::Key(7)),
        ),
        ("+@all ~a", "migrate h 1  0 0", Err(Denial::Key(3))),
        ("+@all ~a", "migrate h 1  0 0 keys a", Ok(())),
        ("+@all %R~r", "exists r", Ok(())),
        ("+@all %W~w", "strlen w", Ok(())),
        ("+@all ~a", "strlen b", Err(Denial::Key(1))),
        ("+debug", "debug object a", Ok(())),
        ("+@all ~a", "zunion x b", Ok(())),
        ("+@all ~a", "georadius b 1 1 1 m store", Err(Denial::Key(1))),
        ("+@all", "publish c x", Err(Denial::Channel(1))),
        ("+@all &c", "publish c x", Ok(())),
        ("+@all &c*", "subscribe c1 d", Err(Denial::Channel(2))),
        ("+@all &c*", "psubscribe c1", Err(Denial::Channel(1))),
        ("+@all &c*", "psubscribe c*", Ok(())),
        ("+@all", "unsubscribe c", Ok(())),
        ("+@all ~* db=1", "ping", Ok(())),
        ("+@all ~* db=1", "select 1", Ok(())),
        ("+@all ~* db=1", "select 2", Err(Denial::Database(1))),
        ("+@all ~* db=1", "get a", Err(Denial::Database(0))),
        ("+@all ~* db=1", "move a 1", Err(Denial::Database(0))),
        ("+@all ~* db=0", "move a 1", Err(Denial::Database(2))),
        (
            "+@all ~* db=0",
            "copy a db db 0 db 1",
            Err(Denial::Database(6)),
        ),
        ("+@all ~* db=0", "flushall", Err(Denial::Database(0))),
        ("+@all ~* db=1,2", "swapdb 1 2", Ok(())),
        ("+@all ~* db=0", "swapdb 0 2", Err(Denial::Database(2))),
        ("+@all ~* resetdbs (+get ~a db=0)", "get a", Ok(())),
    ] {
        assert_eq!(check(rules, line), expected, "{rules}: {line}");
    }
}

#[test]
fn one_database_stands_for_all_that_no_rule_names() {
    crate::commands::register(&data_commands::rows());
    let mut user = acl::user::User::new(b"u", 1, NewChannels::None);
    assert_eq!(user.distinct_databases(100_000), [DbIndex(0)]);
    user.apply(b"(db=0,7)", NewChannels::None)
        .expect("the rule is valid");
    assert_eq!(user.distinct_databases(100_000), [0, 7, 1].map(DbIndex));
    assert_eq!(user.distinct_databases(1), [DbIndex(0)]);
}

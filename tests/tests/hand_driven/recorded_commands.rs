//! Compares the check of commands from a primary or an append-only file with the replies of their handlers.

use config::Settings;
use darter_tests::fuzz::Lines;
use darter_tests::fuzz::recorded::{MAX_BULK, encoded, limits, random_command, stream};
use darter_tests::hand_driven::HandDriven;
use darter_tests::real::crowd::number;
use engine::command::flags::Flags;
use engine::command::table::table;
use engine::random::Random;
use engine::shard::DbIndex;
use storage::log::recorded::admit;

#[test]
fn the_checks_of_writes_agree_with_their_handlers() {
    let mut settings = Settings::default();
    settings.memory.proto_max_bulk_len = MAX_BULK;
    let mut server = HandDriven::new(1, settings);
    let (client, lines) = (server.connect(), Lines::new());
    let (mut random, mut refusals) = (Random::new(number("FUZZ_SEED", 1)), 0);
    for _ in 0..number("FUZZ_ITERATIONS", 40_000) {
        let words = random_command(&lines, &mut random);
        let row = table()
            .resolve(&words.as_args())
            .map(|id| table().row(id).flags);
        if !row.is_ok_and(|flags| flags.contains(Flags::WRITE) && !flags.contains(Flags::PROTECTED))
        {
            continue;
        }
        let is_refused = admit(&words.as_args(), DbIndex(0), &limits()).is_err();
        // A transaction, so that no command blocks.
        server.send(
            client,
            &[stream("MULTI"), encoded(&words), stream("EXEC")].concat(),
        );
        server.settle();
        let reply = server.take_received(client);
        let reply = String::from_utf8_lossy(&reply[b"+OK\r\n+QUEUED\r\n*1\r\n".len()..]);
        let line = encoded(&words).escape_ascii().to_string();
        // XACK and XDEL look at their ids only if the stream exists.
        let has_no_effect = reply.starts_with('-') || reply == ":0\r\n";
        assert!(
            !is_refused || has_no_effect,
            "{line} is refused, but gives {reply}"
        );
        // Logs have XADD IDMP with the generated id, which clients may not give.
        let is_form_of_logs = reply.contains("only with auto-generated IDs");
        assert!(
            is_refused || is_form_of_logs || !reply.starts_with("-ERR syntax"),
            "{line} is admitted"
        );
        refusals += u64::from(is_refused);
    }
    assert!(refusals > 100, "{refusals}");
}

//! A snapshot of ten times the databases costs about ten times the work.

use config::Settings;
use darter_tests::hand_driven::HandDriven;
use darter_tests::instructions::with_counter;

/// The cost of a SAVE with one key in each database.
fn cost_of_save(meter: &dyn Fn() -> u64, databases: u32) -> u64 {
    let mut settings = Settings::default();
    settings.general.databases = databases;
    let mut server = HandDriven::new(1, settings);
    let client = server.connect();
    let writes = (0..databases).map(|db| format!("SELECT {db}\r\nSET key value\r\n"));
    server.ask(client, &(String::from_iter(writes) + "PING"));
    let before = meter();
    assert_eq!(server.ask(client, "SAVE"), "+OK\r\n");
    meter() - before
}

#[test]
#[ignore = "needs valgrind"]
fn work_follows_the_databases_of_a_snapshot() {
    with_counter("work_follows_the_databases_of_a_snapshot", |meter| {
        let [few, many] = [200, 2000].map(|databases| cost_of_save(meter, databases));
        assert!(many < 20 * few, "from {few} to {many}");
    });
}

//! Clients that close their sending side while their commands wait.

use config::Settings;
use darter_tests::hand_driven::HandDriven;

#[test]
fn a_worker_that_leaves_during_a_pause_takes_no_job() {
    for (take, waited) in [("BLPOP jobs 0", 0), ("LPOP jobs", 1000)] {
        let mut server = HandDriven::new(2, Settings::default());
        let (operator, worker) = (server.connect(), server.connect());
        server.ask(operator, "RPUSH jobs 1\r\nCLIENT PAUSE 5000 WRITE");
        assert_eq!(server.ask(worker, take), "");
        server.pass(waited);
        server.end_input(worker);
        server.ask(operator, "CLIENT UNPAUSE");
        assert!(!server.is_open(worker), "{take}");
        assert_eq!(server.ask(operator, "LLEN jobs"), ":1\r\n", "{take}");
    }
}

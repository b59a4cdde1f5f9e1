//! Signals and SHUTDOWN during the last snapshot. `simulation::whole::shutdown` has the events in all other states.

use std::time::Duration;

use darter_tests::real::crowd::{ask, connect, flush};
use darter_tests::real::replicas::{count, until};
use darter_tests::real::{Client, Reply, Scene, Server};

const KEYS: i64 = 100;
const SAVING: &str = "Saving the final RDB snapshot";

/// A server with keys, whose snapshots take a second.
struct Slow {
    server: Server,
    client: Client,
    scene: Scene,
}

impl Slow {
    fn start(name: &str, more: &[&str]) -> Slow {
        let scene = Scene::new(name);
        let options = [
            "--logfile",
            &scene.path("log"),
            "--rdb-key-save-delay",
            "10000",
        ];
        let server = Server::with_options(2, &[&options[..], more].concat());
        let mut client = connect(server.address());
        until("the server has started", || {
            ask(&mut client, "SET key0 value").is_ok()
        });
        (1..KEYS).for_each(|key| _ = client.queue(&format!("SET key{key} value")));
        flush(&mut client);
        Slow {
            server,
            client,
            scene,
        }
    }

    fn logged(&self, text: &str) -> usize {
        let log = std::fs::read_to_string(self.scene.path("log"));
        log.expect("the log exists").matches(text).count()
    }

    fn until_saving(&self) {
        until("the last snapshot has begun", || self.logged(SAVING) > 0);
    }

    fn keys_after_restart(&mut self) -> Reply {
        until("the server has ended", || !self.server.is_alive());
        self.server.restart();
        let mut client = connect(self.server.address());
        until("the load ends", || {
            count(&mut client, "persistence", "loading") == 0
        });
        ask(&mut client, "DBSIZE")
    }
}

#[test]
#[ignore = "starts the server"]
fn a_loop_of_sigterms_saves_once_and_ends() {
    for more in [
        &[][..],
        &["--appendonly", "yes"],
        &["--shutdown-on-sigterm", "failover"],
    ] {
        let mut slow = Slow::start("sigterm-loop", more);
        until("the server has ended", || {
            let is_alive = slow.server.is_alive();
            if is_alive {
                slow.server.terminate();
                std::thread::sleep(Duration::from_millis(50));
            }
            !is_alive
        });
        assert_eq!(
            (slow.logged(SAVING), slow.logged("DB saved on disk")),
            (1, 1),
            "{more:?}"
        );
        assert_eq!(slow.keys_after_restart(), Reply::Integer(KEYS), "{more:?}");
    }
}

#[test]
#[ignore = "starts the server"]
fn only_the_second_sigint_skips_the_last_snapshot() {
    let mut slow = Slow::start("one-sigint", &[]);
    slow.server.terminate();
    slow.until_saving();
    slow.server.interrupt();
    assert_eq!(slow.keys_after_restart(), Reply::Integer(KEYS));

    let mut slow = Slow::start("two-sigints", &["--rdb-key-save-delay", "10000000"]);
    slow.server.interrupt();
    slow.until_saving();
    slow.server.interrupt();
    assert_eq!(slow.keys_after_restart(), Reply::Integer(0));
}

#[test]
#[ignore = "starts the server"]
fn nosave_ends_a_shutdown_whose_snapshot_waits_for_an_endless_script() {
    for (appendonly, keys) in [("no", 0), ("yes", KEYS)] {
        let options = ["--busy-reply-threshold", "20", "--appendonly", appendonly];
        let mut slow = Slow::start("endless-script", &options);
        let script = ["EVAL", "while true do end", "1", "key0"];
        let mut runner = connect(slow.server.address());
        runner
            .queue_words(&script)
            .send()
            .expect("the server reads");
        until("the script is slow", || {
            ask(&mut slow.client, "PING")
                .to_string()
                .starts_with("-BUSY")
        });
        slow.server.terminate();
        slow.until_saving();
        slow.client
            .ask("SHUTDOWN NOSAVE")
            .expect_err("there is no reply");
        assert_eq!(slow.keys_after_restart(), Reply::Integer(keys));
    }
}

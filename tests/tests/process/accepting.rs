//! All serving cores accept connections, and none is lost when they or the listeners change.

use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use darter_tests::real::crowd::{ask, connect};
use darter_tests::real::free_address;
use darter_tests::real::replicas::{count, info, until};
use darter_tests::real::{Client, Server};

const CORES: u16 = 8;

fn on_both_drivers(test: impl Fn(&Server, &mut Client)) {
    for driver in ["auto", "epoll"] {
        let server = Server::with_options(CORES, &["--io-backend", driver, "--serving-cores", "8"]);
        let mut operator = connect(server.address());
        // All cores answer this, so they run.
        ask(&mut operator, "CLIENT LIST");
        test(&server, &mut operator);
    }
}

/// A number in the file `status` of a thread.
fn status(server: &Server, core: u16, field: &str) -> u64 {
    let text =
        std::fs::read_to_string(format!("/proc/{}/status", server.thread_of_core(core))).unwrap();
    let value = text.lines().find_map(|line| line.strip_prefix(field));
    value
        .and_then(|value| value.trim().parse().ok())
        .expect(field)
}

#[test]
#[ignore = "starts the server"]
fn cores_take_turns_and_a_connection_wakes_only_one() {
    const CONNECTIONS: u64 = 800;
    on_both_drivers(|server, operator| {
        let sleeps = || {
            Vec::from_iter((0..CORES).map(|core| status(server, core, "voluntary_ctxt_switches:")))
        };
        let before: u64 = sleeps().iter().sum();
        for _ in 0..CONNECTIONS {
            assert!(ask(&mut connect(server.address()), "QUIT").is_ok());
        }
        let woken = sleeps().iter().sum::<u64>() - before;
        assert!(woken < 5 * CONNECTIONS, "{woken} wake-ups");
        assert_eq!(count(operator, "stats", "total_client_handovers"), 0);
        for core in 0..CORES {
            until("the core reports its share of the commands", || {
                let line = info(operator, "cores", &format!("core{core}"));
                let commands = line
                    .split(',')
                    .find_map(|field| field.strip_prefix("commands="));
                commands.expect(&line).parse::<u64>().unwrap() >= CONNECTIONS / u64::from(4 * CORES)
            });
        }
    });
}

#[test]
#[ignore = "starts the server"]
fn no_connection_waits_for_a_core_that_runs_a_script() {
    on_both_drivers(|server, operator| {
        // The script runs on its client's core, and does not pause, so it only ends with the server.
        ask(operator, "CONFIG SET busy-reply-threshold 0");
        operator
            .queue_words(&["EVAL", "while true do end", "0"])
            .send()
            .unwrap();
        assert!(operator.is_silent_for(Duration::from_millis(300)));
        for _ in 0..4 * CORES {
            assert!(ask(&mut connect(server.address()), "QUIT").is_ok());
        }
    });
}

#[test]
#[ignore = "starts the server"]
fn no_connection_is_lost_while_the_serving_cores_and_the_addresses_change() {
    on_both_drivers(|server, operator| {
        let address = server.address();
        std::thread::scope(|scope| {
            let visit =
                move || (0..500).for_each(|_| _ = ask(&mut connect(address), "INCR visits"));
            let visitors = [(); 3].map(|()| scope.spawn(visit));
            let mut round = 0;
            while !visitors.iter().all(|visitor| visitor.is_finished()) {
                round += 1;
                let serving = ["1", "8", "3"][round % 3];
                let bind = ["127.0.0.1", "-127.0.0.1"][round % 2];
                assert!(ask(operator, &format!("CONFIG SET serving-cores {serving}")).is_ok());
                assert!(ask(operator, &format!("CONFIG SET bind {bind}")).is_ok());
            }
        });
        assert_eq!(ask(operator, "GET visits").number(), Some(1500));
    });
}

#[test]
#[ignore = "starts the server"]
fn a_former_port_is_free_and_cores_that_were_parked_accept_on_the_new_one() {
    on_both_drivers(|server, operator| {
        ask(operator, "CONFIG SET serving-cores 2");
        until("six cores are parked", || {
            count(operator, "server", "darter_active_cores") == 2
        });
        let new = free_address();
        assert!(ask(operator, &format!("CONFIG SET port {}", new.port())).is_ok());
        assert!(TcpStream::connect(server.address()).is_err());
        assert!(TcpListener::bind(server.address()).is_ok());
        assert!(TcpListener::bind(new).is_err());
        ask(operator, "CONFIG SET serving-cores 8");
        until("the last core accepts", || {
            info(&mut connect(new), "cores", "core7").contains("clients=1")
        });
    });
}

#[test]
#[ignore = "starts the server"]
fn the_table_of_descriptors_has_room_for_all_clients_from_the_start() {
    let server = Server::start(2);
    let clients = count(&mut connect(server.address()), "clients", "maxclients");
    assert!(status(&server, 0, "FDSize:") > clients);
}

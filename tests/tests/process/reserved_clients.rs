//! `maxclients-reserved` keeps room for the clients of `priority-subnets`.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;

use darter_tests::real::crowd::{ask, connect};
use darter_tests::real::replicas::{count, until};
use darter_tests::real::{Scene, Server};

const FULL: &str = "-ERR max number of clients reached";

fn line(stream: &UnixStream) -> String {
    let mut line = String::new();
    BufReader::new(stream).read_line(&mut line).unwrap();
    line.trim_end().into()
}

fn admitted(path: &str) -> UnixStream {
    let mut stream = UnixStream::connect(path).unwrap();
    stream.write_all(b"PING\r\n").unwrap();
    assert_eq!(line(&stream), "+PONG");
    stream
}

#[test]
#[ignore = "starts the server"]
fn a_storm_of_silent_clients_leaves_the_reserve_free() {
    for serving in ["1", "16"] {
        let scene = Scene::new("reserved");
        let path = scene.path("socket");
        let server = Server::with_options(
            16,
            &[
                "--serving-cores",
                serving,
                "--unixsocket",
                &path,
                "--priority-subnets",
                "::1,127.0.0.0/8",
            ],
        );
        let operator = &mut connect(server.address());
        until("the operator is alone", || {
            count(operator, "clients", "connected_clients") == 1
        });
        assert!(ask(operator, "CONFIG SET maxclients 20 maxclients-reserved 3").is_ok());
        assert!(ask(operator, "CONFIG RESETSTAT").is_ok());
        let storm = Vec::from_iter((0..100).map(|_| UnixStream::connect(&path).unwrap()));
        until("the storm is over", || {
            count(operator, "stats", "rejected_connections") == 83
        });
        assert_eq!(line(&UnixStream::connect(&path).unwrap()), FULL);
        let mut others = [connect(server.address()), connect(server.address())];
        for other in &mut others {
            assert_eq!(ask(other, "PING").to_string(), "+PONG");
        }
        assert_eq!(connect(server.address()).read().unwrap().to_string(), FULL);
        assert_eq!(count(operator, "clients", "connected_priority_clients"), 3);
        assert_eq!(count(operator, "stats", "rejected_priority_connections"), 1);
        assert_eq!(count(operator, "stats", "total_connections_received"), 19);

        assert!(
            ask(
                operator,
                "CONFIG SET priority-subnets unix,127.0.0.2/31 maxclients-reserved 17"
            )
            .is_ok()
        );
        until("the roles are swapped", || {
            count(operator, "clients", "connected_priority_clients") == 17
        });
        drop(storm);
        until("the storm has left", || {
            count(operator, "clients", "connected_clients") == 3
        });
        assert_eq!(connect(server.address()).read().unwrap().to_string(), FULL);
        admitted(&path);
        for wrong in ["127.0.0.1/33", "host", "::1/129", "127.0.0.1/"] {
            let reply = ask(operator, &format!("CONFIG SET priority-subnets {wrong}"));
            assert!(reply.to_string().contains("Invalid IP address"), "{reply}");
        }
    }
}

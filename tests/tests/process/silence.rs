//! Silence is judged only after the input has been read: a slow command or a pause of the process ends no active connection.

use std::thread::sleep;
use std::time::{Duration, Instant};

use darter_tests::real::filling::bytes;
use darter_tests::real::{Client, Reply, Server};

/// More sockets than one call of io_uring or epoll reports.
const CLIENTS: usize = 600;

/// Longer than the limits that these tests set.
const ABSENCE: Duration = Duration::from_millis(3200);

const BACKENDS: [&str; 2] = ["auto", "epoll"];

fn connect(server: &Server) -> Client {
    let mut client = Client::connect(server.address()).expect("the server accepts connections");
    client.ask("PING").expect("the server answers");
    client
}

fn ping_all(clients: &mut [Client]) {
    for client in clients {
        client.queue("PING").send().expect("the socket is open");
    }
}

fn count_answers(clients: &mut [Client]) -> usize {
    let answers = clients.iter_mut().map(Client::read);
    answers.filter(Result::is_ok).count()
}

fn info(client: &mut Client) -> String {
    let reply = client.ask("INFO").expect("the server answers");
    String::from_utf8_lossy(&bytes(reply)).into_owned()
}

/// Checks that clients which send a command between `begin` and `end` get their reply, and that an idle one is closed.
fn check_clients(begin: impl Fn(&Server, &mut Client), end: impl Fn(&Server)) {
    for backend in BACKENDS {
        let server = Server::with_options(
            1,
            &["--io-backend", backend, "--enable-debug-command", "yes"],
        );
        let mut clients: Vec<Client> = (0..CLIENTS).map(|_| connect(&server)).collect();
        let (mut idle, mut operator) = (connect(&server), connect(&server));
        ping_all(&mut clients);
        assert_eq!(count_answers(&mut clients), CLIENTS);
        operator
            .ask("CONFIG SET timeout 2")
            .expect("the server answers");
        begin(&server, &mut operator);
        ping_all(&mut clients);
        end(&server);
        assert_eq!(count_answers(&mut clients), CLIENTS, "{backend}");
        assert!(!idle.is_silent_for(Duration::from_secs(30)), "{backend}");
    }
}

#[test]
#[ignore = "starts the server"]
fn a_slow_command_closes_only_the_idle_clients() {
    let begin = |server: &Server, operator: &mut Client| {
        let mut witness = connect(server);
        let command = format!("DEBUG SLEEP {}", ABSENCE.as_secs_f64());
        operator.queue(&command).send().expect("the socket is open");
        loop {
            witness.queue("PING").send().expect("the socket is open");
            if witness.is_silent_for(Duration::from_millis(100)) {
                break;
            }
            witness.read().expect("the server answers");
        }
    };
    check_clients(begin, |_| ());
}

#[test]
#[ignore = "starts the server"]
fn a_pause_of_the_process_closes_only_the_idle_clients() {
    let end = |server: &Server| {
        sleep(ABSENCE);
        server.thaw();
    };
    check_clients(|server, _| server.freeze(), end);
}

#[test]
#[ignore = "starts the server"]
fn a_primary_and_its_replica_keep_their_link_through_a_common_pause() {
    let options = [
        "--repl-diskless-sync-delay",
        "0",
        "--repl-ping-replica-period",
        "1",
    ];
    let servers = [
        Server::with_options(2, &options),
        Server::with_options(2, &options),
    ];
    let [mut primary, mut replica] = servers.each_ref().map(connect);
    let follow = format!("REPLICAOF 127.0.0.1 {}", servers[0].address().port());
    replica.ask(&follow).expect("the server answers");
    let end = Instant::now() + Duration::from_secs(30);
    while !info(&mut primary).contains("state=online")
        || !info(&mut replica).contains("master_link_status:up")
    {
        assert!(Instant::now() < end, "the replica does not follow");
        sleep(Duration::from_millis(20));
    }
    for client in [&mut primary, &mut replica] {
        client
            .ask("CONFIG SET repl-timeout 3")
            .expect("the server answers");
    }
    servers.iter().for_each(Server::freeze);
    sleep(ABSENCE);
    servers.iter().for_each(Server::thaw);
    primary.ask("SET key value").expect("the server answers");
    assert_eq!(primary.ask("WAIT 1 0").ok(), Some(Reply::Integer(1)));
    let info = info(&mut primary);
    assert!(
        info.contains("sync_full:1\r") && info.contains("sync_partial_ok:0\r"),
        "{info}"
    );
}

//! The real binary without io_uring, as in containers: it logs this once, and everything works with epoll.

use darter_tests::real::crowd::{ask, connect};
use darter_tests::real::filling::{bytes, say};
use darter_tests::real::harm::{refusing, with_few_rings, without_io_uring};
use darter_tests::real::replicas::{assert_same, follow, info, until};
use darter_tests::real::{Client, Reply, Scene, Server, run_to_end_by};

/// Error numbers with which kernels and seccomp profiles refuse io_uring.
const ERRORS: [(&str, i32); 4] = [
    ("EPERM", 1),
    ("ENOMEM", 12),
    ("ENOSYS", 38),
    ("EOPNOTSUPP", 95),
];

fn digest(client: &mut Client) -> Vec<u8> {
    bytes(say(client, &[b"DEBUG", b"DIGEST"]))
}

#[test]
#[ignore = "starts processes"]
fn a_refusal_is_logged_once_and_clients_are_served() {
    for (name, errno) in ERRORS {
        let scene = Scene::new("refused-ring");
        let options = ["--logfile", &scene.path("log")];
        let server = Server::by(without_io_uring(scene.folder(), errno), 3, &options);
        let mut client = connect(server.address());
        assert_eq!(
            info(&mut client, "server", "multiplexing_api"),
            "epoll",
            "{name}"
        );
        let cores = info(&mut client, "server", "darter_io_cores");
        assert_eq!(cores, "io_uring=0,epoll=3", "{name}");
        let read = || std::fs::read_to_string(scene.path("log")).expect("the server writes a log");
        until("the start is logged", || read().contains("Ready to accept"));
        let log = read();
        assert_eq!(log.matches("use epoll").count(), 1, "{name}: {log}");
        assert!(
            log.contains("io_uring") || log.contains("locked memory"),
            "{name}: {log}"
        );
    }
}

#[test]
#[ignore = "starts processes"]
fn the_start_fails_with_the_reason_if_io_uring_is_required() {
    let scene = Scene::new("insists-on-ring");
    let command = without_io_uring(scene.folder(), 1);
    let (status, log) = run_to_end_by(command, &["--io-backend", "io_uring"]);
    assert!(
        status == 1 && log.contains("seccomp profile"),
        "{status} {log}"
    );
}

#[test]
#[ignore = "starts processes"]
fn a_ring_that_cannot_be_entered_is_not_used() {
    let scene = Scene::new("closed-ring");
    let command = refusing(scene.folder(), "io_uring_enter"..="io_uring_enter", 1);
    let server = Server::by(command, 2, &[]);
    let api = info(&mut connect(server.address()), "server", "multiplexing_api");
    assert_eq!(api, "epoll");
}

#[test]
#[ignore = "starts processes"]
fn a_core_that_fails_during_the_load_ends_the_process() {
    let scene = Scene::new("failing-core");
    let folder = scene.path("");
    {
        let server = Server::with_options(1, &["--dir", &folder]);
        let mut client = connect(server.address());
        assert!(ask(&mut client, "SET key value").is_ok() && ask(&mut client, "SAVE").is_ok());
    }
    let command = refusing(scene.folder(), "epoll_pwait2"..="epoll_pwait2", 5);
    let (status, log) = run_to_end_by(command, &["--dir", &folder, "--io-backend", "epoll"]);
    assert!(
        status == 1 && log.contains("failed: Input/output error"),
        "{status} {log}"
    );
}

/// The locked memory suffices for the rings of some cores only.
#[test]
#[ignore = "starts processes"]
fn cores_with_io_uring_and_epoll_work_together() {
    let scene = Scene::new("few-rings");
    let server = Server::by(with_few_rings(scene.folder()), 8, &["--serving-cores", "8"]);
    let mut client = connect(server.address());
    let cores = info(&mut client, "server", "darter_io_cores");
    assert_eq!(cores, "io_uring=4,epoll=4");
    for number in 0..1000 {
        let key = format!("key-{number}");
        client.queue_words(&["SET", &key, "value"]);
    }
    let replies = client.flush().expect("the server answers");
    assert!(replies.iter().all(Reply::is_ok));
    assert_eq!(ask(&mut client, "DBSIZE"), Reply::Integer(1000));
}

/// Covers pipelines on several cores, values larger than socket buffers, a snapshot, an append-only file that is always synced,
/// a replica, and the unix socket.
#[test]
#[ignore = "starts processes"]
fn everything_works_on_epoll() {
    let scene = Scene::new("epoll");
    let (folder, socket) = (scene.path(""), scene.path("socket"));
    let epoll = ["--io-backend", "epoll", "--enable-debug-command", "yes"];
    let own = [
        &epoll[..],
        &[
            "--dir",
            &folder,
            "--appendonly",
            "yes",
            "--appendfsync",
            "always",
        ],
        &["--unixsocket", &socket, "--repl-diskless-sync-delay", "0"],
    ]
    .concat();
    let before = {
        let server = Server::with_options(3, &own);
        let mut client = connect(server.address());
        let large = vec![b'x'; 20 << 20];
        say(&mut client, &[b"SET", b"large", &large]);
        for number in 0..5000 {
            let key = format!("key-{number}");
            client.queue_words(&["SET", &key, "value"]);
        }
        let replies = client.flush().expect("the server answers");
        assert!(replies.len() == 5000 && replies.iter().all(Reply::is_ok));
        assert_eq!(bytes(say(&mut client, &[b"GET", b"large"])), large);
        assert!(ask(&mut client, "SAVE").is_ok());
        let address = server.address();
        let replica = Server::with_options(2, &epoll);
        let mut follower = connect(replica.address());
        follow(&mut follower, address);
        assert!(ask(&mut client, "SET last 1").is_ok());
        assert_same(&mut client, &mut follower);
        let mut local = std::os::unix::net::UnixStream::connect(&socket)
            .expect("the server listens on the Unix socket");
        std::io::Write::write_all(&mut local, b"DBSIZE\r\n").expect("the server reads");
        let mut reply = [0; 7];
        std::io::Read::read_exact(&mut local, &mut reply).expect("the server answers");
        assert_eq!(&reply, b":5002\r\n");
        let before = digest(&mut client);
        server.kill();
        before
    };
    let server = Server::with_options(1, &own);
    let mut client = connect(server.address());
    until("it has loaded its data", || {
        !matches!(ask(&mut client, "PING"), Reply::Error(_))
    });
    assert_eq!(digest(&mut client), before);
}

/// Number of the machine's threads that wait for a disk: the median of a second.
fn threads_in_iowait() -> i64 {
    let sample = |_| {
        std::thread::sleep(std::time::Duration::from_millis(100));
        let stat = std::fs::read_to_string("/proc/stat").expect("procfs is mounted");
        let count = stat
            .lines()
            .find_map(|it| it.strip_prefix("procs_blocked "));
        count.and_then(|it| it.parse().ok()).expect("it is counted")
    };
    let mut samples: Vec<i64> = (0..11).map(sample).collect();
    samples.sort_unstable();
    samples[5]
}

#[test]
#[ignore = "starts the server"]
fn an_idle_server_does_not_count_as_waiting_for_a_disk() {
    let release = std::fs::read_to_string("/proc/sys/kernel/osrelease").expect("procfs is mounted");
    let version: Vec<u32> = release
        .split(['.', '-'])
        .map_while(|it| it.parse().ok())
        .collect();
    let backend = if version < vec![6, 15] {
        "epoll"
    } else {
        "auto"
    };
    let before = threads_in_iowait();
    let server = Server::with_options(48, &["--io-backend", backend]);
    ask(&mut connect(server.address()), "DBSIZE");
    let more = threads_in_iowait() - before;
    assert!(more < 24, "{more} more threads wait for a disk");
}

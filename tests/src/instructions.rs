//! Counts the instructions of a test, as a measure of work that does not depend on the machine's
//! load. Virtual machines rarely have the processor's counters, so the test runs under valgrind.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::real::{Scene, Server, binary};

/// Variable with the path of the tool's log. It is set for a test that runs under the tool.
const LOG: &str = "INSTRUCTIONS_LOG";

/// A tool contains valgrind's core and no C library, and lies at an address that programs avoid.
const BUILD: &str = "arch=$(pkg-config --variable=arch valgrind) && \
    cc -O2 -fno-stack-protector -fno-builtin -DVGO_linux -DVGA_$arch -DVGP_${arch}_linux \
    count.c -o count -static -nostdlib -u _start $(pkg-config --cflags --libs valgrind) \
    -Wl,-Ttext-segment=$(pkg-config --variable=valt_load_address valgrind)";

/// Calls `work` with a function that returns the instructions so far. For that, the ignored test
/// with the name `test` runs again in another process.
///
/// # Panics
/// If `work` panics, or valgrind, pkg-config or a C compiler is missing.
pub fn with_counter(test: &str, work: impl FnOnce(&dyn Fn() -> u64)) {
    let Some(log) = std::env::var_os(LOG) else {
        return run_under_tool(test);
    };
    let counter = Counter::open(log.as_ref(), "/proc/self");
    work(&|| counter.read());
}

/// The counter of a process that runs under the tool.
pub struct Counter {
    memory: File,
    address: u64,
}

impl Counter {
    fn open(log: &Path, proc_directory: &str) -> Self {
        let log = fs::read_to_string(log).expect("the tool has a log");
        let address = log
            .lines()
            .find_map(|line| line.strip_prefix("counter ")?.parse().ok());
        Counter {
            memory: File::open(format!("{proc_directory}/mem"))
                .expect("a process can read its own memory and that of its child"),
            address: address.expect("the tool has logged its counter"),
        }
    }

    /// The instructions so far.
    ///
    /// # Panics
    /// If the process has ended.
    pub fn read(&self) -> u64 {
        let mut bytes = [0; 8];
        self.memory
            .read_exact_at(&mut bytes, self.address)
            .expect("the counter is mapped");
        u64::from_le_bytes(bytes)
    }
}

/// Starts a server with one core under the tool, whose files go into `scene`.
///
/// # Panics
/// As [`with_counter`].
pub fn counted_server(scene: &Scene, options: &[&str]) -> (Server, Counter) {
    let mut command = tool(scene);
    command.arg(binary());
    // Valgrind emulates neither io_uring nor a changed title.
    let server = Server::by(
        command,
        1,
        &[
            &["--io-backend", "epoll", "--set-proc-title", "no"],
            options,
        ]
        .concat(),
    );
    let counter = Counter::open(scene.path("log").as_ref(), &server.proc_directory());
    (server, counter)
}

/// Builds the tool. The program to run is the next argument.
fn tool(scene: &Scene) -> Command {
    fs::write(scene.path("count.c"), include_str!("instructions.c")).expect("there is room");
    let built = Command::new("sh")
        .args(["-c", BUILD])
        .current_dir(scene.path(""))
        .status();
    assert!(
        built.is_ok_and(|it| it.success()),
        "this needs valgrind, pkg-config and cc"
    );
    let mut command = Command::new(scene.path("count"));
    command.args([
        "--tool=count",
        "--vgdb=no",
        &format!("--log-file={}", scene.path("log")),
    ]);
    // The program `valgrind` would set this, but starts only the tools in its own folder.
    command.env("VALGRIND_LAUNCHER", "valgrind");
    command
}

fn run_under_tool(test: &str) {
    let scene = Scene::new(test);
    let run = tool(&scene)
        .arg(std::env::current_exe().expect("the test has a path"))
        .args(["--ignored", "--nocapture", test])
        .env(LOG, scene.path("log"))
        .stderr(Stdio::inherit())
        .output();
    let report = run.expect("the tool starts").stdout;
    let report = String::from_utf8_lossy(&report);
    assert!(report.contains("ok. 1 passed"), "{report}");
}

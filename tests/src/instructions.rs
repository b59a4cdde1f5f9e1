//! Counts the instructions of a test, as a measure of work that does not depend on the machine's
//! load. Virtual machines rarely have the processor's counters, so the test runs under valgrind.

use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::process::{Command, Stdio};

use crate::real::Scene;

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
    let log = fs::read_to_string(log).expect("the tool has a log");
    let address = log
        .lines()
        .find_map(|it| it.strip_prefix("counter ")?.parse().ok());
    let address = address.expect("the tool has logged its counter");
    let memory = File::open("/proc/self/mem").expect("a process can read its memory");
    work(&|| {
        let mut bytes = [0; 8];
        memory
            .read_exact_at(&mut bytes, address)
            .expect("the counter is mapped");
        u64::from_le_bytes(bytes)
    });
}

fn run_under_tool(test: &str) {
    let scene = Scene::new(test);
    fs::write(scene.path("count.c"), include_str!("instructions.c")).expect("there is room");
    let built = Command::new("sh")
        .args(["-c", BUILD])
        .current_dir(scene.path(""))
        .status();
    assert!(
        built.is_ok_and(|it| it.success()),
        "this needs valgrind, pkg-config and cc"
    );
    let run = Command::new(scene.path("count"))
        .args([
            "--tool=count",
            "--vgdb=no",
            &format!("--log-file={}", scene.path("log")),
        ])
        .arg(std::env::current_exe().expect("the test has a path"))
        .args(["--ignored", "--nocapture", test])
        // The program `valgrind` would set this, but starts only the tools in its own folder.
        .env("VALGRIND_LAUNCHER", "valgrind")
        .env(LOG, scene.path("log"))
        .stderr(Stdio::inherit())
        .output();
    let report = run.expect("the tool starts").stdout;
    let report = String::from_utf8_lossy(&report);
    assert!(report.contains("ok. 1 passed"), "{report}");
}

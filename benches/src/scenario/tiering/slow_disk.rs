//! The latency of hot reads while other clients wait for a slow disk. A preloaded library delays the reads. That needs threads,
//! so the server runs on epoll, and the library refuses Linux AIO.

use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::peers::Peer;
use super::{HOT_KEYS, cold_keys, contestant, port_of, row};
use crate::Failure;
use crate::processors::{Processors, joined};
use crate::running::Running;
use crate::sample::median;
use crate::scenario::Plan;
use crate::table::Table;

const SLOW_READS: &str = r"
#define _GNU_SOURCE
#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>
__attribute__((constructor)) static void refuse_aio(void) {
    struct sock_filter steps[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_io_setup, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | ENOSYS),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog filter = { 4, steps };
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) || prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter)) _exit(1);
}
ssize_t pread64(int file, void *bytes, size_t count, off64_t offset) {
    usleep(5000);
    return syscall(SYS_pread64, file, bytes, count, offset);
}
";
/// Pause of the other clients between a reply and their next request.
const REST: Duration = Duration::from_millis(1);

/// Each has a name, options, and a command for each other client. `#` is a cold key; the reference lacks that client.
const CASES: [(&str, &[&str], &[&str]); 4] = [
    ("GET", &[], &["GET #"]),
    ("GET, with SCAN", &[], &["GET #", "SCAN 0"]),
    ("SETBIT, with SCAN", &[], &["SETBIT # 0 1", "SCAN 0"]),
    (
        "GET, with appendfsync always",
        &[
            "--appendonly",
            "yes",
            "--appendfsync",
            "always",
            "--auto-aof-rewrite-percentage",
            "0",
        ],
        &["GET #", "INCR counter"],
    ),
];

pub(super) fn run(plan: &Plan) -> Result<Table, Failure> {
    let mut table = Table::new(
        "p99 of a hot GET in us, beside reads of 5 ms",
        &["cold command", "with it", "without", "ratio"],
    );
    let peer = Peer::new()?;
    std::fs::write(peer.folder.join("slow.c"), SLOW_READS)?;
    let built = Command::new("cc")
        .args(["-shared", "-fPIC", "-o", "slow.so", "slow.c"])
        .current_dir(&peer.folder)
        .status();
    if !built.is_ok_and(|status| status.success()) {
        table.skip("a slow disk", &"cc can't build the library".into());
        return Ok(table);
    }
    let preload = format!("LD_PRELOAD={}", peer.folder.join("slow.so").display());
    for (name, options, commands) in CASES {
        let slowed = contestant(plan, true)?
            .with(&["--io-backend", "epoll"])
            .with(options)
            .under(&["env", &preload]);
        let server = Running::start(&slowed, 1, &Processors::one(0))?;
        port_of(&server).fill((0..plan.keys).chain(0..HOT_KEYS), Duration::ZERO)?;
        let mut keys = cold_keys(plan);
        let rounds = plan.in_turns(&[commands, &commands[1..]], |commands| {
            p99_beside(plan, &server, commands, &mut keys)
        })?;
        let both: Vec<f64> = rounds.into_iter().map(median).collect();
        table.row(row(name, [both[0], both[1], both[0] / both[1]]));
    }
    Ok(table)
}

fn p99_beside(
    plan: &Plan,
    server: &Running,
    commands: &[&str],
    keys: &mut impl Iterator<Item = u64>,
) -> Result<f64, Failure> {
    let (is_over, keys) = (
        AtomicBool::new(false),
        Vec::from_iter(keys.take(1 + plan.length.as_millis() as usize)),
    );
    let repeat = |command: &str| {
        let mut client = server.connect()?;
        for key in keys.iter().take_while(|_| !is_over.load(Ordering::Relaxed)) {
            let command = command.replace('#', &format!("key:{key:012}"));
            client.run(&Vec::from_iter(command.split(' ')))?;
            std::thread::sleep(REST);
        }
        Ok::<(), Failure>(())
    };
    std::thread::scope(|scope| {
        let others = Vec::from_iter(
            commands
                .iter()
                .map(|command| scope.spawn(|| repeat(command))),
        );
        let hot = port_of(server).read(1, &mut (0..HOT_KEYS).cycle(), plan.length);
        is_over.store(true, Ordering::Relaxed);
        others.into_iter().try_for_each(joined)?;
        Ok(hot?.p99)
    })
}

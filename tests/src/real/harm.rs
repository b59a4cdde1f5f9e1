//! Runs the binary with faults of the disk or restrictions of the system.

use std::io::{BufRead, BufReader};
use std::ops::RangeInclusive;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use super::program::binary;

/// Command for the binary with a user that is subject to file permissions. For root, the overriding capabilities are dropped.
///
/// # Panics
/// If there is no /proc.
pub fn bound_by_permissions() -> Command {
    let own = std::fs::metadata("/proc/self").expect("/proc/self exists");
    if own.uid() != 0 {
        return Command::new(binary());
    }
    let mut command = Command::new("setpriv");
    command.arg("--bounding-set=-dac_override,-dac_read_search");
    command.arg(binary());
    command
}

/// Command for the binary with resource limits that it can't raise, in the format of `prlimit`.
///
/// # Panics
/// If there is no /proc.
pub fn limited(limits: &[&str]) -> Command {
    let own = std::fs::metadata("/proc/self").expect("/proc/self exists");
    let mut command = Command::new("prlimit");
    command.args(limits);
    if own.uid() == 0 {
        command.args(["setpriv", "--bounding-set=-sys_resource,-ipc_lock"]);
    }
    command.arg(binary());
    command
}

/// C program that runs another one, with a filter that kills it when it sets priorities or processors, as
/// `SystemCallFilter=~@resources` of systemd does.
const FILTER: &str = r#"
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>
int main(int count, char **words) {
    struct sock_filter steps[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_setpriority, 2, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_sched_setaffinity, 1, 0),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_KILL_PROCESS),
    };
    struct sock_fprog filter = { 5, steps };
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) || prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter)) return 1;
    return execv(words[1], words + 1);
}
"#;

/// C program that runs another one, with a filter that refuses the system calls from `FIRST` to `LAST` with the error number in
/// the first argument, as seccomp profiles of containers do.
const REFUSAL: &str = r#"
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>
int main(int count, char **words) {
    struct sock_filter steps[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JGE | BPF_K, FIRST, 0, 1),
        BPF_JUMP(BPF_JMP | BPF_JGT | BPF_K, LAST, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | atoi(words[1])),
    };
    struct sock_fprog filter = { 5, steps };
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) || prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter)) return 1;
    return execv(words[2], words + 2);
}
"#;

/// Command for the binary with io_uring calls that fail with this error number. Temporary files are created in `folder`.
///
/// # Panics
/// If there is no C compiler.
pub fn without_io_uring(folder: &Path, errno: i32) -> Command {
    refusing(folder, "io_uring_setup"..="io_uring_register", errno)
}

/// As [`without_io_uring`], for the system calls with these names and those numbered between them.
///
/// # Panics
/// If there is no C compiler.
pub fn refusing(folder: &Path, calls: RangeInclusive<&str>, errno: i32) -> Command {
    let (first, last) = calls.into_inner();
    let program = format!("#define FIRST SYS_{first}\n#define LAST SYS_{last}\n{REFUSAL}");
    let mut command = Command::new(built(&program, folder));
    command.arg(errno.to_string()).arg(binary());
    command
}

/// Command for the binary with a system call filter. Temporary files are created in `folder`.
///
/// # Panics
/// If there is no C compiler.
pub fn filtered(folder: &Path) -> Command {
    let mut command = Command::new(built(FILTER, folder));
    command.arg(binary());
    command
}

/// Command for the binary under `ulimit -v`.
pub fn with_address_space(mebibytes: u64) -> Command {
    let mut command = Command::new("prlimit");
    command.arg(format!("--as={}", mebibytes << 20));
    command.arg(binary());
    command
}

/// Builds a C program in `folder`.
fn built(text: &str, folder: &Path) -> PathBuf {
    let (source, program) = (folder.join("filter.c"), folder.join("filter"));
    std::fs::write(&source, text).expect("the file can be written");
    let built = Command::new("cc")
        .arg("-o")
        .args([&program, &source])
        .status();
    assert!(
        built.is_ok_and(|status| status.success()),
        "cc cannot build the program"
    );
    program
}

/// C library whose sync functions fail while the file `fault` exists.
const FAULTY_SYNCS: &str = r#"
#define _GNU_SOURCE
#include <errno.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>
static int sync_by(long call, int file) {
    if (access(getenv("FAULT"), F_OK) == 0) { errno = EIO; return -1; }
    return syscall(call, file);
}
int fsync(int file) { return sync_by(SYS_fsync, file); }
int fdatasync(int file) { return sync_by(SYS_fdatasync, file); }
"#;

/// Command for the binary with syncs that fail while the file `fault` exists. Temporary files are created in `folder`.
///
/// # Panics
/// If there is no C compiler.
pub fn with_faulty_syncs(folder: &Path, fault: &Path) -> Command {
    with_library(FAULTY_SYNCS, folder, fault)
}

/// C library that refuses all locks, as NFS does without its lock manager.
const NO_LOCKS: &str = r#"
#define _GNU_SOURCE
#include <errno.h>
#include <linux/fcntl.h>
#include <sys/syscall.h>
long syscall(long, ...);
int flock(int file, int how) { errno = ENOLCK; return -1; }
int fcntl(int file, int command, long argument) {
    if (command == F_OFD_SETLK) { errno = ENOLCK; return -1; }
    return syscall(SYS_fcntl, file, command, argument);
}
"#;

/// Command for the binary on a file system without locks. Temporary files are created in `folder`.
///
/// # Panics
/// If there is no C compiler.
pub fn without_locks(folder: &Path) -> Command {
    with_library(NO_LOCKS, folder, &folder.join("unused"))
}

/// C library that counts syncs and renames. At number `STEP` it creates the file `fault`, and kills the process.
const KILL_AT_STEP: &str = r#"
#define _GNU_SOURCE
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>
static void step(void) {
    static _Atomic int steps;
    if (steps++ == atoi(getenv("STEP"))) { creat(getenv("FAULT"), 0600); raise(SIGKILL); }
}
int fsync(int file) { step(); return syscall(SYS_fsync, file); }
int fdatasync(int file) { step(); return syscall(SYS_fdatasync, file); }
int rename(const char *from, const char *to) { step(); return syscall(SYS_renameat2, AT_FDCWD, from, AT_FDCWD, to, 0); }
"#;

/// Command for the binary that is killed after this number of syncs and renames. The file `fault` exists from then on.
///
/// # Panics
/// If there is no C compiler.
pub fn killed_after(steps: usize, folder: &Path, fault: &Path) -> Command {
    let mut command = with_library(KILL_AT_STEP, folder, fault);
    command.env("STEP", steps.to_string());
    command
}

/// Command for the binary with functions that replace those of the system.
fn with_library(program: &str, folder: &Path, fault: &Path) -> Command {
    let (source, library): (PathBuf, PathBuf) = (folder.join("fault.c"), folder.join("fault.so"));
    std::fs::write(&source, program).expect("the file can be written");
    let built = Command::new("cc")
        .args(["-shared", "-fPIC", "-o"])
        .args([&library, &source])
        .status();
    assert!(
        built.is_ok_and(|status| status.success()),
        "cc cannot build the library"
    );
    let mut command = Command::new(binary());
    command.env("LD_PRELOAD", &library).env("FAULT", fault);
    command
}

/// C library that limits large writes to files to 5 MB/s while the file `fault` exists.
const SLOW_WRITES: &str = r#"
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>
ssize_t write(int file, const void *bytes, size_t count) {
    struct stat status;
    if (count > 4096 && access(getenv("FAULT"), F_OK) == 0 && fstat(file, &status) == 0 && S_ISREG(status.st_mode))
        usleep(count / 5);
    return syscall(SYS_write, file, bytes, count);
}
"#;

/// Command for the binary with slow writes while the file `fault` exists. Temporary files are created in `folder`.
///
/// # Panics
/// If there is no C compiler.
pub fn with_slow_writes(folder: &Path, fault: &Path) -> Command {
    with_library(SLOW_WRITES, folder, fault)
}

/// C library whose large writes to files wait while the file `fault` exists.
const HANGING_WRITES: &str = r#"
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>
ssize_t write(int file, const void *bytes, size_t count) {
    struct stat status;
    if (count > 4096 && fstat(file, &status) == 0 && S_ISREG(status.st_mode))
        while (access(getenv("FAULT"), F_OK) == 0) usleep(1000);
    return syscall(SYS_write, file, bytes, count);
}
"#;

/// Command for the binary whose large writes wait while the file `fault` exists. Temporary files are created in `folder`.
///
/// # Panics
/// If there is no C compiler.
pub fn with_hanging_writes(folder: &Path, fault: &Path) -> Command {
    with_library(HANGING_WRITES, folder, fault)
}

/// C program that suspends a thread of another process for an hour. The thread continues when this program ends.
const SUSPEND: &str = r#"
#include <stdio.h>
#include <stdlib.h>
#include <sys/ptrace.h>
#include <sys/wait.h>
#include <unistd.h>
int main(int count, char **words) {
    pid_t thread = atoi(words[1]);
    if (ptrace(PTRACE_SEIZE, thread, 0, 0) || ptrace(PTRACE_INTERRUPT, thread, 0, 0)) return 1;
    if (waitpid(thread, 0, __WALL) != thread) return 1;
    puts("suspended");
    fflush(stdout);
    return sleep(3600);
}
"#;

/// A suspended thread, which continues when this is dropped.
pub struct Suspended(Child);

/// Suspends one thread of a process. Temporary files are created in `folder`.
///
/// # Panics
/// If there is no C compiler, or the system does not allow to trace the thread.
pub fn suspend(thread: u32, folder: &Path) -> Suspended {
    let mut command = Command::new(built(SUSPEND, folder));
    command.arg(thread.to_string()).stdout(Stdio::piped());
    let mut child = command.spawn().expect("the program was built");
    let mut line = String::new();
    let out = child.stdout.take().expect("it is a pipe");
    let read = BufReader::new(out).read_line(&mut line);
    assert!(
        read.is_ok() && line == "suspended\n",
        "thread {thread} can't be traced"
    );
    Suspended(child)
}

impl Drop for Suspended {
    fn drop(&mut self) {
        // The program may have ended by itself.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// C library that refuses rings to the cores with odd numbers, as a kernel does once the locked memory is used up. Not all kernels
/// charge rings to that limit.
const FEW_RINGS: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
static long (*real)(long, ...);
long syscall(long number, long a, long b, long c, long d, long e, long f) {
    char name[16];
    int core;
    if (number == SYS_io_uring_setup && !prctl(PR_GET_NAME, name) && sscanf(name, "darter-%d", &core) == 1 && core % 2) {
        errno = ENOMEM;
        return -1;
    }
    if (!real) real = dlsym(RTLD_NEXT, "syscall");
    return real(number, a, b, c, d, e, f);
}
"#;

/// Command for the binary in which every second core gets no ring. Temporary files are created in `folder`.
///
/// # Panics
/// If there is no C compiler.
pub fn with_few_rings(folder: &Path) -> Command {
    with_library(FEW_RINGS, folder, folder)
}

/// C library whose writes at an offset wait while the file `fault` exists. Only the tier writes in this way.
const HANGING_TIER: &str = r#"
#define _GNU_SOURCE
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>
ssize_t pwrite64(int file, const void *bytes, size_t count, off64_t offset) {
    while (access(getenv("FAULT"), F_OK) == 0) usleep(1000);
    return syscall(SYS_pwrite64, file, bytes, count, offset);
}
"#;

/// Command for the binary whose tier writes nothing while the file `fault` exists. Temporary files are created in `folder`.
///
/// # Panics
/// If there is no C compiler.
pub fn with_hanging_tier(folder: &Path, fault: &Path) -> Command {
    with_library(HANGING_TIER, folder, fault)
}

//! Runs the server in the background, detached from the terminal.

use std::fs::OpenOptions;
use std::io;
use std::os::fd::AsRawFd;

/// Continues in a child process with its own session and no terminal; the parent exits with status 0.
///
/// Afterwards standard input, output and error refer to `/dev/null`. The process must have a single thread.
///
/// # Errors
/// The process can't be forked; nothing has changed.
pub fn daemonize() -> io::Result<()> {
    // SAFETY: the process has one thread (see the invariant of `launch`), so the child gets all locks in a usable state.
    match unsafe { libc::fork() } {
        -1 => return Err(io::Error::last_os_error()),
        0 => {}
        // SAFETY: ends the parent without running exit handlers, which now belong to the child.
        _ => unsafe { libc::_exit(0) },
    }
    // SAFETY: takes no arguments. It can't fail in a new child, which leads no process group.
    unsafe { libc::setsid() };
    detach_streams();
    Ok(())
}

/// Redirects the standard streams to `/dev/null`, if that exists.
fn detach_streams() {
    let Ok(null) = OpenOptions::new().read(true).write(true).open("/dev/null") else {
        return;
    };
    for stream in [libc::STDIN_FILENO, libc::STDOUT_FILENO, libc::STDERR_FILENO] {
        // SAFETY: `null` is open during the loop, and no Rust object owns the standard streams.
        unsafe { libc::dup2(null.as_raw_fd(), stream) };
    }
}

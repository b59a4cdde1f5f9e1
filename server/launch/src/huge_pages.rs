//! Transparent huge pages. Memory in units of 2 MiB makes copy-on-write and returning memory slow.

/// Disables huge pages for this process. Fails harmlessly on kernels without them.
pub fn turn_off() {
    // SAFETY: PR_SET_THP_DISABLE only reads its second argument and accesses no memory.
    let result = unsafe { libc::prctl(libc::PR_SET_THP_DISABLE, 1, 0, 0, 0) };
    if result != 0 {
        tracing::debug!(
            "Transparent huge pages stay on: {}",
            std::io::Error::last_os_error()
        );
    }
}

//! Log messages for syslog, in addition to the log file.

use config::topic::general::{General, SyslogFacility};
use std::ffi::CString;
use tracing::Level;

/// Opens the connection to syslog with the configured name and facility. To be called once.
pub(super) fn open(general: &General) {
    let facility = match general.syslog_facility {
        SyslogFacility::User => libc::LOG_USER,
        SyslogFacility::Local0 => libc::LOG_LOCAL0,
        SyslogFacility::Local1 => libc::LOG_LOCAL1,
        SyslogFacility::Local2 => libc::LOG_LOCAL2,
        SyslogFacility::Local3 => libc::LOG_LOCAL3,
        SyslogFacility::Local4 => libc::LOG_LOCAL4,
        SyslogFacility::Local5 => libc::LOG_LOCAL5,
        SyslogFacility::Local6 => libc::LOG_LOCAL6,
        SyslogFacility::Local7 => libc::LOG_LOCAL7,
    };
    let name = CString::new(general.syslog_ident.as_bytes()).unwrap_or_default();
    let options = libc::LOG_PID | libc::LOG_NDELAY | libc::LOG_NOWAIT;
    // SAFETY: the C library stores the pointer to the name, which is never freed.
    unsafe { libc::openlog(name.into_raw(), options, facility) };
}

/// Sends a message of one line.
pub(super) fn send(level: Level, message: &str) {
    let priority = match level {
        Level::TRACE => libc::LOG_DEBUG,
        Level::DEBUG => libc::LOG_INFO,
        Level::INFO => libc::LOG_NOTICE,
        Level::WARN | Level::ERROR => libc::LOG_WARNING,
    };
    if let Ok(message) = CString::new(message) {
        // SAFETY: both are zero-terminated strings that outlive the call; the format takes one argument.
        unsafe { libc::syslog(priority, c"%s".as_ptr(), message.as_ptr()) };
    }
}

//! Protection against cross-protocol scripting: a web page can make a browser send an HTTP request with Redis commands in its
//! body. A server that only answers the header lines with errors would go on and run these commands.

use super::Connection;
use crate::core::context::CoreContext;
use engine::command::args::Args;
use parking_lot::Mutex;
use runtime::clock::Instant;
use std::time::Duration;

/// Minimum time between two log messages about such connections, as a web page may open thousands of them.
const REPORT_PERIOD: Duration = Duration::from_secs(60);

/// True for a line of an HTTP request: `POST ..`, or the header `Host: ..`.
pub(super) fn is_http(args: &Args<'_>) -> bool {
    args.is(0, "post") || args.is(0, "host:")
}

/// True if the log may report another HTTP request at `now`. `last` is the time of the last report, and is updated.
fn may_report(last: &mut Option<Instant>, now: Instant) -> bool {
    let is_recent = last.is_some_and(|last| now.saturating_duration_since(last) < REPORT_PERIOD);
    if !is_recent {
        *last = Some(now);
    }
    !is_recent
}

/// Closes a connection that sends HTTP, without a reply. Its further input is ignored.
pub(super) fn refuse_http(context: &mut CoreContext, connection: &mut Connection) {
    static REPORTED: Mutex<Option<Instant>> = Mutex::new(None);
    let mut reported = REPORTED.lock();
    if may_report(&mut reported, Instant::now()) {
        tracing::warn!(
            client = connection.id, peer = %connection.socket.peer, "Possible SECURITY ATTACK detected: {} sent a POST or Host: line, as a browser does when a web page makes it \
             send commands to this server (cross-protocol scripting). The connection is closed.",
            connection.socket.peer
        );
    }
    context.close_when_sent(connection);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_report_a_minute() {
        let (start, mut last) = (Instant::now(), None);
        assert!(may_report(&mut last, start));
        assert!(!may_report(&mut last, start + REPORT_PERIOD / 2));
        assert!(may_report(&mut last, start + REPORT_PERIOD));
        assert!(!may_report(&mut last, start + REPORT_PERIOD * 3 / 2));
    }
}

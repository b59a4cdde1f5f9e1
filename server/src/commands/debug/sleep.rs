//! DEBUG SLEEP: blocks all cores and the cluster bus, as Redis blocks its only thread.

use std::time::Duration;

use engine::command::args::Args;
use engine::resp::reply::ReplyWriter;

use super::Done;
use crate::commands::context::SessionContext;

/// DEBUG SLEEP seconds. Every core sleeps at the same position in the global order.
pub(super) fn sleep(
    context: &mut SessionContext<'_>,
    args: &Args<'_>,
    _: &mut ReplyWriter<'_>,
) -> Done {
    let time = time(args.at(2));
    Ok(context.ask_all(
        move |core| {
            let _silence = core.process.cluster.as_ref().map(|bus| bus.silence());
            std::thread::sleep(time);
        },
        |_, _, reply| {
            reply.ok();
            Ok(())
        },
    ))
}

/// Parses the seconds. Like Redis, treats invalid numbers as 0.
fn time(seconds: &[u8]) -> Duration {
    let seconds = std::str::from_utf8(seconds)
        .ok()
        .and_then(|text| text.parse().ok());
    Duration::try_from_secs_f64(seconds.unwrap_or(0.0)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_times_count_as_zero() {
        let times =
            [&b"0.25"[..], b"2", b"x", b"-1", b"nan", b""].map(|text| time(text).as_millis());
        assert_eq!(times, [250, 2000, 0, 0, 0, 0]);
    }
}

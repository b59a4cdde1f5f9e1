//! DEBUG SLEEP: blocks all cores and the cluster bus, as Redis blocks its only thread.

use crate::commands::call::{Call, Done, Handler};
use engine::command::args::Args;
use engine::command::head::{Head, Route};
use engine::command::spec::{Command, Join, Run, anything};
use engine::resp::reply::ReplyWriter;
use std::time::Duration;

/// DEBUG SLEEP seconds. Every core sleeps at the same position in the global order.
pub(super) fn sleep(call: &mut Call<'_>, args: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    let time = time(args.at(2));
    Ok(call.on_all_cores(move |core| {
        let cluster = &core.context.process.cluster;
        let _silence = cluster.as_ref().map(|bus| bus.silence());
        runtime::thread::sleep(time);
    }))
}

/// DEBUG SLEEP-ON-SHARDS seconds: sleeps as a command on data.
pub(super) const ON_SHARDS: Command = Command {
    run: Run::EveryShard {
        validate: anything,
        part: |_, args, reply| {
            runtime::thread::sleep(time(args.at(2)));
            reply.ok();
            Ok(())
        },
        join: Join::First,
    },
    ..super::row(
        Head::server("sleep-on-shards", Route::Local),
        &Handler(sleep),
        3,
        "Blocks all shards for some seconds",
    )
};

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

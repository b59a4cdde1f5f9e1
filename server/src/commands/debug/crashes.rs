//! DEBUG PANIC and DEBUG SEGFAULT: crash the server to test the crash report, see [`launch::crash`].

use crate::commands::call::{Call, Done};
use engine::command::args::Args;
use engine::resp::reply::ReplyWriter;
use launch::crash;

/// DEBUG PANIC
pub(super) fn panic(_: &mut Call<'_>, _: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    panic!("called by DEBUG PANIC");
}

/// DEBUG SEGFAULT
pub(super) fn fault(_: &mut Call<'_>, _: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    crash::fault();
    unreachable!("the fault ends the process")
}

//! Starts the server, or one of the command-line tools.

mod serve;
mod start;

use std::ffi::OsString;
use std::process::ExitCode;

fn main() -> ExitCode {
    config::identity::report_commit(env!("DARTER_COMMIT"));
    let mut words = std::env::args_os();
    let program = words.next().unwrap_or_default();
    let arguments: Vec<OsString> = words.collect();
    let register = || server::commands::register(&data_commands::rows());
    if let Some(status) = tools::run(&program, &arguments, register) {
        return status;
    }
    match start::launch(&program, arguments) {
        Ok(launched) => serve::serve(launched),
        Err(ended) => ended.report(),
    }
}

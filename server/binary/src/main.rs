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
    if let Some(title) = tools::title_without_passwords(&program, &arguments) {
        // SAFETY: no other thread has started, and this one only has copies of the arguments and variables.
        unsafe { launch::title::prepare(&program.to_string_lossy(), false) };
        launch::title::show_text(&title);
    }
    let register = || server::commands::register(&data_commands::rows());
    if let Some(status) = tools::run(&program, &arguments, register) {
        return status;
    }
    match start::launch(&program, arguments) {
        Ok(launched) => serve::serve(launched),
        Err(ended) => ended.report(),
    }
}

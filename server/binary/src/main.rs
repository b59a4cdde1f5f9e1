//! Starts the server, or one of the command-line tools.

use darter::{serve, start};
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
    let launched = start::configure(&program, arguments).and_then(|configured| {
        // SAFETY: no other thread has started, and this one only has copies of the arguments and variables.
        let prepared = unsafe { start::prepare_process(&program, &configured) }?;
        Ok((configured, prepared))
    });
    match launched {
        Ok((configured, mut prepared)) => serve::serve(configured, &mut prepared)
            .map_or_else(|ended| ended.report(), |()| ExitCode::SUCCESS),
        Err(ended) => ended.report(),
    }
}

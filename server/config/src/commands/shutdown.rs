//! The arguments of SHUTDOWN, which are those of `shutdown-on-sigterm`.

use crate::topic::general::{SaveOnSignal, SignalShutdown};
use engine::command::args::Args;
use engine::command::error::CommandError;

/// A parsed request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Request {
    /// Shuts the server down.
    End(SignalShutdown),
    /// Cancels a pending shutdown.
    Abort,
}

/// Parses the arguments.
pub fn read(args: &Args<'_>) -> Result<Request, CommandError> {
    let (mut save, mut nosave, mut now, mut force, mut abort) = (false, false, false, false, false);
    let mut failover = false;
    for word in args.skip(1).iter() {
        match word.to_ascii_lowercase().as_slice() {
            b"save" => save = true,
            b"nosave" => nosave = true,
            b"now" => now = true,
            b"force" => force = true,
            b"failover" => failover = true,
            b"abort" => abort = true,
            _ => return Err(CommandError::SYNTAX),
        }
    }
    let save_on = match (save, nosave) {
        (true, true) => return Err(CommandError::SYNTAX),
        (true, false) => SaveOnSignal::Save,
        (false, true) => SaveOnSignal::Nosave,
        (false, false) => SaveOnSignal::Default,
    };
    match abort {
        true if save || nosave || now || force || failover => Err(CommandError::SYNTAX),
        true => Ok(Request::Abort),
        false => Ok(Request::End(SignalShutdown {
            save: save_on,
            now,
            force,
            failover,
        })),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use engine::command::args::OwnedArgs;

    fn options(words: &str) -> Option<Request> {
        let args: OwnedArgs = words.split(' ').map(str::as_bytes).collect();
        read(&args.as_args()).ok()
    }

    #[test]
    fn conflicting_options_are_refused() {
        for good in [
            "shutdown",
            "shutdown NOSAVE now",
            "shutdown save FORCE now",
            "shutdown now now",
        ] {
            let is_end = matches!(options(good), Some(Request::End(_)));
            assert!(is_end, "{good}");
        }
        assert_eq!(options("shutdown abort"), Some(Request::Abort));
        for bad in [
            "shutdown later",
            "shutdown save nosave",
            "shutdown abort now",
            "shutdown nosave abort",
        ] {
            assert_eq!(options(bad), None, "{bad}");
        }
    }
}

//! Raises the limits of `ulimit`.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Raises a limit to `needed`, or as far as allowed. A higher limit stays.
///
/// # Errors
/// The resulting limit, which is lower than `needed`, and the reason.
pub fn raise(resource: Resource, needed: u64) -> Result<(), (u64, std::io::Error)> {
    let limit = getrlimit(resource);
    let Some(before) = limit.current.filter(|current| *current < needed) else {
        return Ok(());
    };
    let attempt = |current, maximum| {
        let current = Some(current);
        setrlimit(resource, Rlimit { current, maximum })
    };
    // Only privileged processes may raise the hard limit.
    let Err(error) = attempt(needed, limit.maximum.map(|hard| hard.max(needed))) else {
        return Ok(());
    };
    let allowed = limit.maximum.map_or(needed, |hard| hard.min(needed));
    match attempt(allowed, limit.maximum) {
        Ok(()) if allowed >= needed => Ok(()),
        Ok(()) => Err((allowed, error.into())),
        Err(_) => Err((before, error.into())),
    }
}

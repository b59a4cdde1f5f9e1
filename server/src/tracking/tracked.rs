//! Options with which a connection tracks keys (CLIENT TRACKING).

use super::delivery::Stale;
use super::overtaking::Overtaking;
use engine::session::client::tracking::Mode;

/// The client that receives the invalidations instead (REDIRECT).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Redirect {
    /// Its CLIENT ID.
    pub id: u64,
    /// True if an invalidation could not be sent because that client was disconnected.
    pub is_broken: bool,
}

/// Tracking options of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tracked {
    /// Redirected invalidations that wait until the client's stand-in has sent the earlier ones.
    pub(super) held: Vec<Stale>,
    /// Invalidations to repeat after the reply to a blocked read.
    pub(super) overtaking: Option<Box<Overtaking>>,
    /// Keys for which it gets invalidations.
    pub(super) mode: Mode,
    /// Approximate memory of the prefixes of `mode` in bytes.
    prefix_bytes: usize,
    /// True to get no invalidations for its own writes (NOLOOP).
    pub(crate) no_loop: bool,
    /// The client that receives its invalidations, if not itself.
    pub(super) redirect: Option<Redirect>,
}

impl Tracked {
    /// Options of CLIENT TRACKING ON.
    pub fn new(mode: Mode, no_loop: bool, redirect: Option<Redirect>) -> Self {
        const PLACE: usize = 64;
        Tracked {
            prefix_bytes: match &mode {
                Mode::Broadcast(prefixes) => {
                    prefixes.iter().map(|prefix| prefix.len() + PLACE).sum()
                }
                _ => 0,
            },
            held: Vec::new(),
            overtaking: None,
            mode,
            no_loop,
            redirect,
        }
    }

    /// Keys for which the client gets invalidations.
    pub fn mode(&self) -> &Mode {
        &self.mode
    }

    /// CLIENT ID of the client that receives the invalidations, 0 for the client itself.
    pub fn redirection(&self) -> u64 {
        self.redirect.map_or(0, |redirect| redirect.id)
    }

    /// Sets whether the keys of the next command are tracked (CLIENT CACHING). Returns false if the mode does not allow it.
    pub fn set_caching(&mut self, is_on: bool) -> bool {
        match (&mut self.mode, is_on) {
            (Mode::OptIn { caches: once }, true) | (Mode::OptOut { skips: once }, false) => {
                *once = true;
                true
            }
            _ => false,
        }
    }

    /// Names of the options for CLIENT TRACKINGINFO.
    pub fn flags(&self) -> Vec<&'static str> {
        let mut flags = vec!["on"];
        match self.mode {
            Mode::Reads => {}
            Mode::Broadcast(_) => flags.push("bcast"),
            Mode::OptIn { .. } => flags.push("optin"),
            Mode::OptOut { .. } => flags.push("optout"),
        }
        match self.mode {
            Mode::OptIn { caches: true } => flags.push("caching-yes"),
            Mode::OptOut { skips: true } => flags.push("caching-no"),
            _ => {}
        }
        if self.no_loop {
            flags.push("noloop");
        }
        if self.is_broken() {
            flags.push("broken_redirect");
        }
        flags
    }

    /// True if shards have to record the keys that the next command reads.
    pub fn remembers(&self) -> bool {
        match self.mode {
            Mode::Reads => true,
            Mode::OptIn { caches } => caches,
            Mode::OptOut { skips } => !skips,
            Mode::Broadcast(_) => false,
        }
    }

    /// True if CLIENT CACHING applies to the next command.
    pub fn is_after_caching(&self) -> bool {
        matches!(
            self.mode,
            Mode::OptIn { caches: true } | Mode::OptOut { skips: true }
        )
    }

    /// Ends the effect of CLIENT CACHING after one command.
    pub fn end_caching(&mut self) {
        match &mut self.mode {
            Mode::OptIn { caches: once } | Mode::OptOut { skips: once } => *once = false,
            Mode::Reads | Mode::Broadcast(_) => {}
        }
    }

    /// Tracked prefixes; empty unless the mode is `Broadcast`.
    pub fn prefixes(&self) -> impl Iterator<Item = &[u8]> {
        let prefixes = match &self.mode {
            Mode::Broadcast(prefixes) => Some(prefixes),
            _ => None,
        };
        prefixes.into_iter().flatten().map(|prefix| &**prefix)
    }

    /// Approximate memory in bytes, here and in the tables of shards.
    pub fn memory(&self) -> usize {
        size_of::<Self>() + self.prefix_bytes
    }

    /// True if it tracks prefixes.
    pub fn is_broadcast(&self) -> bool {
        matches!(self.mode, Mode::Broadcast(_))
    }

    /// True if the client it redirects to was found to be disconnected.
    pub fn is_broken(&self) -> bool {
        self.redirect.is_some_and(|redirect| redirect.is_broken)
    }
}

//! Pool of idle connections to other servers. Reuse makes it faster to move many keys with one MIGRATE each.

use super::options::MigrateOptions;
use super::target::Link;
use parking_lot::Mutex;
use runtime::clock::Instant;
use std::time::Duration;

/// Time after which an unused connection is closed.
const KEPT: Duration = Duration::from_secs(10);
/// Maximum number of idle connections.
const MOST: usize = 64;

/// An idle connection.
#[derive(Debug)]
struct Idle {
    /// Credentials with which the connection was used. Only a MIGRATE with the same credentials may reuse it, as it is logged
    /// in.
    login: Vec<Box<[u8]>>,
    is_encrypted: bool,
    link: Link,
    since: Instant,
}

/// Pool of idle connections, shared by all cores.
#[derive(Debug, Default)]
pub struct IdleLinks {
    idle: Mutex<Vec<Idle>>,
}

impl IdleLinks {
    /// Number of idle connections.
    pub fn count(&self) -> usize {
        self.idle.lock().len()
    }

    pub(super) fn take(&self, options: &MigrateOptions) -> Option<Link> {
        let mut idle = self.idle.lock();
        let suits = |idle: &Idle| {
            idle.link.address == options.address
                && idle.login == options.login
                && idle.is_encrypted == options.is_encrypted
        };
        let at = idle.iter().rposition(suits)?;
        Some(idle.remove(at).link)
    }

    pub(super) fn keep(&self, options: &MigrateOptions, link: Link) {
        let mut idle = self.idle.lock();
        if idle.len() == MOST {
            idle.remove(0);
        }
        idle.push(Idle {
            login: options.login.clone(),
            is_encrypted: options.is_encrypted,
            link,
            since: Instant::now(),
        });
    }

    /// Closes connections that have been idle for too long.
    pub fn close_unused(&self) {
        self.idle.lock().retain(|idle| idle.since.elapsed() < KEPT);
    }
}

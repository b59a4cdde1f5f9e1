//! Lets clients resume a session for `tls-session-cache-timeout` seconds: by a ticket, or in TLS 1.2 also by its ID.
//!
//! Keys of tickets and the cache are new with each configuration, so a client that only a former CA trusted can't return.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;
use rustls::ServerConfig;
use rustls::crypto::ring::Ticketer;
use rustls::server::{NoServerSessionStorage, ProducesTickets, StoresServerSessions};

use crate::config::topic::tls::Tls;
use crate::core::clock::steady_now;

/// Makes each connection a full handshake.
pub(super) fn disable(config: &mut ServerConfig) {
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
}

/// Applies the parameters `tls-session-*`.
///
/// # Errors
/// The system has no random numbers.
pub(super) fn configure(config: &mut ServerConfig, settings: &Tls) -> Result<(), rustls::Error> {
    if !settings.session_caching {
        disable(config);
        return Ok(());
    }
    let sessions = Arc::new(Sessions::new(settings)?);
    (config.ticketer, config.session_storage) = (sessions.clone(), sessions);
    Ok(())
}

/// The ticketer and the cache of rustls have no settable lifetime, so each stored session begins with the time of its end.
#[derive(Debug)]
struct Sessions {
    keys: Arc<dyn ProducesTickets>,
    /// Seconds.
    lifetime: u32,
    /// Largest number of sessions in the cache; 0 for no limit.
    size: u32,
    cache: Mutex<Cache>,
}

#[derive(Debug, Default)]
struct Cache {
    by_id: HashMap<Vec<u8>, Vec<u8>>,
    /// IDs, the oldest first.
    order: VecDeque<Vec<u8>>,
}

impl Sessions {
    fn new(settings: &Tls) -> Result<Self, rustls::Error> {
        let keys = Ticketer::new()?;
        Ok(Sessions {
            lifetime: settings.session_cache_timeout.min(keys.lifetime()),
            size: settings.session_cache_size,
            cache: Mutex::default(),
            keys,
        })
    }

    fn dated(&self, session: &[u8]) -> Vec<u8> {
        let end = steady_now().0 + i64::from(self.lifetime) * 1000;
        [&end.to_be_bytes(), session].concat()
    }
}

fn unless_expired(dated: &[u8]) -> Option<&[u8]> {
    let (end, session) = dated.split_first_chunk()?;
    (steady_now().0 < i64::from_be_bytes(*end)).then_some(session)
}

impl ProducesTickets for Sessions {
    fn enabled(&self) -> bool {
        true
    }

    fn lifetime(&self) -> u32 {
        self.lifetime
    }

    fn encrypt(&self, session: &[u8]) -> Option<Vec<u8>> {
        self.keys.encrypt(&self.dated(session))
    }

    fn decrypt(&self, ticket: &[u8]) -> Option<Vec<u8>> {
        unless_expired(&self.keys.decrypt(ticket)?).map(Vec::from)
    }
}

impl StoresServerSessions for Sessions {
    fn put(&self, id: Vec<u8>, session: Vec<u8>) -> bool {
        let Cache { by_id, order } = &mut *self.cache.lock();
        while let Some(oldest) = order.front()
            && (order.len() == self.size as usize
                || by_id
                    .get(oldest)
                    .and_then(|it| unless_expired(it))
                    .is_none())
        {
            by_id.remove(oldest);
            order.pop_front();
        }
        order.push_back(id.clone());
        by_id.insert(id, self.dated(&session));
        true
    }

    fn get(&self, id: &[u8]) -> Option<Vec<u8>> {
        unless_expired(self.cache.lock().by_id.get(id)?).map(Vec::from)
    }

    fn take(&self, id: &[u8]) -> Option<Vec<u8>> {
        unless_expired(&self.cache.lock().by_id.remove(id)?).map(Vec::from)
    }

    fn can_cache(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sessions with the IDs 0 to 2 in their cache.
    fn sessions(session_cache_size: u32, session_cache_timeout: u32) -> Sessions {
        let sessions = Sessions::new(&Tls {
            session_cache_size,
            session_cache_timeout,
            ..Tls::default()
        })
        .unwrap();
        (0..3).for_each(|id| assert!(sessions.put(vec![id], vec![id])));
        sessions
    }

    #[test]
    fn a_full_cache_drops_its_oldest_session() {
        let limited = sessions(2, 300);
        assert_eq!(
            [limited.get(&[0]), limited.get(&[1])],
            [None, Some(vec![1])]
        );
        assert_eq!(sessions(0, 300).get(&[0]), Some(vec![0]));
    }

    #[test]
    fn no_session_lasts_longer_than_twelve_hours() {
        assert_eq!(sessions(0, u32::MAX).lifetime(), 12 * 3600);
    }

    #[test]
    fn expired_sessions_are_neither_resumed_nor_kept() {
        for (seconds, expected, kept) in [(300, Some(vec![2]), 3), (0, None, 1)] {
            let sessions = sessions(0, seconds);
            assert_eq!(sessions.decrypt(&sessions.encrypt(&[2]).unwrap()), expected);
            assert_eq!(sessions.get(&[2]), expected);
            assert_eq!(sessions.cache.lock().by_id.len(), kept);
        }
    }
}

//! Lets clients resume a session for `tls-session-cache-timeout` seconds: by a ticket, or in TLS 1.2 also by its ID.
//!
//! Keys of tickets and the cache are new with each configuration, so a client that only a former CA trusted can't return.
//!
//! Invariant: a resumption never extends a session, and no session outlasts the client's chain.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};

use parking_lot::Mutex;
use rustls::ServerConfig;
use rustls::crypto::aws_lc_rs::Ticketer;
use rustls::server::{NoServerSessionStorage, ProducesTickets, StoresServerSessions};

use config::topic::tls::Tls;
use engine::time::SteadyMillis;

/// Lets a connection resume and store a session. Without one, it is always a full handshake.
pub(super) fn configure(config: &mut ServerConfig, session: Option<Arc<Resumable>>) {
    match session {
        Some(session) => (config.ticketer, config.session_storage) = (session.clone(), session),
        None => {
            config.session_storage = Arc::new(NoServerSessionStorage {});
            config.send_tls13_tickets = 0;
        }
    }
}

/// The ticketer and the cache of rustls have no settable lifetime, so each stored session begins with the time of its end.
#[derive(Debug)]
pub(super) struct Sessions {
    keys: Arc<dyn ProducesTickets>,
    /// Seconds.
    lifetime: u32,
    /// Largest number of sessions in the cache; 0 for no limit.
    size: u32,
    cache: Mutex<Cache>,
    now: fn() -> SteadyMillis,
}

#[derive(Debug, Default)]
struct Cache {
    by_id: HashMap<Vec<u8>, Vec<u8>>,
    /// IDs, the oldest first.
    order: VecDeque<Vec<u8>>,
}

impl Sessions {
    pub(super) fn new(settings: &Tls, now: fn() -> SteadyMillis) -> Result<Self, rustls::Error> {
        let keys = Ticketer::new()?;
        Ok(Sessions {
            lifetime: settings.session_cache_timeout.min(keys.lifetime()),
            size: settings.session_cache_size,
            cache: Mutex::default(),
            keys,
            now,
        })
    }

    fn unless_expired<'d>(&self, dated: &'d [u8]) -> Option<(i64, &'d [u8])> {
        let (end, session) = dated.split_first_chunk()?;
        let end = i64::from_be_bytes(*end);
        ((self.now)().0 < end).then_some((end, session))
    }

    /// Begins the session of a new connection.
    pub(super) fn begin(self: &Arc<Self>) -> Arc<Resumable> {
        let session = Resumable {
            all: self.clone(),
            end: AtomicI64::new(i64::MAX),
        };
        session.end_within(self.lifetime.into());
        Arc::new(session)
    }
}

/// The session of one connection, during its handshake.
#[derive(Debug)]
pub(super) struct Resumable {
    all: Arc<Sessions>,
    /// Steady time in milliseconds until which the client may resume it.
    end: AtomicI64,
}

impl Resumable {
    pub(super) fn end_within(&self, seconds: i64) {
        self.end
            .fetch_min((self.all.now)().0 + seconds * 1000, Relaxed);
    }

    fn dated(&self, session: &[u8]) -> Vec<u8> {
        [&self.end.load(Relaxed).to_be_bytes(), session].concat()
    }

    /// Continues a stored session. New tickets inherit its end.
    fn resume(&self, dated: &[u8]) -> Option<Vec<u8>> {
        let (end, session) = self.all.unless_expired(dated)?;
        self.end.fetch_min(end, Relaxed);
        Some(session.to_vec())
    }
}

impl ProducesTickets for Resumable {
    fn enabled(&self) -> bool {
        true
    }

    fn lifetime(&self) -> u32 {
        let millis = self.end.load(Relaxed) - (self.all.now)().0;
        u32::try_from(millis).unwrap_or(0).div_ceil(1000)
    }

    fn encrypt(&self, session: &[u8]) -> Option<Vec<u8>> {
        self.all.keys.encrypt(&self.dated(session))
    }

    fn decrypt(&self, ticket: &[u8]) -> Option<Vec<u8>> {
        self.resume(&self.all.keys.decrypt(ticket)?)
    }
}

impl StoresServerSessions for Resumable {
    fn put(&self, id: Vec<u8>, session: Vec<u8>) -> bool {
        let Cache { by_id, order } = &mut *self.all.cache.lock();
        while let Some(oldest) = order.front()
            && (order.len() == self.all.size as usize
                || by_id
                    .get(oldest)
                    .and_then(|it| self.all.unless_expired(it))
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
        self.resume(self.all.cache.lock().by_id.get(id)?)
    }

    fn take(&self, id: &[u8]) -> Option<Vec<u8>> {
        self.resume(&self.all.cache.lock().by_id.remove(id)?)
    }

    fn can_cache(&self) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sessions with the IDs 0 to 2 in their cache.
    fn sessions(session_cache_size: u32, session_cache_timeout: u32) -> Arc<Resumable> {
        let settings = Tls {
            session_cache_size,
            session_cache_timeout,
            ..Tls::default()
        };
        let sessions = Sessions::new(&settings, || SteadyMillis(1000)).unwrap();
        let sessions = Arc::new(sessions).begin();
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
        assert_eq!(sessions(0, u32::MAX).all.lifetime, 12 * 3600);
    }

    #[test]
    fn a_renewed_ticket_ends_with_the_first_one() {
        let first = sessions(0, 300);
        first.end_within(100);
        let [second, third] = [first.all.begin(), first.all.begin()];
        second.decrypt(&first.encrypt(&[1]).unwrap()).unwrap();
        third.decrypt(&second.encrypt(&[2]).unwrap()).unwrap();
        assert_eq!(third.end.load(Relaxed), first.end.load(Relaxed));
        assert!(third.lifetime() <= 100);
    }

    #[test]
    fn expired_sessions_are_neither_resumed_nor_kept() {
        for (seconds, expected, kept) in [(300, Some(vec![2]), 3), (0, None, 1)] {
            let sessions = sessions(0, seconds);
            assert_eq!(sessions.decrypt(&sessions.encrypt(&[2]).unwrap()), expected);
            assert_eq!(sessions.get(&[2]), expected);
            assert_eq!(sessions.all.cache.lock().by_id.len(), kept);
        }
    }
}

//! The current certificates, and their renewal when the files change. Established connections keep their sessions.
//!
//! Invariant: a renewal replaces only the contexts from which it has begun, so it never undoes a later CONFIG SET.

use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use parking_lot::Mutex;
use runtime::clock::Instant;
use runtime::threads::Threads;
use runtime::tls::Session;

use crate::Contexts;
use config::Settings;
use runtime::clock::unix_now;

const DAY: Duration = Duration::from_secs(24 * 60 * 60);
/// Number of days before the end of a certificate from which the log warns, once a day.
pub const WARNING_DAYS: i64 = 14;

/// Access to the current certificates, from any thread. Clones share them.
#[derive(Clone, Default)]
pub struct Certificates(Arc<Mutex<Option<Current>>>);

struct Current {
    contexts: Arc<Contexts>,
    /// End of the last check of the files; None during one.
    checked: Option<Instant>,
    /// The reason why that check has failed.
    failure: Option<String>,
    /// Last check of the expiry.
    warned: Option<Instant>,
}

impl Current {
    fn new(contexts: Contexts) -> Self {
        Current {
            contexts: Arc::new(contexts),
            checked: Some(Instant::now()),
            failure: None,
            warned: None,
        }
    }
}

impl Certificates {
    /// Loads the certificates at the start.
    ///
    /// # Errors
    /// The final message for the operator.
    pub fn load(settings: &Settings) -> Result<Self, String> {
        let contexts = Contexts::load(&settings.tls, settings.cluster.enabled)
            .map_err(|why| format!("Failed to configure TLS. {why}"))?;
        Ok(Certificates(Arc::new(Mutex::new(
            contexts.map(Current::new),
        ))))
    }

    /// Loads the contexts for changed parameters, without using them yet.
    ///
    /// # Errors
    /// The message for the operator.
    pub fn prepare(&self, settings: &Settings) -> Result<Option<Contexts>, String> {
        let next = Contexts::load(&settings.tls, settings.cluster.enabled)?;
        if let (Ok(current), Some(next)) = (self.contexts(), &next) {
            current.check_successor(next)?;
        }
        Ok(next)
    }

    /// Sets the contexts of all new connections.
    pub fn replace(&self, contexts: Option<Contexts>) {
        *self.0.lock() = contexts.map(Current::new);
    }

    /// The contexts of new connections.
    ///
    /// # Errors
    /// TLS is off.
    pub fn contexts(&self) -> io::Result<Arc<Contexts>> {
        let contexts = self.0.lock().as_ref().map(|it| it.contexts.clone());
        contexts.ok_or_else(|| io::Error::other("TLS is not configured"))
    }

    /// Begins the session of a connection to `host`, if that `is_encrypted`.
    ///
    /// # Errors
    /// TLS was turned off meanwhile.
    pub fn session_if(&self, is_encrypted: bool, host: &str) -> io::Result<Option<Box<Session>>> {
        is_encrypted
            .then(|| self.contexts()?.connector.session(host))
            .transpose()
    }

    /// The current `tls-replication`, for threads that have no settings.
    pub fn encrypts_replication(&self) -> bool {
        self.contexts().is_ok_and(|it| it.settings.replication)
    }

    /// Each certificate by its name, with the number of seconds until it expires.
    pub fn remaining(&self) -> Vec<(&'static str, i64)> {
        let (contexts, now) = (self.contexts(), unix_now().seconds());
        let expiries = contexts.iter().flat_map(|it| &it.expiries);
        expiries.map(|(name, end)| (*name, end - now)).collect()
    }

    /// True if the files have changed, but can't be used.
    pub fn has_renewal_failed(&self) -> bool {
        self.0
            .lock()
            .as_ref()
            .is_some_and(|it| it.failure.is_some())
    }

    /// Checks the expiry once a day, and the files every `tls-auto-reload-interval` seconds, on a thread.
    pub fn check_if_due(&self, settings: &Settings, threads: &Arc<Threads>) {
        self.warn_of_expiry(settings);
        let interval = Duration::from_secs(settings.tls.auto_reload_interval.into());
        let Some(contexts) = self.begin_check(interval) else {
            return;
        };
        let (certificates, shared, checked) = (self.clone(), threads.clone(), contexts.clone());
        let started = threads.workers.run(move || {
            shared.allocations.note_thread();
            certificates.end_check(&checked, checked.renewed());
        });
        if let Err(error) = started {
            self.end_check(&contexts, Err(format!("Can't start a thread: {error}")));
        }
    }

    fn warn_of_expiry(&self, settings: &Settings) {
        let is_due = |it: &&mut Current| it.warned.is_none_or(|at| at.elapsed() >= DAY);
        match self.0.lock().as_mut().filter(is_due) {
            Some(current) => current.warned = Some(Instant::now()),
            None => return,
        }
        for (name, seconds) in self.remaining() {
            let file = match name {
                "server" => &settings.tls.cert_file,
                "client" => &settings.tls.client_cert_file,
                _ => &settings.tls.ca_cert_file,
            };
            let file = file.as_ref().map(ToString::to_string);
            match seconds.div_euclid(3600) {
                ..0 => tracing::warn!(
                    file,
                    "The TLS {name} certificate has expired, so peers refuse new connections: renew it"
                ),
                hours if hours < 24 * WARNING_DAYS => {
                    tracing::warn!(
                        file,
                        "The TLS {name} certificate expires in {hours} hours: renew it"
                    )
                }
                _ => {}
            }
        }
    }

    /// Returns the contexts whose files have to be checked now.
    fn begin_check(&self, interval: Duration) -> Option<Arc<Contexts>> {
        let mut current = self.0.lock();
        let current = current.as_mut().filter(|_| !interval.is_zero())?;
        current.checked.take_if(|at| at.elapsed() >= interval)?;
        Some(current.contexts.clone())
    }

    fn end_check(&self, checked: &Arc<Contexts>, renewed: Result<Option<Contexts>, String>) {
        let mut current = self.0.lock();
        let Some(current) = current
            .as_mut()
            .filter(|it| Arc::ptr_eq(&it.contexts, checked))
        else {
            return;
        };
        current.checked = Some(Instant::now());
        let logged = current.failure.take();
        match renewed {
            Ok(None) => {}
            Ok(Some(contexts)) => {
                *current = Current::new(contexts);
                tracing::info!("The TLS files have changed: new connections use them");
            }
            Err(why) => {
                if logged.as_ref() != Some(&why) {
                    tracing::warn!(
                        "The TLS files have changed, but the former ones stay in use. {why}"
                    );
                }
                current.failure = Some(why);
            }
        }
    }
}

impl fmt::Debug for Certificates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Certificates").finish_non_exhaustive()
    }
}

//! Questions after the start, by which the server corrects its role.
//!
//! The first answer may be missing or old: a Sentinel may start slowly, and one that was set up anew names the first primary of the
//! group until it hears of later ones. So the server keeps asking for a while, until a client or a Sentinel sets its role.
//! It asks for longer if it needs the list of the replicas, to compare its data with theirs.

use super::{Inquiry, Named, PAUSE, ask_all, is_named, names_another};
use crate::login::{Login, Peer, shown};
use config::Settings;
use config::topic::replication::Primary;
use runtime::clock::Instant;
use std::time::Duration;

/// Pause between two questions to the Sentinels.
const PERIOD: Duration = Duration::from_millis(500);
/// Time after the first answer in which the Sentinels are asked again.
const WATCH: Duration = Duration::from_secs(60);
/// Longest wait for the primary's run ID. If the address leads here, this server answers at once.
const RUN_ID_TIMEOUT: Duration = Duration::from_secs(10);

/// A later answer of the Sentinels.
pub struct Answer {
    /// The primary that they name.
    pub named: Named,
    /// True if the answer is news, and names this server.
    pub is_own: bool,
}

impl Inquiry {
    /// Begins the time in which the Sentinels are asked again. Returns the primary that this server follows.
    pub fn begin_watch(&mut self) -> Option<Named> {
        self.answered = Instant::now();
        // Without an answer this is the primary of the configuration.
        let configured = Named {
            epoch: 0,
            primary: self.role.clone()?,
            census: Default::default(),
            has_majority: false,
        };
        Some(self.named.clone().unwrap_or(configured))
    }

    /// True until that time is over.
    pub fn is_early(&self) -> bool {
        self.named.is_none() || self.answered.elapsed() < WATCH
    }

    /// Waits a moment, and asks the Sentinels again. Blocks.
    pub fn ask_again(&self, settings: &Settings) -> Option<Answer> {
        runtime::thread::sleep(PERIOD);
        let named = ask_all(&self.sentinels).ok()?;
        let is_own = self.is_news(&named) && is_named(&named, settings);
        Some(Answer { named, is_own })
    }

    /// Records an answer. Returns true if that has changed [`Inquiry::role`]; to that of the primary only if `may_lead`.
    pub fn take_answer(&mut self, Answer { named, is_own }: &Answer, may_lead: bool) -> bool {
        let role = (!is_own).then(|| named.primary.clone());
        let changes = self.is_news(named) && role != self.role && (role.is_some() || may_lead);
        if changes {
            let (primary, group) = (shown(&named.primary), self.group());
            tracing::info!(peer = %primary, "Sentinel names {primary} as the primary of {group}");
            self.role = role;
        }
        match &self.named {
            Some(known) if known.epoch > named.epoch => return changes,
            Some(_) => {}
            None => self.answered = Instant::now(),
        }
        self.named = Some(named.clone());
        changes
    }
}

/// True if the address of the named primary turns out to be that of this server, which has `run_id`. Blocks.
pub fn leads_here(named: &Named, login: &Login, run_id: &str, settings: &Settings) -> bool {
    let leads_here = run_id_of(&named.primary, login).is_some_and(|id| id == run_id);
    if leads_here && names_another(named, settings) {
        let primary = shown(&named.primary);
        tracing::warn!(
            peer = %primary,
            "{primary} leads to this server, which announces another name. It stays a replica, as the name server may be out of date"
        );
        return false;
    }
    leads_here
}

/// Asks a server for its run ID, again after each error. None if it does not answer in time.
fn run_id_of(primary: &Primary, login: &Login) -> Option<String> {
    let end = Instant::now() + RUN_ID_TIMEOUT;
    while Instant::now() < end {
        let info =
            Peer::connect(primary, login).and_then(|mut peer| peer.ask(&[b"INFO", b"server"]));
        let text = info.ok().and_then(|info| Some(info.text()?.to_vec()));
        let text = String::from_utf8_lossy(&text.unwrap_or_default()).into_owned();
        if let Some(id) = data::resp::info::field(&text, "run_id") {
            return Some(id.to_owned());
        }
        runtime::thread::sleep(PAUSE);
    }
    None
}

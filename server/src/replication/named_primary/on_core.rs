//! Methods of [`ServerCore`] for `named_primary.rs`, which describes the steps.

use std::time::{Duration, Instant};

use super::{Login, PAUSE, Peer, shown};
use crate::config::topic::replication::Primary;
use crate::core::ServerCore;
use crate::core::process::Process;
use crate::core::waiting::Waiting;

/// Longest wait for the primary's run ID. If the address leads here, this server answers as soon as its cores run.
const PATIENCE: Duration = Duration::from_secs(10);

impl ServerCore {
    /// On core 0, at the start: makes this server a primary if the address of its primary turns out to be its own.
    pub(in crate::replication) fn check_named_primary(&mut self, primary: Primary) {
        let own = &self.settings.replication;
        if own.sentinels.is_none() && own.with_sentinel.is_none() {
            return;
        }
        let (login, asked) = (Login::of(&self.settings), primary.clone());
        let work = move |process: &Process| {
            let is_own = run_id_of(&asked, &login).is_some_and(|id| id == process.run_id);
            // The role can change only after the data is loaded.
            while is_own && process.replication.following.is_starting() {
                std::thread::sleep(PAUSE);
            }
            is_own
        };
        let then = move |core: &mut ServerCore, is_own: bool| {
            let follows = core.settings.replication.replicaof.as_ref() == Some(&primary);
            if is_own && follows {
                tracing::info!(
                    "{} is this server, so it becomes the primary",
                    shown(&primary)
                );
                core.turn(None, "sentinels".to_owned(), Waiting::NoReply);
            }
        };
        if let Err(error) = self.on_thread(work, then) {
            tracing::warn!("Can't check the address of the primary: {error}");
        }
    }
}

/// Asks a server for its run ID, again after each error. None if it does not answer in time.
fn run_id_of(primary: &Primary, login: &Login) -> Option<String> {
    let end = Instant::now() + PATIENCE;
    while Instant::now() < end {
        let info =
            Peer::connect(primary, login).and_then(|mut peer| peer.ask(&[b"INFO", b"server"]));
        let text = info.ok().and_then(|info| Some(info.text()?.to_vec()));
        let text = String::from_utf8_lossy(&text.unwrap_or_default()).into_owned();
        if let Some(id) = text.lines().find_map(|line| line.strip_prefix("run_id:")) {
            return Some(id.to_owned());
        }
        std::thread::sleep(PAUSE);
    }
    None
}

//! Methods of [`ServerCore`] for `reconfigure.rs`, which has the state and its invariants.

use super::{Change, NewListeners};
use crate::acl::users::Users;
use crate::config::change::{self, Access, Changed, Fault};
use crate::config::topic::general::os_text;
use crate::config::{Settings, query};
use crate::core::ServerCore;
use crate::launch::{crash, logging, oom_score, open_files, title};
use crate::listeners;
use crate::listeners::sockets::Opened;
use engine::limits::Limits;
use engine::order::ShardId;
use std::sync::{Arc, Mutex};
use std::time::Duration;

impl ServerCore {
    /// Creates a new configuration from `arguments` (name, value ..) and applies it to the process and to this core, which must
    /// be core 0. The caller sends it to the other cores.
    ///
    /// # Errors
    /// A value is invalid or can't be applied. The configuration is unchanged then.
    pub fn reconfigure(&mut self, arguments: &[Vec<u8>], access: Access) -> Result<Change, Fault> {
        let words: Vec<&[u8]> = arguments.iter().map(Vec::as_slice).collect();
        let Changed { settings, names } = change::set(&self.settings, &words, access)?;
        if names.contains(&"maxclients") {
            open_files::make_room(&settings, self.process.cores).map_err(|few| {
                let reason = format!(
                    "The operating system is not able to handle the specified number of clients, try with {}",
                    few.clients
                );
                Fault::Refused(b"maxclients".to_vec(), reason.into())
            })?;
        }
        let listeners = self.reopen_listeners(&settings, &names)?;
        if let Some(name) = names.iter().find(|name| name.starts_with("oom-score-adj")) {
            oom_score::apply(&settings).map_err(|error| {
                tracing::warn!("Unable to write oom_score_adj: {error}");
                let reason = "Failed to set current oom_score_adj. Check server logs.";
                Fault::Refused(name.as_bytes().to_vec(), reason.into())
            })?;
        }
        if names.contains(&"dir") {
            let moved = std::env::set_current_dir(settings.general.dir.as_path());
            moved.map_err(|error| {
                // Restores the previous score, which was accepted before.
                let _ = oom_score::apply(&self.settings);
                Fault::Refused(b"dir".to_vec(), os_text(&error).into())
            })?;
        }
        if names.contains(&"proc-title-template") {
            title::show(&settings, self.process.source.title());
        }
        if names.contains(&"loglevel") {
            logging::set_level(settings.general.loglevel);
        }
        crash::turn(settings.general.crash_log_enabled);
        names
            .iter()
            .filter_map(|name| query::ignored_line(name))
            .for_each(|line| tracing::info!("{line}"));
        let users = names.contains(&"requirepass").then(|| {
            let set = |users: &mut Users| users.set_default_password(settings.password());
            self.published().change(set)
        });
        let change = Change {
            listeners,
            users,
            ..self.next_change(Arc::new(settings))
        };
        self.adopt(&change);
        Ok(change)
    }

    /// Creates the change that follows the current configuration. Runs on core 0.
    pub(crate) fn next_change(&self, settings: Arc<Settings>) -> Change {
        Change {
            revision: self.tasks.reconfigured.revision + 1,
            settings,
            listeners: None,
            users: None,
        }
    }

    /// Opens the sockets for a changed `port` or `bind`. The former ones stay open meanwhile.
    fn reopen_listeners(
        &self,
        settings: &Settings,
        names: &[&'static str],
    ) -> Result<Option<NewListeners>, Fault> {
        let Some(name) = names.iter().find(|name| listeners::moves_listener(name)) else {
            return Ok(None);
        };
        let (is_bound_anew, cores) = (names.contains(&"bind"), self.process.cores);
        let lists =
            listeners::reopen(&self.settings, settings, is_bound_anew, cores).map_err(|why| {
                tracing::warn!("The new {name} does not work, the old one stays: {}", why.0);
                let reason = match *name {
                    "bind" => "Failed to bind to specified addresses.",
                    _ => "Unable to listen on this port. Check server logs.",
                };
                Fault::Refused(name.as_bytes().to_vec(), reason.into())
            })?;
        Ok(Some(Arc::new(Mutex::new(lists))))
    }

    /// Applies a new configuration to this core.
    pub fn adopt(&mut self, change: &Change) {
        if let Some(listeners) = &change.listeners {
            self.take_over_listeners(change.revision, listeners);
        }
        if let Some(users) = &change.users {
            // A new password disconnects no clients.
            self.adopt_users(users, 0);
        }
        if change.revision <= self.tasks.reconfigured.revision {
            return;
        }
        if change.settings.network.tcp_keepalive != self.settings.network.tcp_keepalive {
            let seconds = u64::from(change.settings.network.tcp_keepalive);
            self.tasks.reconfigured.keepalive =
                Some((seconds > 0).then(|| Duration::from_secs(seconds)));
        }
        self.tasks.reconfigured.revision = change.revision;
        let shard = self.engine.shard();
        let limits = crate::core::limits(&change.settings);
        shard.limits = Limits {
            // Keeps the values that DEBUG has set, as no parameter does.
            values: data::limits::Limits {
                list_packed_threshold: shard.limits.values.list_packed_threshold,
                ..limits.values
            },
            skips_checksums: shard.limits.skips_checksums,
            ..limits
        };
        let was_on = self.settings.append_only.appendonly;
        let was_read_only = self.settings.replication.read_only;
        let was_member = self.waits_for_replicas();
        self.settings = change.settings.clone();
        let settings = self.settings.clone();
        self.scripting.pool.borrow_mut().set_settings(settings);
        if self.me() == ShardId(0) {
            self.process.append_only.set_settings(&self.settings);
            self.process
                .replication
                .set_settings(&self.settings.replication);
            // A new `min-replicas-max-lag` applies from the next command on.
            self.count_good_replicas();
            self.configure_bus();
            // The score depends on the role, which may have changed. A change of the score's own parameters was applied and
            // checked before.
            let _ = oom_score::apply(&self.settings);
            let following = &self.process.replication.following;
            following.set_read_only(self.settings.replication.read_only);
            let is_on = self.settings.append_only.appendonly;
            if is_on != was_on {
                self.turn_log(is_on);
            }
            if self.waits_for_replicas() != was_member {
                self.turn_membership();
            }
        }
        if self.settings.replication.read_only != was_read_only {
            self.check_waits_again();
        }
        self.set_slow_threshold();
    }

    fn take_over_listeners(&mut self, revision: u64, lists: &Mutex<Vec<Vec<Opened>>>) {
        if revision > self.tasks.reconfigured.listeners_revision {
            self.tasks.reconfigured.listeners_revision = revision;
            let mut lists = lists.lock().unwrap_or_else(|broken| broken.into_inner());
            self.tasks.reconfigured.listeners =
                lists.get_mut(self.me().index()).map(std::mem::take);
        }
    }

    /// Takes the new sockets of listeners that have moved, if there are any.
    pub fn take_listeners(&mut self) -> Option<Vec<Opened>> {
        self.tasks.reconfigured.listeners.take()
    }

    /// Takes a new keepalive time for future connections, if it has changed. The inner None turns keepalive off.
    pub fn take_keepalive(&mut self) -> Option<Option<Duration>> {
        self.tasks.reconfigured.keepalive.take()
    }
}

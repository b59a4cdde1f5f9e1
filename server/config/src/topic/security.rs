//! Passwords, users and dangerous commands.

use super::WIDE_NATURAL;
use crate::value::{Kind, Text, choice};

/// The `tracing` target of the lines of `audit-log`.
pub const AUDIT_TARGET: &str = "audit";

choice! {
    /// Clients that may use a dangerous command.
    pub enum Allowed {
        /// No client.
        No = "no",
        /// All clients.
        Yes = "yes",
        /// Clients on this machine.
        Local = "local",
    }
}

impl Allowed {
    /// True if a client may use the command. `is_local` tells whether it is on this machine.
    pub fn admits(self, is_local: bool) -> bool {
        match self {
            Self::No => false,
            Self::Yes => true,
            Self::Local => is_local,
        }
    }
}

choice! {
    /// Channels that a new user may access.
    pub enum ChannelsOfNewUsers {
        /// All channels.
        All = "allchannels",
        /// No channel.
        Reset = "resetchannels",
    }
}

topic! {
    /// Passwords, users and dangerous commands.
    pub struct Security in security {
        /// Password of the default user.
        requirepass: Option<Text> = None, "requirepass", Kind::Text, [SECRET];
        /// File of ACL users; empty to keep them in the configuration file.
        aclfile: Text = Text::default(), "aclfile", Kind::Text, [IMMUTABLE | LOCAL];
        /// Largest number of entries in ACL LOG.
        acllog_max_len: u64 = 128, "acllog-max-len", WIDE_NATURAL;
        /// Logs each administrative or destructive command and each failed login, with its client.
        audit_log: bool = false, "audit-log", Kind::Switch, [DARTER];
        /// File for the lines of `audit-log`; empty to write them to the log.
        audit_log_file: Text = Text::default(), "audit-log-file", Kind::Text, [DARTER | IMMUTABLE | LOCAL];
        /// Channels that a new ACL user may access.
        acl_pubsub_default: ChannelsOfNewUsers = ChannelsOfNewUsers::Reset, "acl-pubsub-default",
            Kind::Choice(ChannelsOfNewUsers::WORDS);
        /// Clients that may change protected parameters at run time: all, those on this machine, or none.
        enable_protected_configs: Allowed = Allowed::No, "enable-protected-configs",
            Kind::Choice(Allowed::WORDS), [IMMUTABLE];
        /// Clients that may use DEBUG: all, those on this machine, or none.
        enable_debug_command: Allowed = Allowed::No, "enable-debug-command", Kind::Choice(Allowed::WORDS), [IMMUTABLE];
        /// Clients that may use MODULE: all, those on this machine, or none.
        enable_module_command: Allowed = Allowed::No, "enable-module-command",
            Kind::Choice(Allowed::WORDS), [IMMUTABLE];
    }
}

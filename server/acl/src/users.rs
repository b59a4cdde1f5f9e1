//! All users at one moment. Copies share the users and the nodes of their maps, so a new version costs only by what changes.
//!
//! Invariants:
//! - There is always a user named `default`.
//! - Tickets are unique. That of a deleted user is reused only after all others, so that an old ticket finds no user.

use rpds::RedBlackTreeMapSync;
use std::fmt;
use std::num::NonZeroU16;
use std::sync::Arc;

use engine::command::error::printed;
use engine::shard::context::UserTicket;

use super::channel_pattern::Channels;
use super::rule::{RuleError, has_blanks, rules};
use super::user::User;

/// Initial channel permissions of new users and selectors (`acl-pubsub-default`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NewChannels {
    /// All channels.
    All,
    /// No channels.
    None,
}

impl NewChannels {
    pub(super) fn of_selector(self) -> Channels {
        match self {
            NewChannels::All => Channels::All,
            NewChannels::None => Channels::NONE,
        }
    }
}

/// Reasons for which ACL SETUSER changes nothing. `Display` is Redis's text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SetError {
    /// The user name contains blanks or zero bytes.
    Name,
    /// The selector that starts with this word has no closing parenthesis.
    Unmatched(Vec<u8>),
    /// This rule is wrong.
    Rule(Vec<u8>, RuleError),
}

impl fmt::Display for SetError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SetError::Name => f.write_str("Usernames can't contain spaces or null characters"),
            SetError::Unmatched(word) => write!(
                f,
                "Unmatched parenthesis in acl selector starting at '{}'.",
                printed(word)
            ),
            SetError::Rule(rule, why) => {
                write!(
                    f,
                    "Error in ACL SETUSER modifier '{}': {why}",
                    printed(rule)
                )
            }
        }
    }
}

/// All users at one moment.
#[derive(Clone, Debug)]
pub struct Users {
    by_name: RedBlackTreeMapSync<Box<[u8]>, Arc<User>>,
    by_ticket: RedBlackTreeMapSync<UserTicket, Arc<User>>,
    default: Arc<User>,
    next_number: u64,
    last_ticket: UserTicket,
}

const FIRST_TICKET: UserTicket = UserTicket(NonZeroU16::MIN);

impl Users {
    /// Only the user `default`, with all permissions and this password, if there is one.
    pub fn new(password: Option<&[u8]>) -> Self {
        let mut default = User::default_user();
        default.set_password(password);
        let default = Arc::new(default.with_ticket(Some(FIRST_TICKET)));
        Users {
            by_name: FromIterator::from_iter([(default.name().into(), default.clone())]),
            by_ticket: FromIterator::from_iter([(FIRST_TICKET, default.clone())]),
            default,
            next_number: 1,
            last_ticket: FIRST_TICKET,
        }
    }

    /// User with this name.
    pub fn find(&self, name: &[u8]) -> Option<&Arc<User>> {
        self.by_name.get(name)
    }

    /// User with this [`User::ticket`].
    pub fn of_ticket(&self, ticket: UserTicket) -> Option<&Arc<User>> {
        self.by_ticket.get(&ticket)
    }

    /// Next unused ticket.
    fn free_ticket(&mut self) -> Option<UserTicket> {
        let all = 1..=u16::MAX;
        if self.by_ticket.size() >= all.len() {
            return None;
        }
        loop {
            let next = self.last_ticket.0.checked_add(1);
            self.last_ticket = UserTicket(next.unwrap_or(NonZeroU16::MIN));
            if !self.by_ticket.contains_key(&self.last_ticket) {
                return Some(self.last_ticket);
            }
        }
    }

    /// The user of unauthenticated connections.
    pub fn default_user(&self) -> &Arc<User> {
        &self.default
    }

    /// All users, ordered by name.
    pub fn iter(&self) -> impl Iterator<Item = &Arc<User>> {
        self.by_name.values()
    }

    /// Applies rules to a user, which is created if it does not exist.
    ///
    /// # Errors
    /// A rule or the name is wrong. Then nothing changes.
    pub fn set(
        &mut self,
        name: &[u8],
        words: &[&[u8]],
        channels: NewChannels,
    ) -> Result<(), SetError> {
        if has_blanks(name) {
            return Err(SetError::Name);
        }
        let rules = rules(words).map_err(|first| SetError::Unmatched(words[first.0].to_vec()))?;
        let mut user = match self.find(name) {
            Some(user) => User::clone(user),
            None => User::new(name, self.next_number, channels),
        };
        for rule in rules {
            user.apply(&rule, channels)
                .map_err(|why| SetError::Rule(rule, why))?;
        }
        self.put(user);
        Ok(())
    }

    /// Inserts a user, or replaces the one with the same name.
    pub(super) fn put(&mut self, user: User) {
        let ticket = user.ticket().or_else(|| self.free_ticket());
        let user = Arc::new(user.with_ticket(ticket));
        if user.name() == self.default.name() {
            self.default = user.clone();
        }
        self.next_number += 1;
        if let Some(ticket) = user.ticket() {
            self.by_ticket.insert_mut(ticket, user.clone());
        }
        self.by_name.insert_mut(user.name().into(), user);
    }

    /// Deletes a user, except `default`. Returns true if it existed.
    pub fn remove(&mut self, name: &[u8]) -> bool {
        if name == self.default.name() {
            return false;
        }
        let removed = self.find(name).cloned();
        self.by_name.remove_mut(name);
        if let Some(ticket) = removed.as_ref().and_then(|user| user.ticket()) {
            self.by_ticket.remove_mut(&ticket);
        }
        removed.is_some()
    }

    /// Sets the only password of `default`. None lets it log in without one.
    pub fn set_default_password(&mut self, password: Option<&[u8]>) {
        let mut user = User::clone(&self.default);
        user.set_password(password);
        self.put(user);
    }

    /// Replaces all users. `default` stays the same user for its clients, and with `keeps_logins` so do all that keep their names.
    pub fn replace(&mut self, users: &Users, keeps_logins: bool) {
        let stays = |user: &User| {
            (keeps_logins || user.name() == users.default.name())
                && users.find(user.name()).is_some()
        };
        for user in self.clone().iter().filter(|user| !stays(user)) {
            self.remove(user.name());
        }
        for user in users.iter() {
            let (number, ticket) = self
                .find(user.name())
                .map_or((self.next_number, None), |it| (it.number(), it.ticket()));
            self.put(User::clone(user).numbered(number).with_ticket(ticket));
        }
    }
}

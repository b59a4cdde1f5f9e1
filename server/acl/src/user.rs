//! A user: authentication and permissions.

use engine::ordered::OrderedSet;
use engine::shard::DbIndex;
use engine::shard::context::UserTicket;

use super::channel_pattern::{Channels, Named};
use super::password::{PasswordHash, Passwords};
use super::rule::RuleError;
use super::selector::Selector;
use super::users::NewChannels;

/// A user with its passwords and permissions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct User {
    name: Box<[u8]>,
    /// Number that distinguishes this user from deleted ones with the same name.
    number: u64,
    /// Short ID for messages between cores.
    ticket: Option<UserTicket>,
    /// True if the user may log in (`on`).
    is_enabled: bool,
    passwords: Passwords,
    /// True if payloads of RESTORE are checked in depth.
    sanitizes: bool,
    root: Selector,
    others: Vec<Selector>,
}

impl User {
    /// A user without any permissions.
    pub fn new(name: &[u8], number: u64, channels: NewChannels) -> Self {
        User {
            name: name.into(),
            number,
            ticket: None,
            is_enabled: false,
            passwords: Passwords::Of(Vec::new()),
            sanitizes: true,
            root: Selector::new(channels.of_selector()),
            others: Vec::new(),
        }
    }

    /// The initial `default` user, with all permissions and no password. It applies to clients without authentication.
    pub(super) fn default_user() -> Self {
        User {
            is_enabled: true,
            passwords: Passwords::Any,
            root: Selector::everything(),
            ..Self::new(b"default", 0, NewChannels::All)
        }
    }

    /// Applies a rule.
    ///
    /// # Errors
    /// The rule is wrong. Then nothing changes.
    pub fn apply(&mut self, rule: &[u8], channels: NewChannels) -> Result<(), RuleError> {
        match rule.to_ascii_lowercase().as_slice() {
            b"" => {}
            b"on" => self.is_enabled = true,
            b"off" => self.is_enabled = false,
            b"nopass" => self.passwords = Passwords::Any,
            b"resetpass" => self.passwords = Passwords::Of(Vec::new()),
            b"sanitize-payload" => self.sanitizes = true,
            b"skip-sanitize-payload" => self.sanitizes = false,
            b"clearselectors" => self.others.clear(),
            b"reset" => {
                let ticket = self.ticket;
                *self = User {
                    ticket,
                    ..User::new(&self.name, self.number, channels)
                };
            }
            [b'>', ..] => self.passwords.add(PasswordHash::of(&rule[1..])),
            [b'#', ..] => self.passwords.add(read_hash(rule)?),
            [b'<', ..] => self.remove_password(PasswordHash::of(&rule[1..]))?,
            [b'!', ..] => self.remove_password(read_hash(rule)?)?,
            [b'(', .., b')'] => {
                let selector = Selector::read(rule, channels.of_selector())?;
                self.others.push(selector);
            }
            _ => self.root.apply(rule)?,
        }
        Ok(())
    }

    fn remove_password(&mut self, hash: PasswordHash) -> Result<(), RuleError> {
        let was_there = self.passwords.remove(hash);
        was_there.then_some(()).ok_or(RuleError::NoSuchPassword)
    }

    /// Replaces all passwords by this one. None accepts any password.
    pub(super) fn set_password(&mut self, password: Option<&[u8]>) {
        self.passwords = match password {
            Some(password) => Passwords::Of(vec![PasswordHash::of(password)]),
            None => Passwords::Any,
        };
    }

    /// The same user with another number.
    pub(super) fn numbered(self, number: u64) -> Self {
        User { number, ..self }
    }

    /// The same user with this ticket.
    pub(super) fn with_ticket(self, ticket: Option<UserTicket>) -> Self {
        User { ticket, ..self }
    }

    /// Short ID for messages between cores. None if the user is not part of [`super::users::Users`], or if there were no free
    /// tickets.
    pub fn ticket(&self) -> Option<UserTicket> {
        self.ticket
    }

    /// Name of the user.
    pub fn name(&self) -> &[u8] {
        &self.name
    }

    pub(super) fn number(&self) -> u64 {
        self.number
    }

    /// True if `other` is a version of the same user.
    pub fn is_same_as(&self, other: &User) -> bool {
        self.number == other.number && self.name == other.name
    }

    /// True if the user may log in with this password.
    pub fn admits(&self, password: &[u8]) -> bool {
        let knows = self.passwords.admit(password);
        self.is_enabled && knows
    }

    /// True if clients may use this user without a password.
    pub fn is_open(&self) -> bool {
        self.is_enabled && self.needs_no_password()
    }

    /// True if any password is accepted.
    pub fn needs_no_password(&self) -> bool {
        self.passwords == Passwords::Any
    }

    /// True if the user may log in.
    pub fn is_enabled(&self) -> bool {
        self.is_enabled
    }

    /// Accepted passwords.
    pub fn passwords(&self) -> &Passwords {
        &self.passwords
    }

    /// All selectors. A single one of them must allow a whole command.
    pub fn selectors(&self) -> impl Iterator<Item = &Selector> {
        std::iter::once(&self.root).chain(&self.others)
    }

    /// The selector outside of parentheses.
    pub fn root(&self) -> &Selector {
        &self.root
    }

    /// The selectors in parentheses.
    pub fn others(&self) -> &[Selector] {
        &self.others
    }

    /// True if everything is allowed, so that no checks are needed.
    pub fn is_unrestricted(&self) -> bool {
        self.selectors().any(Selector::is_everything)
    }

    /// The databases below `count` that the rules name, and one that stands for all others.
    pub fn distinct_databases(&self, count: u32) -> Vec<DbIndex> {
        let named: OrderedSet<u32> = self
            .selectors()
            .flat_map(Selector::named_databases)
            .filter_map(|db| u32::try_from(db).ok())
            .filter(|db| *db < count)
            .collect();
        let other = (0..count).find(|db| !named.contains(db));
        named.into_iter().chain(other).map(DbIndex).collect()
    }

    /// True if a selector allows subscribing to this channel or pattern.
    pub fn may_listen(&self, named: Named<'_>) -> bool {
        self.selectors()
            .any(|selector| selector.channels().permit(named))
    }

    /// True if this version certainly allows all channels that `before` allowed.
    pub fn keeps_channels_of(&self, before: &User) -> bool {
        let is_all = |selector: &Selector| matches!(selector.channels(), Channels::All);
        let has = |glob: &[u8]| {
            self.selectors()
                .any(|selector| selector.channels().permit(Named::Pattern(glob)))
        };
        self.selectors().any(is_all)
            || before.selectors().all(|selector| {
                !is_all(selector) && selector.channels().globs().iter().all(|glob| has(glob))
            })
    }

    /// Names of the flags, in Redis's words.
    pub fn flags(&self) -> impl Iterator<Item = &'static str> {
        let nopass = self.needs_no_password().then_some("nopass");
        let payload = match self.sanitizes {
            true => "sanitize-payload",
            false => "skip-sanitize-payload",
        };
        [if self.is_enabled { "on" } else { "off" }]
            .into_iter()
            .chain(nopass)
            .chain([payload])
    }

    /// Rules that reproduce this user when applied to a new one.
    pub fn rules(&self) -> Vec<Vec<u8>> {
        let hashes = self.passwords.hashes().iter();
        let others = self.others.iter();
        let mut rules: Vec<Vec<u8>> = self.flags().map(|flag| flag.into()).collect();
        rules.extend(hashes.map(|hash| format!("#{hash}").into_bytes()));
        rules.push(self.root.rules());
        rules.extend(others.map(|selector| [&b"("[..], &selector.rules(), b")"].concat()));
        rules
    }

    /// As [`User::rules`], but the same for users that differ only in an order or a repetition that has no effect.
    pub fn sorted_rules(&self) -> Vec<Vec<u8>> {
        let hashes = self.passwords.hashes().iter();
        let hashes = OrderedSet::from_iter(hashes.map(|hash| format!("#{hash}").into_bytes()));
        let others = self.others.iter();
        let others = OrderedSet::from_iter(
            others.map(|selector| [&b"("[..], &selector.sorted_rules(), b")"].concat()),
        );
        let start = self
            .flags()
            .map(Vec::from)
            .chain([self.root.sorted_rules()]);
        start.chain(others).chain(hashes).collect()
    }

    /// Line of the `aclfile`: `user name rule ..`.
    pub fn line(&self) -> Vec<u8> {
        let mut words = vec![b"user".to_vec(), self.name.to_vec()];
        words.extend(self.rules());
        words.join(&b' ')
    }
}

fn read_hash(rule: &[u8]) -> Result<PasswordHash, RuleError> {
    PasswordHash::read(&rule[1..]).ok_or(RuleError::PasswordHash)
}

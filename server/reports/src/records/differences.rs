//! Finds the users and parameters in which the servers of a group or cluster differ, although they must agree.
//!
//! Servers exchange *fingerprints*: a line with a word `name=digest` for each such parameter that is not at its default, and for the
//! users. A replica sends its line to its primary, and the nodes of a cluster send theirs on the bus. Each server compares the
//! lines that it gets with its own.
//!
//! Invariants:
//! 1. A digest is never shown, and the result of a comparison is not sent back. Either would let someone test guesses of a password.
//! 2. No digest of a secret goes on the bus, which has no login.

use acl::user::User;
use acl::users::Users;
use config::parameter::Marks;
use config::{Settings, catalogue};
use engine::ordered::OrderedMap;
use engine::time::SteadyMillis;
use sha2::{Digest, Sha256};
use std::sync::Arc;

/// Time in milliseconds for which a difference must last. A change reaches the servers one after the other.
const PATIENCE: i64 = 3000;
/// The name of the fingerprint of the users' names and rules.
const USERS: &str = "users";
/// The name of the fingerprint of their passwords.
const PASSWORDS: &str = "passwords";

/// The relation of another server to this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    /// It is a replica of this server.
    Replica,
    /// It is any node of this server's cluster.
    Node,
}

impl Relation {
    /// The names of the fingerprints that such a server sends.
    fn names(self) -> impl Iterator<Item = &'static str> {
        let is_replica = self == Relation::Replica;
        let rows = catalogue::rows().filter(move |row| {
            row.marks.has(Marks::SAME_EVERYWHERE)
                || is_replica && row.marks.has(Marks::SAME_IN_SHARD)
        });
        let of_users = [USERS].into_iter().chain(is_replica.then_some(PASSWORDS));
        rows.map(|row| row.name).chain(of_users)
    }
}

/// The fingerprints of this server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Fingerprints(OrderedMap<&'static str, String>);

impl Fingerprints {
    /// Takes time in proportion to the number of users.
    pub fn of(settings: &Settings, users: &Users) -> Self {
        let default = Settings::default();
        let is_hash = |rule: &Vec<u8>| rule.starts_with(b"#");
        let of_users = |part: &dyn Fn(&User) -> Vec<Vec<u8>>| {
            let line = |user: &Arc<User>| {
                [vec![user.name().to_vec()], part(user)]
                    .concat()
                    .join(&b' ')
            };
            let mut lines = Vec::from_iter(users.iter().map(line));
            lines.sort();
            lines.join(&b'\n')
        };
        let value = |name| match name {
            USERS => Some(of_users(&|user| {
                user.sorted_rules()
                    .into_iter()
                    .filter(|rule| !is_hash(rule))
                    .collect()
            })),
            PASSWORDS => Some(of_users(&|user| {
                user.sorted_rules().into_iter().filter(is_hash).collect()
            })),
            _ => {
                let row = catalogue::find(name.as_bytes())?;
                // The lines of a file keep a percentage of `maxmemory`, which agrees on machines of any size.
                let lines = row
                    .lines(settings, &default)
                    .into_iter()
                    .map(|line| line.text);
                (!row.same(settings, &default)).then(|| Vec::from_iter(lines).join(&b'\n'))
            }
        };
        let digest = |value: Vec<u8>| {
            String::from_iter(
                Sha256::digest(value)[..4]
                    .iter()
                    .map(|byte| format!("{byte:02x}")),
            )
        };
        let names = Relation::Replica.names();
        Fingerprints(
            names
                .filter_map(|name| Some((name, digest(value(name)?))))
                .collect(),
        )
    }

    /// The line that this server sends to one for which it has this relation.
    pub fn line(&self, relation: Relation) -> String {
        let word = |name| Some(format!("{name}={}", self.0.get(name)?));
        Vec::from_iter(relation.names().filter_map(word)).join(" ")
    }

    /// The names in which another server's line differs.
    fn differences(&self, line: &str, relation: Relation) -> Vec<&'static str> {
        let theirs = |name| {
            let mut words = line.split(' ').filter_map(|word| word.split_once('='));
            words.find_map(|(other, digest)| (other == name).then_some(digest))
        };
        let differs = |name: &&'static str| theirs(*name) != self.0.get(name).map(String::as_str);
        // The fingerprint of the passwords also covers the names of the users.
        let is_implied = |name: &&'static str| *name == PASSWORDS && differs(&USERS);
        relation
            .names()
            .filter(|name| differs(name) && !is_implied(name))
            .collect()
    }
}

/// A setting in which another server differs from this one.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Difference {
    /// The address of that server.
    pub server: String,
    /// The name of a parameter, `users` or `passwords`.
    pub setting: &'static str,
}

/// The lines of the other servers, and what differs in them.
#[derive(Debug, Default)]
pub struct Differences {
    /// This server's line for the bus. It is set at each comparison, and the bus thread takes it in exchange for `nodes`.
    pub own_line: Option<Arc<str>>,
    /// The address and the line of each replica, by its client ID.
    pub replicas: OrderedMap<u64, (String, String)>,
    /// The address and the line of each node of the cluster that is up.
    pub nodes: Vec<(String, Arc<str>)>,
    /// Each present difference, with the time at which it was first seen.
    seen: OrderedMap<Difference, SteadyMillis>,
    lasting: Vec<Difference>,
}

impl Differences {
    /// The differences that have lasted for some seconds, ordered by server.
    pub fn lasting(&self) -> &[Difference] {
        &self.lasting
    }

    /// True if there is nothing to compare, and nothing to take back.
    pub fn is_idle(&self) -> bool {
        self.replicas.is_empty() && self.nodes.is_empty() && self.seen.is_empty()
    }

    /// Compares all lines with this server's fingerprints, and logs what has changed.
    pub fn compare(&mut self, own: &Fingerprints, now: SteadyMillis) {
        let replicas = self
            .replicas
            .values()
            .map(|(server, line)| (server, &line[..], Relation::Replica));
        let nodes = self
            .nodes
            .iter()
            .map(|(server, line)| (server, &line[..], Relation::Node));
        let mut seen = OrderedMap::new();
        for (server, line, relation) in replicas.chain(nodes) {
            for setting in own.differences(line, relation) {
                let server = server.clone();
                let difference = Difference { server, setting };
                let since = self.seen.get(&difference).copied().unwrap_or(now);
                seen.insert(difference, since);
            }
        }
        self.seen = seen;
        let lasting = self
            .seen
            .iter()
            .filter(|(_, since)| now.0 - since.0 >= PATIENCE);
        let lasting = Vec::from_iter(lasting.map(|(difference, _)| difference.clone()));
        let is_new = |one: &&Difference| self.lasting.binary_search(one).is_err();
        for Difference { server, setting } in lasting.iter().filter(is_new) {
            let peer = server.escape_debug();
            tracing::warn!(
                %peer,
                "{peer} differs from this server in {setting}, which must agree. `darter group diff` shows how"
            );
        }
        if lasting.is_empty() && !self.lasting.is_empty() {
            tracing::info!("No connected server differs from this one any more");
        }
        self.lasting = lasting;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use acl::users::NewChannels;

    /// The fingerprints after lines that are `NAME VALUE` or `user NAME RULE..`.
    fn fingerprints(lines: &[&str]) -> Fingerprints {
        engine::command::table::install(&data_commands::rows());
        let (mut settings, mut users) = (Settings::default(), Users::new(None));
        for line in lines {
            match Vec::from_iter(line.split(' ').map(str::as_bytes))[..] {
                [b"user", name, ref rules @ ..] => {
                    assert!(users.set(name, rules, NewChannels::None).is_ok())
                }
                [name, ref words @ ..] => catalogue::find(name)
                    .unwrap()
                    .assign(&mut settings, words)
                    .unwrap(),
                [] => unreachable!("a split has a part"),
            }
        }
        Fingerprints::of(&settings, &users)
    }

    #[test]
    fn only_what_must_agree_is_compared() {
        let own = fingerprints(&["port 1", "user a on >x >y", "user b"]);
        for (lines, of_replica, of_node) in [
            (&["port 2", "user b", "user a on >y >x"][..], "", ""),
            (&["user a on >x", "user b"], "passwords", ""),
            (&["user a on >x >y +get", "user b"], "users", "users"),
            (
                &["user a on >x >y", "user b", "maxmemory 1gb", "masterauth x"],
                "masterauth maxmemory",
                "",
            ),
            (
                &["user a on >x >y", "user b", "maxmemory-protect db:1"],
                "maxmemory-protect",
                "maxmemory-protect",
            ),
        ] {
            for (relation, expected) in [(Relation::Replica, of_replica), (Relation::Node, of_node)]
            {
                let mut found = own.differences(&fingerprints(lines).line(relation), relation);
                found.sort_unstable();
                assert_eq!(found.join(" "), expected, "{lines:?}");
            }
        }
    }

    #[test]
    fn only_an_order_that_has_an_effect_counts() {
        let of = |rules: &str| fingerprints(&[&format!("user a {rules}")]);
        assert_eq!(
            of("~a %R~b &c &d +get +set (+del) (~e)"),
            of("(~e) +set &d %R~b (+del) +get &c ~a (~e)")
        );
        assert_ne!(of("+@read -get"), of("-get +@read"));
    }

    #[test]
    fn the_line_for_the_bus_does_not_depend_on_secrets() {
        let line = |secret| {
            let lines =
                ["user a >", "requirepass ", "masterauth "].map(|start| format!("{start}{secret}"));
            fingerprints(&lines.each_ref().map(String::as_str)).line(Relation::Node)
        };
        assert_eq!(line("one"), line("other"));
        assert!(
            catalogue::rows().all(|row| !row.marks.has(Marks::SECRET.and(Marks::SAME_EVERYWHERE)))
        );
    }

    #[test]
    fn a_difference_counts_once_it_has_lasted() {
        let own = fingerprints(&[]);
        let mut differences = Differences::default();
        let line = fingerprints(&["maxmemory 1gb"]).line(Relation::Replica);
        differences.replicas.insert(1, ("a:1".to_owned(), line));
        for (now, count) in [(0, 0), (PATIENCE - 1, 0), (PATIENCE, 1)] {
            differences.compare(&own, SteadyMillis(now));
            assert_eq!(differences.lasting().len(), count);
        }
        differences.replicas.clear();
        differences.compare(&own, SteadyMillis(PATIENCE + 1));
        assert!(differences.lasting().is_empty() && differences.is_idle());
    }
}

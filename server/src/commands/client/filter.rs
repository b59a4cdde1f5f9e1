//! Filters of CLIENT LIST and CLIENT KILL.

use engine::command::args::Args;
use engine::command::error::{CommandError, printed};
use engine::command::number::integer;
use engine::time::SteadyMillis;
use runtime::net::PeerAddr;
use std::collections::BTreeMap;

use super::describe::flags;
use crate::sessions::Connection;
use acl::users::Users;
use std::net::IpAddr;

/// Type of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ClientType {
    Normal,
    Primary,
    Replica,
    PubSub,
}

impl ClientType {
    /// Parses the argument of TYPE.
    pub(super) fn read(word: &[u8]) -> Result<Self, CommandError> {
        match word.to_ascii_lowercase().as_slice() {
            b"normal" => Ok(ClientType::Normal),
            b"master" | b"primary" => Ok(ClientType::Primary),
            b"slave" | b"replica" => Ok(ClientType::Replica),
            b"pubsub" => Ok(ClientType::PubSub),
            _ => {
                let word = String::from_utf8_lossy(word);
                Err(CommandError::with(format!(
                    "ERR Unknown client type '{word}'"
                )))
            }
        }
    }

    /// Returns the type of a connection.
    pub(super) fn of(connection: &Connection) -> Self {
        if connection.replication.is_primary() {
            ClientType::Primary
        } else if connection.is_replica() || connection.replication.hands_over() {
            ClientType::Replica
        } else if connection.pubsub.is_subscribed() {
            ClientType::PubSub
        } else {
            ClientType::Normal
        }
    }
}

/// A property of a client.
#[derive(Clone, Debug)]
enum Condition {
    /// It has one of these ids.
    Id(Vec<u64>),
    User(Vec<u8>),
    Type(ClientType),
    /// None is a text that is no address, and matches no client.
    Peer(Option<PeerAddr>),
    Local(Option<PeerAddr>),
    Ip(Option<IpAddr>),
    Name(Box<[u8]>),
    Library(Box<[u8]>),
    LibraryVersion(Box<[u8]>),
    /// It has all of these flags.
    Flags(String),
    Database(i64),
    FollowsRedirects,
    /// It has been connected for at least this number of seconds.
    Age(u64),
    /// It has been idle for at least this number of seconds.
    Idle(u64),
}

/// The flags that Redis or Valkey show.
const FLAGS: &str = "AbBcdeEiIMNOPrRStTuUx";

impl Condition {
    fn read(name: &[u8], value: &[u8], users: &Users) -> Result<Self, CommandError> {
        let text = String::from_utf8_lossy(value).into_owned();
        let unknown = |what| {
            CommandError::with(format!(
                "ERR Unknown {what} found in the provided filter: {}",
                printed(value)
            ))
        };
        Ok(match name {
            b"id" => Condition::Id(vec![client_id(value)?]),
            b"type" => Condition::Type(ClientType::read(value)?),
            b"addr" => Condition::Peer(PeerAddr::parse(&text)),
            b"laddr" => Condition::Local(PeerAddr::parse(&text)),
            b"ip" => Condition::Ip(text.parse().ok()),
            b"user" => Condition::User(known(value, users)?),
            b"name" => Condition::Name(value.into()),
            b"lib-name" => Condition::Library(value.into()),
            b"lib-ver" => Condition::LibraryVersion(value.into()),
            b"flags" if text.chars().all(|flag| FLAGS.contains(flag)) => Condition::Flags(text),
            b"flags" => return Err(unknown("flags")),
            b"capa" if value == b"r" => Condition::FollowsRedirects,
            b"capa" => return Err(unknown("capa")),
            b"db" => Condition::Database(
                integer(value)
                    .map_err(|_| CommandError::new("ERR DB is not an integer or out of range"))?,
            ),
            b"maxage" => Condition::Age(positive(value, "maxage should be greater than 0")?),
            b"idle" => Condition::Idle(positive(value, "idle should be greater than 0")?),
            _ => return Err(CommandError::SYNTAX),
        })
    }

    fn holds(&self, client: &Connection, now: SteadyMillis) -> bool {
        let (socket, options) = (&client.socket, &client.options);
        match self {
            Condition::Id(ids) => ids.contains(&client.id),
            Condition::User(name) => {
                !client.replication.is_primary() && **name == *client.login.user().name()
            }
            Condition::Type(kind) => *kind == ClientType::of(client),
            Condition::Peer(address) => address.as_ref() == Some(&socket.peer),
            Condition::Local(address) => address.as_ref() == Some(&socket.local),
            Condition::Ip(ip) => ip.is_some() && *ip == socket.peer.ip(),
            Condition::Name(name) => *name == options.name,
            Condition::Library(name) => *name == options.lib_name,
            Condition::LibraryVersion(version) => *version == options.lib_version,
            Condition::Flags(wanted) => {
                let flags = flags(client);
                wanted.chars().all(|flag| flags.contains(flag))
            }
            Condition::Database(db) => *db == i64::from(client.db.0),
            Condition::FollowsRedirects => options.follows_redirects,
            Condition::Age(seconds) => now.since(socket.since).as_secs() >= *seconds,
            Condition::Idle(seconds) => client.idle(now).as_secs() >= *seconds,
        }
    }
}

/// A selection of clients.
#[derive(Clone, Debug, Default)]
pub(super) struct Filter {
    /// The conditions by the words that name them, so that the last of a kind counts.
    conditions: BTreeMap<Vec<u8>, Condition>,
    /// True to exclude the calling client.
    skip_me: bool,
}

/// Prefix of a condition that must not hold.
const NOT: &[u8] = b"not-";

impl Filter {
    /// Selects the client with this address.
    pub(super) fn of_peer(address: &[u8]) -> Self {
        let peer = Condition::Peer(PeerAddr::parse(&String::from_utf8_lossy(address)));
        Filter {
            conditions: [(b"addr".to_vec(), peer)].into(),
            skip_me: false,
        }
    }

    /// Parses pairs of name and value; ID takes several values. A user has to exist in `users`. `skip_me` is the default of SKIPME.
    pub(super) fn read(
        args: &Args<'_>,
        users: &Users,
        mut skip_me: bool,
    ) -> Result<Self, CommandError> {
        let (mut words, mut conditions) = (args.iter().peekable(), BTreeMap::new());
        while let Some(name) = words.next() {
            let (name, value) = (
                name.to_ascii_lowercase(),
                words.next().ok_or(CommandError::SYNTAX)?,
            );
            match &name[..] {
                b"skipme" if value.eq_ignore_ascii_case(b"yes") => skip_me = true,
                b"skipme" if value.eq_ignore_ascii_case(b"no") => skip_me = false,
                _ => {
                    let mut condition =
                        Condition::read(name.strip_prefix(NOT).unwrap_or(&name), value, users)?;
                    while let Condition::Id(ids) = &mut condition
                        && let Some(id) = words.next_if(|word| integer(word).is_ok())
                    {
                        ids.push(client_id(id)?);
                    }
                    if let (Condition::Id(ids), Some(Condition::Id(mut earlier))) =
                        (&mut condition, conditions.remove(&name))
                    {
                        earlier.append(ids);
                        *ids = earlier;
                    }
                    conditions.insert(name, condition);
                }
            }
        }
        Ok(Filter {
            conditions,
            skip_me,
        })
    }

    /// True if `client` meets all conditions. `asker` is the id of the calling client.
    pub(super) fn matches(&self, client: &Connection, asker: u64, now: SteadyMillis) -> bool {
        let mut conditions = self.conditions.iter();
        conditions.all(|(name, condition)| condition.holds(client, now) != name.starts_with(NOT))
            && !(self.skip_me && client.id == asker)
    }
}

fn client_id(word: &[u8]) -> Result<u64, CommandError> {
    positive(word, "client-id should be greater than 0")
}

fn positive(word: &[u8], wrong: &str) -> Result<u64, CommandError> {
    let number = integer(word).ok().filter(|number| *number > 0);
    number
        .map(i64::unsigned_abs)
        .ok_or_else(|| CommandError::with(format!("ERR {wrong}")))
}

fn known(name: &[u8], users: &Users) -> Result<Vec<u8>, CommandError> {
    if users.find(name).is_some() {
        return Ok(name.to_vec());
    }
    Err(CommandError::with(format!(
        "ERR No such user '{}'",
        printed(name)
    )))
}

#[cfg(test)]
mod tests {
    use super::*;
    use engine::command::args::OwnedArgs;
    use runtime::net::ConnId;

    fn read(words: &str) -> Result<Filter, CommandError> {
        let args: OwnedArgs = words.split(' ').map(str::as_bytes).collect();
        crate::commands::register();
        Filter::read(&args.as_args(), &Users::new(None), true)
    }

    fn client(id: u64) -> Connection {
        crate::commands::register();
        let addr = |port| PeerAddr::Inet(([127, 0, 0, 1], port).into());
        Connection::new(
            ConnId::from_bits(0),
            engine::order::ShardId(0),
            id,
            addr(5000),
            addr(6379),
            SteadyMillis(10_000),
            Users::new(None).default_user().clone(),
        )
    }

    fn kills(words: &str, id: u64) -> bool {
        read(words)
            .expect("right")
            .matches(&client(id), 1, SteadyMillis(15_000))
    }

    #[test]
    fn all_conditions_must_be_met() {
        assert!(kills("id 2", 2) && !kills("id 3", 2));
        assert!(kills("id 2 id 3", 2) && kills("id 3 id 2", 2) && !kills("not-id 2 not-id 3", 2));
        assert!(
            kills("addr 127.0.0.1:5000 laddr 127.0.0.1:6379", 2)
                && !kills("addr 127.0.0.1:5000 id 3", 2)
        );
        assert!(kills("type normal", 2) && !kills("type pubsub", 2) && !kills("TYPE slave", 2));
        assert!(kills("maxage 5", 2) && !kills("maxage 6", 2));
        assert!(kills("user default", 2));
        assert!(kills(
            "id 7 2 ip 127.0.0.1 db 0 flags N idle 5 not-name a not-capa r",
            2
        ));
        for other in [
            "not-id 7 2",
            "ip ::1",
            "db 1",
            "flags P",
            "idle 6",
            "name a",
            "lib-name a",
            "lib-ver 1",
            "capa r",
            "type primary",
        ] {
            assert!(!kills(other, 2), "{other}");
        }
    }

    #[test]
    fn the_calling_client_is_excluded_by_default() {
        assert!(!kills("type normal", 1) && !kills("skipme yes", 1) && kills("SKIPME no", 1));
    }

    #[test]
    fn errors_are_those_of_redis() {
        let error = |words| read(words).expect_err(words).line().to_owned();
        for wrong in ["id", "id 1 addr", "nothing 1", "skipme perhaps"] {
            assert_eq!(error(wrong), "ERR syntax error");
        }
        for wrong in ["id 0", "id -1", "id x", "id 99999999999999999999"] {
            assert_eq!(error(wrong), "ERR client-id should be greater than 0");
        }
        assert_eq!(
            error("type master-of-all"),
            "ERR Unknown client type 'master-of-all'"
        );
        assert_eq!(error("user bob"), "ERR No such user 'bob'");
    }
}

//! Filters of CLIENT LIST and CLIENT KILL.

use acl::users::Users;
use engine::command::args::Args;
use engine::command::error::{CommandError, printed};
use engine::command::number::integer;
use engine::ordered::OrderedMap;
use runtime::net::PeerAddr;
use std::net::IpAddr;

/// Type of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientType {
    /// Any other client.
    Normal,
    /// This replica's link to its primary.
    Primary,
    /// A replica.
    Replica,
    /// A client with subscriptions.
    PubSub,
}

impl ClientType {
    /// Parses the argument of TYPE.
    fn read(word: &[u8]) -> Result<Self, CommandError> {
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
}

/// A property of a client.
#[derive(Clone, Debug)]
pub enum Condition {
    /// It has one of these ids.
    Id(Vec<u64>),
    /// It is logged in as this user.
    User(Vec<u8>),
    /// It has this type.
    Type(ClientType),
    /// It has this address. None is a text that is no address, and matches no client.
    Peer(Option<PeerAddr>),
    /// It is connected to this address of the server.
    Local(Option<PeerAddr>),
    /// It comes from this IP address.
    Ip(Option<IpAddr>),
    /// It has this name.
    Name(Box<[u8]>),
    /// Its library has this name.
    Library(Box<[u8]>),
    /// Its library has this version.
    LibraryVersion(Box<[u8]>),
    /// It has all of these flags.
    Flags(String),
    /// It has selected this database.
    Database(i64),
    /// It has sent CLIENT CAPA redirect.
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
}

/// A selection of clients.
#[derive(Clone, Debug, Default)]
pub struct Filter {
    /// The conditions by the words that name them, so that the last of a kind counts.
    conditions: OrderedMap<Vec<u8>, Condition>,
    /// True to exclude the calling client.
    skip_me: bool,
}

/// Prefix of a condition that must not hold.
const NOT: &[u8] = b"not-";

impl Filter {
    /// Selects the client with this address.
    pub fn of_peer(address: &[u8]) -> Self {
        let peer = Condition::Peer(PeerAddr::parse(&String::from_utf8_lossy(address)));
        Filter {
            conditions: [(b"addr".to_vec(), peer)].into(),
            skip_me: false,
        }
    }

    /// Parses pairs of name and value; ID takes several values. A user has to exist in `users`. `skip_me` is the default of SKIPME.
    pub fn read(args: &Args<'_>, users: &Users, mut skip_me: bool) -> Result<Self, CommandError> {
        let (mut words, mut conditions) = (args.iter().peekable(), OrderedMap::new());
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

    /// True if a client meets all conditions. `is_asker` is true for the calling client.
    pub fn matches(&self, is_asker: bool, holds: impl Fn(&Condition) -> bool) -> bool {
        let mut conditions = self.conditions.iter();
        conditions.all(|(name, condition)| holds(condition) != name.starts_with(NOT))
            && !(self.skip_me && is_asker)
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

//! The one way by which all tools reach a server: addresses and URLs, logins, Sentinels, balancers, clusters and successors.
//!
//! Invariant: a refusal is never taken for an answer. A server that hides something may still have it.

pub(crate) mod client;
pub(crate) mod endpoint;
pub(crate) mod identity;
pub(crate) mod layout;
pub(crate) mod location;
pub(crate) mod locator;
pub(crate) mod members;
pub(crate) mod nodes;
pub(crate) mod primaries;
pub(crate) mod reply;
pub(crate) mod secrets;
pub(crate) mod sentinel;
pub(crate) mod tls;

/// The result of a question that a server may refuse, as it lacks the command or this user may not run it.
#[must_use]
pub(crate) enum Answer<T> {
    Given(T),
    /// The server's words.
    Refused(String),
}

impl<T> Answer<T> {
    /// For a caller that can't do without the answer.
    pub(crate) fn required(self) -> Result<T, String> {
        match self {
            Answer::Given(answer) => Ok(answer),
            Answer::Refused(why) => Err(why),
        }
    }
}

/// A reason why work stops.
#[derive(Debug)]
pub(crate) enum Trouble {
    /// A connection is lost, or can't be opened. New connections may succeed.
    Cut(String),
    /// A server that runs does not serve a key now, as during a failover or a move of slots. New connections may succeed.
    Unsettled(String),
    /// The user has to act.
    Final(String),
    /// A key was deleted or replaced while it was read in several steps.
    Replaced,
    /// The rest of a value has an element for whose reply the source would evict many keys.
    NoRoom,
}

pub(crate) type Result<T, E = Trouble> = std::result::Result<T, E>;

/// The errors of a client are those of its connection.
impl From<String> for Trouble {
    fn from(why: String) -> Self {
        Trouble::Cut(why)
    }
}

impl From<Trouble> for String {
    fn from(trouble: Trouble) -> Self {
        match trouble {
            Trouble::Cut(why) | Trouble::Unsettled(why) | Trouble::Final(why) => why,
            Trouble::NoRoom => "an element exceeds the room below maxmemory".to_owned(),
            Trouble::Replaced => "a key was replaced while it was read".to_owned(),
        }
    }
}

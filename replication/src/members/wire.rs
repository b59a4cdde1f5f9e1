//! Messages between members, and their text. Numbers are hexadecimal, except for counts.
//!
//! ```text
//!   REPLCONF member <Hello>    a replica introduces itself before PSYNC; the reply is a line with <Welcome>
//!   REPLCONF GETACK <Notice>   in the stream; other servers only see the request for an acknowledgement
//!   member_report:<Report>     in INFO, for Sentinels
//! ```

use engine::ordered::OrderedMap;
use std::fmt;
use std::str::{FromStr, SplitAsciiWhitespace};

use super::{ListAge, Listed, MemberId, Origin, Report, Roster, Term};
use crate::offset::ReplicationOffset;

/// Largest number of members that is accepted in a list.
const MOST_MEMBERS: usize = 1000;
/// Longest address in bytes: a host name and a port.
const LONGEST_ADDRESS: usize = 261;

/// Introduction of a replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hello {
    /// Its number.
    pub member: MemberId,
    /// Its number if it gets a full copy.
    pub spare: MemberId,
    /// Highest term that it has promised.
    pub promised: Term,
    /// End of its data.
    pub end: ReplicationOffset,
    /// Address at which it reaches the primary.
    pub primary: String,
    /// Newest list in its data, if that binds it to its group.
    pub roster: Option<Roster>,
}

/// Answer of a server that may be followed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Welcome {
    /// Its group.
    pub group: MemberId,
    /// Term that its followers promise.
    pub term: Term,
    /// Term of the newest list in its data.
    pub data: Term,
    /// End of the data that belongs to that term. Data beyond does not count.
    pub end: ReplicationOffset,
}

/// Message from the primary in the stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// The newest list of members.
    Members(Roster),
    /// The group ends: replies no longer wait for replicas.
    End,
    /// The replica with this address is asked to be a member, although it lacks `replicas-before-reply`.
    Invitation(String),
}

/// Error for text that is none of these messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Malformed;

/// Returns `text` if it can be a word of these messages, or else the empty text, which stands for an unknown address. Peers choose
/// their addresses.
pub(super) fn address(text: &str) -> &str {
    match text.len() <= LONGEST_ADDRESS
        && text
            .bytes()
            .all(|byte| byte.is_ascii_graphic() && byte != b'>')
    {
        true => text,
        false => "",
    }
}

impl fmt::Display for MemberId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:016x}", self.0)
    }
}

impl FromStr for MemberId {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Self, Malformed> {
        u64::from_str_radix(text, 16)
            .map(MemberId)
            .map_err(|_| Malformed)
    }
}

impl fmt::Display for Term {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}-{:016x}", self.number, self.tag)
    }
}

impl FromStr for Term {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Self, Malformed> {
        let (number, tag) = text.split_once('-').ok_or(Malformed)?;
        Ok(Term {
            number: number.parse().map_err(|_| Malformed)?,
            tag: tag.parse::<MemberId>()?.0,
        })
    }
}

/// `GROUP/TERM/VERSION`
impl fmt::Display for ListAge {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}/{}", self.group, self.term, self.version)
    }
}

impl FromStr for ListAge {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Self, Malformed> {
        let (group, rest) = text.split_once('/').ok_or(Malformed)?;
        let (term, version) = rest.split_once('/').ok_or(Malformed)?;
        Ok(ListAge {
            group: group.parse()?,
            term: term.parse()?,
            version: version.parse().map_err(|_| Malformed)?,
        })
    }
}

/// `GROUP TERM VERSION COPIES SPARED MEMBER ..`, where a member is `+NUMBER@ADDRESS`, or `-NUMBER@ADDRESS` if it is passive.
/// `>NUMBER` follows if it has an heir.
impl fmt::Display for Roster {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Roster {
            group,
            term,
            version,
            copies,
            spared,
            members,
        } = self;
        write!(formatter, "{group} {term} {version} {copies} {spared}")?;
        for (id, listed) in members {
            let sign = if listed.is_active { '+' } else { '-' };
            write!(formatter, " {sign}{id}@{}", listed.address)?;
            if let Some(heir) = listed.heir {
                write!(formatter, ">{heir}")?;
            }
        }
        Ok(())
    }
}

impl FromStr for Roster {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Self, Malformed> {
        let mut words = text.split_ascii_whitespace();
        let mut roster = Roster {
            group: next(&mut words)?,
            term: next(&mut words)?,
            version: next(&mut words)?,
            copies: next(&mut words)?,
            spared: next(&mut words)?,
            members: OrderedMap::new(),
        };
        for word in words {
            let (is_active, word) = match word.split_at_checked(1) {
                Some(("+", word)) => (true, word),
                Some(("-", word)) => (false, word),
                _ => return Err(Malformed),
            };
            let (id, text) = word.split_once('@').ok_or(Malformed)?;
            let (text, heir) = match text.split_once('>') {
                Some((text, heir)) => (text, Some(heir.parse()?)),
                None => (text, None),
            };
            let address = address(text).to_owned();
            roster.members.insert(
                id.parse()?,
                Listed {
                    is_active,
                    address,
                    heir,
                },
            );
        }
        match roster.members.len() {
            1..=MOST_MEMBERS => Ok(roster),
            _ => Err(Malformed),
        }
    }
}

fn next<T: FromStr>(words: &mut SplitAsciiWhitespace<'_>) -> Result<T, Malformed> {
    words
        .next()
        .and_then(|word| word.parse().ok())
        .ok_or(Malformed)
}

pub(super) fn offset(text: &str) -> Result<ReplicationOffset, Malformed> {
    text.parse().map(ReplicationOffset).map_err(|_| Malformed)
}

impl fmt::Display for Hello {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Hello {
            member,
            spare,
            promised,
            end,
            primary,
            roster,
        } = self;
        write!(formatter, "{member} {spare} {promised} {end} @{primary}")?;
        match roster {
            Some(roster) => write!(formatter, " {roster}"),
            None => Ok(()),
        }
    }
}

impl FromStr for Hello {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Self, Malformed> {
        let mut words = text.splitn(6, ' ');
        let mut word = || words.next().ok_or(Malformed);
        Ok(Hello {
            member: word()?.parse()?,
            spare: word()?.parse()?,
            promised: word()?.parse()?,
            end: offset(word()?)?,
            primary: address(word()?.strip_prefix('@').ok_or(Malformed)?).to_owned(),
            roster: words.next().map(str::parse).transpose()?,
        })
    }
}

impl fmt::Display for Welcome {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Welcome {
            group,
            term,
            data,
            end,
        } = self;
        write!(formatter, "{group} {term} {data} {end}")
    }
}

impl FromStr for Welcome {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Self, Malformed> {
        let mut words = text.split_ascii_whitespace();
        Ok(Welcome {
            group: next(&mut words)?,
            term: next(&mut words)?,
            data: next(&mut words)?,
            end: offset(words.next().ok_or(Malformed)?)?,
        })
    }
}

/// `MEMBER OFFSET [ROSTER]`. The reader knows the address.
impl fmt::Display for Report {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} {}", self.member, self.offset)?;
        match &self.roster {
            Some(roster) => write!(formatter, " {roster}"),
            None => Ok(()),
        }
    }
}

impl FromStr for Report {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Self, Malformed> {
        let mut words = text.splitn(3, ' ');
        let mut word = || words.next().ok_or(Malformed);
        Ok(Report {
            address: String::new(),
            member: word()?.parse()?,
            offset: offset(word()?)?,
            roster: words.next().map(str::parse).transpose()?,
        })
    }
}

/// `COUNTED ROSTER`
impl fmt::Display for Origin {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} {}", self.counted, self.roster)
    }
}

impl FromStr for Origin {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Self, Malformed> {
        let (counted, roster) = text.split_once(' ').ok_or(Malformed)?;
        Ok(Origin {
            roster: roster.parse()?,
            counted: offset(counted)?,
        })
    }
}

impl Notice {
    /// Its bytes in the stream.
    pub fn to_request(&self) -> Vec<u8> {
        engine::resp::command::request(&[b"REPLCONF", b"GETACK", self.to_string().as_bytes()])
    }
}

impl fmt::Display for Notice {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Notice::Members(roster) => write!(formatter, "members {roster}"),
            Notice::End => formatter.write_str("end"),
            Notice::Invitation(name) => write!(formatter, "invitation {name}"),
        }
    }
}

impl FromStr for Notice {
    type Err = Malformed;

    fn from_str(text: &str) -> Result<Self, Malformed> {
        match text.split_once(' ') {
            Some(("members", roster)) => Ok(Notice::Members(roster.parse()?)),
            Some(("invitation", name)) => Ok(Notice::Invitation(address(name).to_owned())),
            None if text == "end" => Ok(Notice::End),
            _ => Err(Malformed),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn roster() -> Roster {
        let term = Term {
            number: 7,
            tag: 0xab,
        };
        let mut roster = Roster::founded(MemberId(1), term, 2);
        let address = "10.0.0.2:6379".to_owned();
        let passive = Listed {
            is_active: false,
            address,
            heir: Some(MemberId(1)),
        };
        roster.members.insert(MemberId(u64::MAX), passive);
        roster
    }

    #[test]
    fn messages_are_read_back() {
        let promised = Term { number: 3, tag: 9 };
        for notice in [
            Notice::Members(roster()),
            Notice::End,
            Notice::Invitation("a:1".to_owned()),
        ] {
            assert_eq!(notice.to_string().parse(), Ok(notice));
        }
        for roster in [None, Some(roster())] {
            let hello = Hello {
                member: MemberId(1),
                spare: MemberId(2),
                promised,
                end: ReplicationOffset(17),
                primary: "a:1".to_owned(),
                roster,
            };
            assert_eq!(hello.to_string().parse().as_ref(), Ok(&hello));
            let report = Report {
                address: String::new(),
                member: hello.member,
                offset: hello.end,
                roster: hello.roster,
            };
            assert_eq!(report.to_string().parse(), Ok(report));
        }
        let welcome = Welcome {
            group: MemberId(1),
            term: promised,
            data: Term::default(),
            end: ReplicationOffset(u64::MAX),
        };
        assert_eq!(welcome.to_string().parse(), Ok(welcome));
    }

    #[test]
    fn an_address_cannot_add_lines_to_info() {
        let hello: Hello = "1 2 0-0 0 @a\r\nrole:master".parse().unwrap();
        assert_eq!(hello.primary, "");
    }

    proptest! {
        #[test]
        fn malformed_text_is_refused_without_a_panic(cut in 0usize..120, extra in ".{0,20}") {
            let text = Notice::Members(roster()).to_string();
            let cut: String = text.chars().take(cut).chain(extra.chars()).collect();
            let _ = cut.parse::<Notice>();
            let _ = cut.parse::<Hello>();
            let _ = cut.parse::<Welcome>();
            let _ = cut.parse::<Report>();
        }
    }
}

//! Version of the redis-server under comparison.

use std::fmt;

use crate::real::{Client, Reply};

/// Version of the redis-server under comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Reference {
    major: u32,
    minor: u32,
    patch: u32,
    pub(super) is_valkey: bool,
}

impl Reference {
    /// Version of the server that `client` is connected to.
    ///
    /// # Panics
    /// If INFO does not contain the version.
    pub(super) fn of(client: &mut Client) -> Self {
        let reply = client.ask("INFO server").expect("the server answers");
        let text = match &reply {
            Reply::Bulk(Some(text)) => String::from_utf8_lossy(text).into_owned(),
            other => panic!("INFO answers {other}"),
        };
        Reference::read(&text).expect("INFO names the version")
    }

    #[cfg(test)]
    pub(super) const REDIS_72: Reference = Reference {
        major: 7,
        minor: 2,
        patch: 0,
        is_valkey: false,
    };

    fn read(info: &str) -> Option<Self> {
        let field = |name| info.lines().find_map(|line| line.strip_prefix(name));
        let version = field("valkey_version:").or(field("redis_version:"))?;
        let mut numbers = version.split('.').map(|number| number.parse().ok());
        Some(Reference {
            major: numbers.next()??,
            minor: numbers.next()??,
            patch: numbers.next()??,
            is_valkey: field("valkey_version:").is_some(),
        })
    }

    /// True for Redis 8 and Valkey.
    pub(super) fn is_newer(self) -> bool {
        self.major >= 8
    }

    /// True if it is older than Redis 7.2, with which Darter is compatible.
    pub(super) fn is_before_72(self) -> bool {
        (self.major, self.minor) < (7, 2)
    }
}

impl fmt::Display for Reference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.major, self.minor, self.patch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_read_from_info() {
        let read = |version| Reference::read(&format!("# Server\r\nredis_version:{version}\r\n"));
        let older = read("7.0.15").unwrap();
        assert!(older.is_before_72() && older.to_string() == "7.0.15");
        assert!(!read("7.2.11").unwrap().is_before_72());
        assert_eq!(read("seven"), None);
    }
}

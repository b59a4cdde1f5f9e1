//! How commands are sent to a server: its login, and its names of renamed commands.

use data::ordered::OrderedMap;
use data::resp::command::request;

/// Login and renamed commands of a group's servers, or of other Sentinels.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Access {
    pub(super) user: Option<Vec<u8>>,
    pub(super) password: Option<Vec<u8>>,
    /// New names by the original ones in upper case.
    pub(super) renamed: OrderedMap<String, String>,
}

impl Access {
    /// AUTH, if there is a password.
    pub(super) fn login(&self) -> Option<Vec<u8>> {
        let password = self.password.as_deref()?;
        let mut words = vec![self.name("AUTH").as_bytes()];
        words.extend(self.user.as_deref());
        words.push(password);
        Some(request(&words))
    }

    /// A command, with the name that the server has given it. Invariant: there is at least the name.
    pub(super) fn encode(&self, words: &[&str]) -> Vec<u8> {
        let mut bytes: Vec<&[u8]> = words.iter().map(|word| word.as_bytes()).collect();
        bytes[0] = self.name(words[0]).as_bytes();
        request(&bytes)
    }

    fn name<'n>(&'n self, command: &'n str) -> &'n str {
        self.renamed.get(command).map_or(command, String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_have_the_names_that_the_server_gave_them() {
        let renamed = [("CONFIG".to_owned(), "GUESSME".to_owned())].into();
        let mut access = Access {
            renamed,
            ..Access::default()
        };
        assert_eq!(
            access.encode(&["CONFIG", "PING"]),
            b"*2\r\n$7\r\nGUESSME\r\n$4\r\nPING\r\n"
        );
        assert_eq!(access.login(), None);
        access.password = Some(b"p\xff".to_vec());
        assert_eq!(
            access.login().expect("a login"),
            b"*2\r\n$4\r\nAUTH\r\n$2\r\np\xff\r\n"
        );
        access.user = Some(b"u".to_vec());
        let login = b"*3\r\n$4\r\nAUTH\r\n$1\r\nu\r\n$2\r\np\xff\r\n";
        assert_eq!(access.login().expect("a login"), login);
    }
}

//! The file of ACL users (`aclfile`), with a line `user name rule ..` for each. It is loaded completely or not at all.

use std::collections::HashSet;
use std::path::Path;

use engine::command::error::printed;

use super::rule::{RuleError, has_blanks, rules};
use super::user::User;
use super::users::{NewChannels, Users};
use config::replace::replace;
use config::topic::general::os_text;
use engine::resp::words::quote;
use engine::session::hello::is_plain;

/// End of the message that lists all errors of a file.
const UNCHANGED: &str =
    "WARNING: ACL errors detected, no change to the previously active ACL rules was performed";

/// Loads users from a file. If it does not declare `default`, that user has `password`. Redis would let everyone in then.
///
/// # Errors
/// All errors of the file in one message, in Redis's words.
pub fn load(path: &Path, password: Option<&[u8]>, channels: NewChannels) -> Result<Users, String> {
    parse(
        &read(path)?,
        &path.display().to_string(),
        password,
        channels,
    )
}

/// A message for each line that keeps a file from loading. Names of commands are checked if the caller `knows_commands`.
pub fn faults(path: &Path, knows_commands: bool) -> Vec<String> {
    let name = path.display().to_string();
    let faults = match read(path) {
        Ok(text) => parse_lines(&text, &name, None, NewChannels::None, knows_commands).1,
        Err(why) => vec![why],
    };
    faults
        .iter()
        .map(|fault| fault.trim_end().to_owned())
        .collect()
}

fn read(path: &Path) -> Result<Vec<u8>, String> {
    runtime::host::disk().read_all(path).map_err(|error| {
        let path = path.display();
        format!(
            "Error loading ACLs, opening file '{path}': {}",
            os_text(&error)
        )
    })
}

/// Replaces the file of users atomically.
///
/// # Errors
/// The file is unchanged.
pub fn save(path: &Path, users: &Users) -> std::io::Result<()> {
    let mut text = Vec::new();
    for user in users.iter() {
        text.extend(user.line());
        text.push(b'\n');
    }
    replace(path, &text)
}

fn parse(
    text: &[u8],
    name: &str,
    password: Option<&[u8]>,
    channels: NewChannels,
) -> Result<Users, String> {
    match parse_lines(text, name, password, channels, true) {
        (users, errors) if errors.is_empty() => Ok(users),
        (_, errors) => Err(errors.concat() + UNCHANGED),
    }
}

/// The users of the good lines, and a message for each bad line.
fn parse_lines(
    text: &[u8],
    name: &str,
    password: Option<&[u8]>,
    channels: NewChannels,
    knows_commands: bool,
) -> (Users, Vec<String>) {
    let mut users = Users::new(password);
    let mut seen = HashSet::new();
    let mut errors = Vec::new();
    for (number, line) in (1..).zip(config::redis_file::lines(text)) {
        let line = line.trim_ascii();
        if line.is_empty() || line.starts_with(b"#") {
            continue;
        }
        match user(line, channels, knows_commands) {
            Ok(user) if seen.insert(user.name().to_vec()) => users.put(user),
            Ok(user) => errors.push(format!(
                "WARNING: Duplicate user '{}' found on line {number}. ",
                printed(user.name())
            )),
            Err(fault) => errors.push(fault.message(name, number)),
        }
    }
    (users, errors)
}

/// Error in a line.
enum Fault {
    NoUser,
    Unmatched,
    Rules(Vec<(Vec<u8>, RuleError)>),
}

impl Fault {
    fn message(&self, name: &str, number: usize) -> String {
        match self {
            Fault::NoUser => {
                format!("{name}:{number} should start with user keyword followed by the username. ")
            }
            Fault::Unmatched => {
                format!("{name}:{number}: Unmatched parenthesis in selector definition. ")
            }
            Fault::Rules(faults) => {
                // Names of commands are no secrets and are all reported. Of the other errors only the first is, as the rest may
                // follow from it.
                let mut is_first = true;
                let mut text = String::new();
                for (rule, why) in faults {
                    if *why == RuleError::Unknown {
                        let rule = printed(rule);
                        text.push_str(&format!(
                            "{name}:{number}: Error in applying operation '{rule}': {why}. "
                        ));
                    } else if std::mem::take(&mut is_first) {
                        text.push_str(&format!("{name}:{number}: {why}. "));
                    }
                }
                text
            }
        }
    }
}

fn user(line: &[u8], channels: NewChannels, knows_commands: bool) -> Result<User, Fault> {
    let mut words = line
        .split(|byte| *byte == b' ')
        .map(<[u8]>::trim_ascii)
        .filter(|word| !word.is_empty());
    let keyword = words.next();
    // ACL SAVE writes the user with the empty name like this.
    let is_nameless = line.starts_with(b"user  on ") || line.starts_with(b"user  off ");
    let name = if is_nameless {
        Some(&b""[..])
    } else {
        words.next()
    };
    let (Some(b"user"), Some(name)) = (keyword, name) else {
        return Err(Fault::NoUser);
    };
    if has_blanks(name) {
        return Err(Fault::NoUser);
    }
    let words: Vec<&[u8]> = words.collect();
    let rules = rules(&words).map_err(|_| Fault::Unmatched)?;
    let mut user = User::new(name, 0, channels);
    let mut faults = Vec::new();
    for rule in rules {
        if let Err(why) = user.apply(&rule, channels)
            && (knows_commands || why != RuleError::Unknown)
        {
            faults.push((rule, why));
        }
    }
    if faults.is_empty() {
        Ok(user)
    } else {
        Err(Fault::Rules(faults))
    }
}

/// Formats a user for the configuration file, without the leading word `user`.
pub fn declaration(user: &User) -> Vec<u8> {
    let line = user.line();
    let words = line.split(|byte| *byte == b' ').skip(1);
    let is_plain = |word: &[u8]| is_plain(word) && !word.iter().any(|byte| b"\"'\\".contains(byte));
    let words = words.map(|word| match is_plain(word) {
        true => word.to_vec(),
        false => quote(word),
    });
    words.collect::<Vec<_>>().join(&b' ')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Vec<String>, String> {
        crate::testing::register();
        let users = parse(text.as_bytes(), "users.acl", None, NewChannels::None)?;
        let lines = users.iter().map(|user| user.line());
        Ok(lines
            .map(|line| String::from_utf8(line).expect("UTF-8"))
            .collect())
    }

    #[test]
    fn lines_become_users() {
        assert_eq!(
            read("# the shop\n\n user  b on  nopass\t\r\nuser a (+get\t~a ) +set\n\n"),
            Ok(vec![
                "user a off sanitize-payload resetchannels -@all +set (~a resetchannels -@all +get)".into(),
                "user b on nopass sanitize-payload resetchannels -@all".into(),
                "user default on nopass sanitize-payload ~* &* +@all".into(),
            ])
        );
        let default = "user default off sanitize-payload resetchannels -@all";
        assert_eq!(read("user default"), Ok(vec![default.into()]));
    }

    #[test]
    fn all_errors_are_reported_as_in_redis() {
        for (text, expected) in [
            (
                "user",
                "users.acl:1 should start with user keyword followed by the username. ",
            ),
            (
                "\nuse a on",
                "users.acl:2 should start with user keyword followed by the username. ",
            ),
            (
                "user a on\nuser a off",
                "WARNING: Duplicate user 'a' found on line 2. ",
            ),
            ("user a foo on", "users.acl:1: Syntax error. "),
            ("user a (on)", "users.acl:1: Syntax error. "),
            (
                "user a (+get",
                "users.acl:1: Unmatched parenthesis in selector definition. ",
            ),
            (
                "user b +no <a foo +na",
                "users.acl:1: Error in applying operation '+no': Unknown command or category name in ACL. users.acl:1: The \
                 password you are trying to remove from the user does not exist. users.acl:1: Error in applying operation \
                 '+na': Unknown command or category name in ACL. ",
            ),
        ] {
            assert_eq!(read(text), Err(format!("{expected}{UNCHANGED}")), "{text}");
        }
    }

    #[test]
    fn saved_users_can_be_loaded() {
        crate::testing::register();
        let name = format!("darter-acl-{}.acl", std::process::id());
        let path = std::env::temp_dir().join(name);
        let mut users = Users::new(Some(b"secret"));
        users
            .set(
                b"a",
                &[b"on", b">p", b"~x", b"(+get", b"&c)"],
                NewChannels::None,
            )
            .expect("the rules are valid");
        users
            .set(b"", &[b"on"], NewChannels::None)
            .expect("the rule is valid");
        save(&path, &users).expect("the file can be written");
        let again = load(&path, None, NewChannels::All).expect("a saved file can be loaded");
        std::fs::remove_file(&path).expect("the file exists");
        let lines = |users: &Users| users.iter().map(|user| user.line()).collect::<Vec<_>>();
        assert_eq!(lines(&again), lines(&users));
        let fault = load(&path, None, NewChannels::All).expect_err("the file was deleted");
        assert!(fault.ends_with("': No such file or directory"), "{fault}");
    }
}

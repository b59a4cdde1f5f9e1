//! Keeps the passwords of the command line out of all output. A URL may also stand where a file belongs, or in no place at all, and
//! is then repeated by an error. So the words are examined before anything knows their meaning.

use data::ordered::ColdSort;
use std::cmp::Reverse;
use std::ffi::OsString;
use std::sync::OnceLock;

static SECRETS: OnceLock<Vec<Secret>> = OnceLock::new();

struct Secret {
    /// With the sign that stands beside it, so that a short password does not match other text.
    text: String,
    replacement: &'static str,
}

fn secrets_in(word: &str) -> Vec<Secret> {
    let after_scheme = word.split_once("://").map(|(_, rest)| rest);
    let mut secrets = Vec::new();
    // The `@` in the name of a file or an object hides nothing.
    if let Some((login, _)) = after_scheme.unwrap_or(word).rsplit_once('@')
        && !word.starts_with(['/', '.'])
        && (login.contains(':')
            || after_scheme.is_some() && !(word.contains("s3://") && login.contains('/')))
        && !login.is_empty()
    {
        secrets.push(Secret {
            text: format!("{login}@"),
            replacement: "***@",
        });
    }
    if let Some((_, query)) = after_scheme.and_then(|rest| rest.rsplit('@').next()?.split_once('?'))
    {
        secrets.push(Secret {
            text: format!("?{query}"),
            replacement: "?***",
        });
    }
    // A rule of ACL SETUSER that adds or removes a password.
    if word.starts_with(['>', '<']) && word.len() > 1 {
        secrets.push(Secret {
            text: word.to_owned(),
            replacement: "***",
        });
    }
    // The form of StackExchange.Redis.
    if let Some(start) = word
        .to_ascii_lowercase()
        .find("password=")
        .filter(|start| word[..*start].ends_with([',', ';']))
    {
        secrets.push(Secret {
            text: word[start..].to_owned(),
            replacement: "password=***",
        });
    }
    // A login whose host is missing.
    if let Some(rest) =
        after_scheme.filter(|rest| !rest.contains(['@', '[']) && !word.contains("s3://"))
        && let Some((_, port)) = rest.split_once(':')
        && port
            .split(['/', '?', ',', ';'])
            .next()
            .is_some_and(|port| port.parse::<u16>().is_err() && !port.is_empty())
    {
        secrets.push(Secret {
            text: format!("://{rest}"),
            replacement: "://***",
        });
    }
    secrets
}

/// Notes the passwords among the arguments of this process.
pub(crate) fn remember(arguments: &[OsString]) {
    let words = arguments.iter().map(|word| word.to_string_lossy());
    SECRETS.get_or_init(|| words.flat_map(|word| secrets_in(&word)).collect());
}

fn without(secrets: &[Secret], text: String) -> String {
    // If one password ends with another, replacing the shorter first would leave the beginning of the longer.
    let mut longest_first = Vec::from_iter(secrets);
    longest_first.cold_sort_by_key(|secret| Reverse(secret.text.len()));
    longest_first.iter().fold(text, |text, secret| {
        text.replace(&secret.text, secret.replacement)
    })
}

/// The text without those passwords.
pub(crate) fn hide(text: String) -> String {
    without(SECRETS.get().map_or(&[], Vec::as_slice), text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_that_ends_with_another_is_hidden_whole() {
        let words = ["redis://one@a", "redis://:topone@b"];
        let secrets = Vec::from_iter(words.into_iter().flat_map(secrets_in));
        let shown = without(&secrets, words.join(" "));
        assert_eq!(shown, "redis://***@a redis://***@b");
    }

    #[test]
    fn only_logins_and_queries_are_hidden() {
        for (word, shown) in [
            ("redis://me:se/cr@t@host:1", "redis://***@host:1"),
            ("--from=rediss://secret@host", "--from=rediss://***@host"),
            ("me:secret@host", "***@host"),
            ("redis://host?password=secret", "redis://host?***"),
            ("s3://key:se/cret@bucket", "s3://***@bucket"),
            ("host:1,Password=se,cret", "host:1,password=***"),
            ("redis://:secret", "redis://***"),
            (
                "redis+sentinel://a:1,b:2/group",
                "redis+sentinel://a:1,b:2/group",
            ),
            ("s3://bucket/a@b", "s3://bucket/a@b"),
            ("/backups/12:00@home", "/backups/12:00@home"),
        ] {
            assert_eq!(without(&secrets_in(word), word.to_owned()), shown);
        }
    }
}

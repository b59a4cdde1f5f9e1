//! The commands that carry the requests of a change, and their replies.

use engine::command::args::OwnedArgs;
use engine::resp::elements::{array_elements, bulk, integer};

use super::{Answer, Request, Version};

/// The words of a request about the client's `command`.
pub fn words_of(request: Request, command: &OwnedArgs) -> OwnedArgs {
    let (before, after) = match request {
        Request::Survey => return OwnedArgs::from_iter([&b"_ft.definitions"[..]]),
        Request::Check { expected: None } => ("_ft.check *".to_owned(), String::new()),
        Request::Check {
            expected: Some(version),
        } => (format!("_ft.check {version}"), String::new()),
        Request::Purge { scope, count } => (format!("_ft.purge {count}"), format!("SCOPE {scope}")),
        Request::Decide { base } | Request::Spread { base } => {
            (format!("_ft.change {base}"), String::new())
        }
    };
    let before = before.split_whitespace().map(str::as_bytes);
    let after = after.split_whitespace().map(str::as_bytes);
    before
        .chain(command.as_args().iter())
        .chain(after)
        .collect()
}

/// Reads the reply to a request. `owners` is the digest of the owners to which the request was sent.
pub fn answer_of(request: Request, reply: &[u8], owners: u64) -> Answer {
    if let Some(why) = reply.strip_prefix(b"-") {
        return Answer::Error(String::from_utf8_lossy(why.trim_ascii_end()).into_owned());
    }
    let words = Vec::from_iter(array_elements(reply).into_iter().filter_map(bulk));
    let answer = match (request, &words[..]) {
        (Request::Survey, _) => surveyed(&words, owners),
        (Request::Purge { .. }, _) => integer(reply).map(|shards| Answer::Purged {
            has_more: shards > 0,
        }),
        (Request::Check { .. }, [base, next, scope @ ..]) => {
            checked(base, next, scope.first().copied())
        }
        _ => {
            let versions: Option<_> = words.iter().map(|word| Version::parse(word)).collect();
            versions.map(Answer::Versions)
        }
    };
    answer.unwrap_or_else(|| Answer::Error("ERR A primary has sent a malformed reply".to_owned()))
}

/// The number of words that a change of a dictionary adds or deletes, from the reply to its [`Request::Check`].
pub fn changed_words(reply: &[u8]) -> Option<i64> {
    array_elements(reply).into_iter().find_map(integer)
}

fn surveyed(words: &[&[u8]], owners: u64) -> Option<Answer> {
    let owners = owners.to_string();
    let mut versions = Vec::new();
    for [version, known_owners] in words.as_chunks().0 {
        if *known_owners != owners.as_bytes() {
            return Some(Answer::OtherOwners);
        }
        versions.push(Version::parse(version)?);
    }
    Some(Answer::Versions(versions))
}

fn checked(base: &[u8], next: &[u8], scope: Option<&[u8]>) -> Option<Answer> {
    let scope = match scope {
        Some(digits) => Some(str::from_utf8(digits).ok()?.parse().ok()?),
        None => None,
    };
    Some(Answer::Checked {
        base: Version::parse(base)?,
        next: Version::parse(next)?,
        scope,
    })
}

//! Words of ACL rules (`on`, `>password`, `~key:*`, `+@read`, `(..)`): errors, and joining the words of a selector.

use std::fmt;

/// Reasons to refuse a rule. `Display` is Redis's text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RuleError {
    /// The word is no rule.
    Syntax,
    /// There is no command or category with this name.
    Unknown,
    /// `+parent|sub|arg`: a first argument of a subcommand.
    FirstArgumentOfSubcommand,
    /// A key pattern although all keys are allowed.
    AllKeysAlready,
    /// A channel pattern although all channels are allowed.
    AllChannelsAlready,
    /// The password to remove does not exist.
    NoSuchPassword,
    /// The hash does not have 64 hexadecimal digits.
    PasswordHash,
    /// The number of a database is negative or too large.
    Database,
}

impl fmt::Display for RuleError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            RuleError::Syntax => "Syntax error",
            RuleError::Database => "The provided database ID is out of range",
            RuleError::Unknown => "Unknown command or category name in ACL",
            RuleError::FirstArgumentOfSubcommand => {
                "Allowing first-arg of a subcommand is not supported"
            }
            RuleError::AllKeysAlready => {
                "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any effect. Try \
                 'resetkeys' to start with an empty list of patterns"
            }
            RuleError::AllChannelsAlready => {
                "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have any effect. \
                 Try 'resetchannels' to start with an empty list of channels"
            }
            RuleError::NoSuchPassword => {
                "The password you are trying to remove from the user does not exist"
            }
            RuleError::PasswordHash => {
                "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters"
            }
        })
    }
}

/// The selector that starts with the word at this index has no closing parenthesis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unmatched(pub usize);

/// Joins words into rules: a selector may be spread over several words, which become one rule with blanks between them.
///
/// # Errors
/// [`Unmatched`].
pub fn rules(words: &[&[u8]]) -> Result<Vec<Vec<u8>>, Unmatched> {
    let mut rules: Vec<Vec<u8>> = Vec::with_capacity(words.len());
    let mut open: Option<(usize, Vec<u8>)> = None;
    for (index, word) in words.iter().enumerate() {
        let (begin, rule) = match open.take() {
            None if word.first() != Some(&b'(') => {
                rules.push(word.to_vec());
                continue;
            }
            None => (index, word.to_vec()),
            Some((begin, mut rule)) => {
                // Nested selectors are refused, because Redis would drop the outer one.
                if word.first() == Some(&b'(') && word.last() != Some(&b')') {
                    return Err(Unmatched(index));
                }
                rule.push(b' ');
                rule.extend_from_slice(word);
                (begin, rule)
            }
        };
        if rule.last() == Some(&b')') {
            rules.push(rule);
        } else {
            open = Some((begin, rule));
        }
    }
    match open {
        Some((begin, _)) => Err(Unmatched(begin)),
        None => Ok(rules),
    }
}

/// A wrong rule as a report may show it. Any other word than one about commands may be a mistyped password.
pub fn without_secret(rule: &[u8]) -> &[u8] {
    match rule {
        [b'+' | b'-', ..] => rule,
        _ => b"(redacted)",
    }
}

/// True if the word contains blanks or zero bytes, and so can't be written as one word.
pub(super) fn has_blanks(word: &[u8]) -> bool {
    word.iter()
        .any(|byte| matches!(byte, b' ' | b'\t' | b'\n' | b'\r' | 0x0b | 0x0c | 0))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn joined(words: &[&str]) -> Result<Vec<String>, Unmatched> {
        let words: Vec<&[u8]> = words.iter().map(|word| word.as_bytes()).collect();
        let rules = rules(&words)?.into_iter();
        Ok(rules
            .map(|rule| String::from_utf8(rule).expect("UTF-8"))
            .collect())
    }

    #[test]
    fn selectors_are_joined() {
        assert_eq!(
            joined(&["on", "(~a", "+get", ")", "(+set)", "(", "~b", "+get)"]),
            Ok(vec![
                "on".into(),
                "(~a +get )".into(),
                "(+set)".into(),
                "( ~b +get)".into()
            ])
        );
        assert_eq!(joined(&[")", "a("]), Ok(vec![")".into(), "a(".into()]));
        assert_eq!(joined(&["on", "(~a", "+get"]), Err(Unmatched(1)));
        assert_eq!(joined(&["("]), Err(Unmatched(0)));
        assert_eq!(joined(&["(+get", "("]), Err(Unmatched(1)));
    }
}

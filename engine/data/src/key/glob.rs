//! Glob patterns of KEYS, SCAN, PSUBSCRIBE, CONFIG GET and ACLs.
//!
//! ```text
//! *  any bytes    ?  one byte    [ab] [a-z]  one of these    [^a]  one other than these    \x  the byte x
//! ```
//!
//! Special cases follow Redis. A class without `]` extends to the end of the pattern. A range takes the byte after its
//! `-` literally, even `]` or `\`, and its ends may be in either order. `[]` matches nothing and `[^]` any byte. A `\`
//! at the end of the pattern is literal. The empty text matches `*` and the empty pattern, but not `**`.
//!
//! Invariant: the time is at most proportional to the product of both lengths, and there is no recursion. After a later
//! `*` is reached, the extent of an earlier one never needs to change, so a single position for backtracking suffices.

/// Case sensitivity of a match.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Case {
    /// Upper and lower case letters are different.
    Exact,
    /// ASCII letters match in either case. As in Redis, a letter after a `\` in a class matches only itself.
    Ignore,
}

impl Case {
    fn fold(self, byte: u8) -> u8 {
        match self {
            Self::Exact => byte,
            Self::Ignore => byte.to_ascii_lowercase(),
        }
    }
}

/// Maximum number of `*` that are followed by something else. As in Redis, a pattern with more of them matches nothing.
const MOST_STARS: usize = 1000;

/// True if `pattern` matches the whole `text`.
pub fn matches(pattern: &[u8], text: &[u8], case: Case) -> bool {
    matches_counting(pattern, text, case, |_| true)
}

/// As [`matches()`]. Tells `read` the number of the pattern's bytes that each step reads, and returns false as soon as `read` does.
#[inline]
pub fn matches_counting(
    pattern: &[u8],
    text: &[u8],
    case: Case,
    mut read: impl FnMut(usize) -> bool,
) -> bool {
    if text.is_empty() {
        return matches!(pattern, [] | [b'*']);
    }
    let (mut at, mut seen, mut stars) = (0, 0, 0);
    let mut last_star = None;
    while let Some(byte) = text.get(seen) {
        match pattern.get(at..).unwrap_or_default() {
            [b'*', ..] => {
                at += 1;
                // Adjacent stars count as one, and a star at the end of the pattern does not count.
                let is_counted = !matches!(pattern.get(at), None | Some(b'*'));
                stars += usize::from(is_counted);
                if stars > MOST_STARS || !read(1) {
                    return false;
                }
                if at == pattern.len() {
                    return true;
                }
                last_star = Some((at, seen, stars));
                continue;
            }
            [] => {}
            rest @ [first, ..] if first == byte && is_literal(*first) => {
                let pairs = rest.iter().zip(&text[seen..]);
                let len = pairs
                    .take_while(|(own, other)| own == other && is_literal(**own))
                    .count();
                if !read(len) {
                    return false;
                }
                (at, seen) = (at + len, seen + len);
                continue;
            }
            rest => {
                let (matched, len) = one(rest, *byte, case);
                if !read(len) {
                    return false;
                }
                if matched {
                    at += len;
                    seen += 1;
                    continue;
                }
            }
        }
        // Backtracks: the last `*` takes one more byte, and the rest of the pattern is matched again.
        let Some((behind_star, from, counted)) = last_star else {
            return false;
        };
        let passed = misfits(&pattern[behind_star..], &text[from + 1..], case);
        if !read(passed) {
            return false;
        }
        (at, seen, stars) = (behind_star, from + 1 + passed, counted);
        last_star = Some((at, seen, stars));
    }
    pattern[at..].iter().all(|byte| read(1) && *byte == b'*')
}

/// Number of bytes at the start of `text` at which no match of `pattern` can begin, as far as its first byte shows that.
#[inline(always)]
fn misfits(pattern: &[u8], text: &[u8], case: Case) -> usize {
    match (pattern, case) {
        ([first, ..], Case::Exact) if is_literal(*first) => {
            text.iter().take_while(|byte| *byte != first).count()
        }
        _ => 0,
    }
}

/// True if a byte of a pattern stands for itself.
#[inline(always)]
fn is_literal(byte: u8) -> bool {
    !matches!(byte, b'*' | b'?' | b'[' | b'\\')
}

/// Matches `byte` against the first element of `pattern`, which is not a `*`. Also returns the length of the element.
#[inline(always)]
fn one(pattern: &[u8], byte: u8, case: Case) -> (bool, usize) {
    match pattern {
        [b'?', ..] => (true, 1),
        [b'[', b'^', items @ ..] => {
            let (matched, len) = class(items, byte, case);
            (!matched, 2 + len)
        }
        [b'[', items @ ..] => {
            let (matched, len) = class(items, byte, case);
            (matched, 1 + len)
        }
        [b'\\', literal, ..] => (case.fold(*literal) == case.fold(byte), 2),
        [literal, ..] => (case.fold(*literal) == case.fold(byte), 1),
        [] => (false, 0),
    }
}

/// Matches `byte` against the items of a class. Also returns their length, including the `]`.
fn class(items: &[u8], byte: u8, case: Case) -> (bool, usize) {
    let mut matched = false;
    let mut rest = items;
    loop {
        rest = match rest {
            [] => break,
            [b']', behind @ ..] => {
                rest = behind;
                break;
            }
            [b'\\', literal, behind @ ..] => {
                matched |= *literal == byte;
                behind
            }
            [first, b'-', last, behind @ ..] => {
                let (first, last) = (*first.min(last), *first.max(last));
                matched |= (case.fold(first)..=case.fold(last)).contains(&case.fold(byte));
                behind
            }
            [literal, behind @ ..] => {
                matched |= case.fold(*literal) == case.fold(byte);
                behind
            }
        };
    }
    (matched, items.len() - rest.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::select;

    /// Results of redis-server 7.0.15 for SET with the text, then KEYS with the pattern.
    #[rustfmt::skip]
    const FACTS: &[(&[u8], &[u8], bool)] = &[
        (b"*", b"", true),
        (b"**", b"abc", true),
        (b"**", b"", false),
        (b"", b"", true),
        (b"", b"a", false),
        (b"a", b"", false),
        (b"?", b"a", true),
        (b"?", b"", false),
        (b"??", b"a", false),
        (b"a*c", b"abbc", true),
        (b"a*c", b"abcd", false),
        (b"*a*b*c*", b"xxaxxbxxcxx", true),
        (b"[abc]", b"b", true),
        (b"[abc]", b"d", false),
        (b"[^abc]", b"b", false),
        (b"[^abc]", b"d", true),
        (b"[a-c]", b"b", true),
        (b"[c-a]", b"b", true),
        (b"[a-]", b"-", false),
        (b"[a-]", b"a", true),
        (b"[a-]", b"]", true),
        (b"[a-]", b"b", false),
        (b"[a-]x", b"ax", false),
        (b"[a-]x", b"b", false),
        (b"[a-]x]", b"b", false),
        (b"[a-]x]", b"^", true),
        (b"[]a]", b"a", false),
        (b"[]a]", b"]", false),
        (b"[]a]", b"", false),
        (b"[]", b"a", false),
        (b"[]", b"", false),
        (b"[", b"", false),
        (b"[", b"[", false),
        (b"[", b"a", false),
        (b"[a", b"a", true),
        (b"[a", b"b", false),
        (b"[a", b"", false),
        (b"[^a", b"b", true),
        (b"[^a", b"a", false),
        (b"[^", b"a", true),
        (b"[^]", b"a", true),
        (b"[^]", b"", false),
        (b"[^]x", b"ax", true),
        (b"[\\]]", b"]", true),
        (b"[\\]]", b"\\", false),
        (b"[\\^a]", b"^", true),
        (b"[a\\-c]", b"b", false),
        (b"[a\\-c]", b"-", true),
        (b"[a-\\c]", b"b", false),
        (b"[a-\\c]", b"\\", true),
        (b"[a-\\c]", b"Z", false),
        (b"[a-\\]", b"a", true),
        (b"[a-\\]", b"]", true),
        (b"[!a]", b"b", false),
        (b"[!a]", b"!", true),
        (b"[!a]", b"a", true),
        (b"\\*", b"*", true),
        (b"\\*", b"a", false),
        (b"\\", b"\\", true),
        (b"\\", b"", false),
        (b"a\\", b"a\\", true),
        (b"a\\", b"a", false),
        (b"\\\\", b"\\", true),
        (b"[\\", b"\\", true),
        (b"[\\", b"a", false),
        (b"[a\\", b"\\", true),
        (b"[a\\", b"a", true),
        (b"[a-", b"a", true),
        (b"[a-", b"-", true),
        (b"[a-", b"b", false),
        (b"[a-z", b"m", true),
        (b"[a-z", b"mm", false),
        (b"[a", b"ab", false),
        (b"a*", b"", false),
        (b"a***", b"a", true),
        (b"*[", b"a", false),
        (b"*[", b"", false),
        (b"*[a", b"xa", true),
        (b"?*", b"", false),
        (b"?*", b"a", true),
        (b"*?", b"", false),
        (b"*?", b"a", true),
        (b"*\\", b"x\\", true),
        (b"*\\", b"x", false),
        (b"[a-c-e]", b"d", false),
        (b"[a-c-e]", b"-", true),
        (b"[a-c-e]", b"e", true),
        (b"[--a]", b".", true),
        (b"[^-]", b"-", false),
        (b"[^^]", b"^", false),
        (b"[a^]", b"^", true),
        (b"[\x80-\xff]", b"\x90", true),
        (b"[\xff-\x80]", b"\x90", true),
        (b"a\x00b", b"a\x00b", true),
        (b"*\x00*", b"a\x00b", true),
        (b"[^]]", b"a", false),
        (b"[^]]", b"a]", true),
        (b"[]]", b"]", false),
        (b"[]]", b"a]", false),
        (b"h[^e]llo", b"hello", false),
        (b"h[^e]llo", b"hallo", true),
        (b"*abc", b"ababc", true),
        (b"*?b*", b"b", false),
        (b"*?b*", b"ab", true),
        (b"[a-\\", b"a", true),
        (b"[a-\\", b"\\", true),
        (b"[a-\\", b"]", true),
        (b"[a-\\]x", b"b", false),
        (b"[a-\\]", b"_", true),
        (b"*[a", b"", false),
        (b"*[^a", b"", false),
        (b"[*]", b"*", true),
        (b"[*]", b"a", false),
        (b"[?]", b"a", false),
        (b"*[]*", b"a", false),
        (b"*\\*", b"a*", true),
        (b"a\\b", b"ab", true),
        (b"*", b"\xff\x00", true),
        (b"**a", b"", false),
        (b"a[", b"a", false),
        (b"a[b", b"a", false),
        (b"a\\", b"a", false),
    ];

    /// Results of redis-server 7.0.15: true if CONFIG GET with the pattern returns `maxmemory`.
    const FACTS_IGNORING_CASE: &[(&[u8], bool)] = &[
        (b"MAXMEM[N-P]RY", true),
        (b"maxmemor[X-Z]", true),
        (b"maxmemor[Z-X]", true),
        (b"maxmemor[W-_]", false),
        (b"maxmemor[^Y]", false),
        (b"maxmemor[\\Y]", false),
        (b"MAXMEMORY*", true),
    ];

    #[test]
    fn a_pattern_with_too_many_stars_matches_nothing() {
        let text = vec![b'a'; 1002];
        assert!(matches(&b"*?".repeat(1000), &text, Case::Exact));
        assert!(!matches(&b"*?".repeat(1001), &text, Case::Exact));
        assert!(matches(&b"*".repeat(5000), &text, Case::Exact));
    }

    #[test]
    fn matches_agree_with_redis() {
        for (pattern, text, expected) in FACTS {
            let found = matches(pattern, text, Case::Exact);
            assert_eq!(
                found,
                *expected,
                "{} and {}",
                pattern.escape_ascii(),
                text.escape_ascii()
            );
        }
    }

    #[test]
    fn matches_without_case_agree_with_redis() {
        for (pattern, expected) in FACTS_IGNORING_CASE {
            let found = matches(pattern, b"maxmemory", Case::Ignore);
            assert_eq!(found, *expected, "{}", pattern.escape_ascii());
        }
        assert!(matches(b"\\M*", b"m", Case::Ignore));
        assert!(!matches(b"M", b"m", Case::Exact));
    }

    #[test]
    fn many_stars_do_not_take_exponential_time() {
        let pattern = [&b"a*".repeat(2000)[..], b"b"].concat();
        assert!(!matches(&pattern, &b"a".repeat(5000), Case::Exact));
        assert!(matches(&b"*".repeat(1_000_000), b"a", Case::Exact));
    }

    /// Reference implementation for texts that are not empty. It tries every length for each `*`.
    fn defined(pattern: &[u8], text: &[u8], case: Case) -> bool {
        match (pattern, text) {
            ([], text) => text.is_empty(),
            ([b'*', rest @ ..], text) => {
                (0..=text.len()).any(|taken| defined(rest, &text[taken..], case))
            }
            (_, []) => false,
            (pattern, [byte, behind @ ..]) => {
                let (matched, len) = one(pattern, *byte, case);
                matched && defined(&pattern[len..], behind, case)
            }
        }
    }

    proptest! {
        #[test]
        fn matches_agree_with_the_reference_implementation(
            pattern in vec(select(&b"aabB***??[]^-\\"[..]), 0..12),
            text in vec(select(&b"aaabB-]\\"[..]), 1..12),
            ignore in any::<bool>(),
        ) {
            let case = if ignore { Case::Ignore } else { Case::Exact };
            prop_assert_eq!(matches(&pattern, &text, case), defined(&pattern, &text, case));
        }

        #[test]
        fn arbitrary_bytes_never_panic(pattern in vec(any::<u8>(), 0..40), text in vec(any::<u8>(), 0..40)) {
            matches(&pattern, &text, Case::Ignore);
        }
    }
}

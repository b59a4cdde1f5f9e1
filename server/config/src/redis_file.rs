//! Parser of the `redis.conf` format: one directive per line, comments start with `#`, and words are split and quoted as in
//! [`words`].

use super::directive::{Directive, Fatal, Location, Origin};
use data::resp::words;

/// The lines of a file. They end in LF, or in CR if there is no LF before the last one.
pub fn lines(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    let inner = text.trim_ascii();
    // A single line may have a CR within quotes.
    let is_line = |end: usize| inner.starts_with(b"#") || words::split(&inner[..end]).is_ok();
    let end = if inner
        .iter()
        .position(|byte| *byte == b'\r')
        .is_some_and(is_line)
        && !inner.contains(&b'\n')
    {
        b'\r'
    } else {
        b'\n'
    };
    text.split(move |byte| *byte == end)
}

/// Directives of a text in order. A line with unbalanced quotes yields an error.
pub fn directives(text: &[u8], origin: Origin) -> impl Iterator<Item = Result<Directive, Fatal>> {
    lines(text).enumerate().filter_map(move |(index, line)| {
        directive(line.trim_ascii(), index + 1, &origin).transpose()
    })
}

fn directive(line: &[u8], number: usize, origin: &Origin) -> Result<Option<Directive>, Fatal> {
    if line.is_empty() || line.starts_with(b"#") {
        return Ok(None);
    }
    let place = || Location {
        origin: origin.clone(),
        line: number,
        text: line.to_vec(),
    };
    let mut split = words::split(line)
        .map_err(|_| Fatal::At(place(), "Unbalanced quotes in configuration line".into()))?
        .into_iter();
    let Some(mut name) = split.next() else {
        return Ok(None);
    };
    name.make_ascii_lowercase();
    Ok(Some(Directive {
        name,
        words: split.collect(),
        place: place(),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cr_ends_lines_unless_it_is_quoted() {
        for (text, count) in [
            ("# it's\ra 1\rb 2\r", 2),
            ("a 1\rb 2\n", 2),
            ("a \"1\r2\"\n", 1),
        ] {
            let read: Vec<bool> = directives(text.as_bytes(), Origin::Stdin)
                .map(|line| line.is_ok())
                .collect();
            assert_eq!(read, vec![true; count], "{text:?}");
        }
    }

    #[test]
    fn comments_and_blank_lines_only_count_as_lines() {
        let text = b"# comment\r\n\n  PORT 7000  \n#x\nsave 900 1\n";
        let read: Vec<_> = directives(text, Origin::Stdin)
            .map(|line| line.expect("the line is valid"))
            .collect();
        assert_eq!(read.len(), 2);
        assert_eq!(
            (read[0].name.as_slice(), read[0].place.line),
            (&b"port"[..], 3)
        );
        assert_eq!(read[0].place.text, b"PORT 7000");
        assert_eq!(read[1].word_slices(), [b"900".as_slice(), b"1"]);
    }

    #[test]
    fn errors_about_quotes_name_the_line() {
        let fault = directives(b"port 1\nlogfile \"x", Origin::Flags)
            .nth(1)
            .expect("the file has two lines")
            .expect_err("the quotes are unbalanced");
        assert!(
            fault
                .to_string()
                .contains(">>> 'logfile \"x'\nUnbalanced quotes"),
            "{fault}"
        );
    }
}

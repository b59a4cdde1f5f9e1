//! Manifest of the append-only folder: lists the files that contain the data, in order.
//!
//! ```text
//!   file appendonly.aof.2.base.rdb seq 2 type b     the base, at most one
//!   file appendonly.aof.1.base.rdb seq 1 type h     history: obsolete, to be deleted
//!   file appendonly.aof.4.incr.aof seq 4 type i     increments: commands since the base, in ascending order
//! ```

use std::fmt::Write;

use engine::resp::words::{quote_if_needed, split};

/// Maximum length of a line in bytes.
const LONGEST_LINE: usize = 1024;

/// Role of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The state to which the increments are applied.
    Base,
    /// An obsolete file.
    History,
    /// Commands since the base.
    Increment,
}

/// A file in the manifest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    /// Name within the folder.
    pub name: String,
    /// Sequence number among the files of its role.
    pub number: u64,
}

/// Contents of a manifest.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Manifest {
    /// The base, if there is one.
    pub base: Option<Listed>,
    /// Obsolete files, those of the most recent base first.
    pub history: Vec<Listed>,
    /// Increments, oldest first.
    pub increments: Vec<Listed>,
    /// Last sequence numbers of the bases and of the increments.
    numbers: (u64, u64),
}

/// Error in a manifest. The texts are those of Redis.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ManifestFault {
    /// Description of the error.
    pub what: &'static str,
    /// Number of the line, starting at 1, and its text.
    pub line: Option<(usize, String)>,
}

impl Manifest {
    /// Parses a manifest. Errors: the first invalid line.
    pub fn parse(bytes: &[u8]) -> Result<Manifest, ManifestFault> {
        let fault = |what, line| ManifestFault { what, line };
        if bytes.is_empty() {
            return Err(fault("Found an empty AOF manifest", None));
        }
        let mut manifest = Manifest::default();
        for (index, line) in bytes.split_inclusive(|byte| *byte == b'\n').enumerate() {
            let text = String::from_utf8_lossy(line.trim_ascii()).into_owned();
            let result = manifest.take_line(line);
            result.map_err(|what| fault(what, Some((index + 1, text))))?;
        }
        Ok(manifest)
    }

    fn take_line(&mut self, line: &[u8]) -> Result<(), &'static str> {
        const FORMAT: &str = "Invalid AOF manifest file format";
        if line.starts_with(b"#") {
            return Ok(());
        }
        if line.len() > LONGEST_LINE || !line.ends_with(b"\n") {
            return Err("The AOF manifest file contains too long line");
        }
        let words = split(line.trim_ascii()).ok();
        let words = words.filter(|words| words.len() >= 6 && words.len() % 2 == 0);
        let words = words.ok_or(FORMAT)?;
        let (mut name, mut number, mut role) = (None, None, None);
        for pair in words.chunks(2) {
            match pair[0].to_ascii_lowercase().as_slice() {
                b"file" => name = Some(file_name(&pair[1])?),
                b"seq" => {
                    number = std::str::from_utf8(&pair[1])
                        .ok()
                        .and_then(|n| n.parse().ok())
                }
                b"type" => role = pair[1].first().copied(),
                // Ignores further fields, which later versions may add.
                _ => {}
            }
        }
        let (Some(name), Some(number), Some(role)) = (name, number, role) else {
            return Err(FORMAT);
        };
        let role = match role {
            b'b' => Role::Base,
            b'h' => Role::History,
            b'i' => Role::Increment,
            _ => return Err("Unknown AOF file type"),
        };
        self.add(role, Listed { name, number })
    }

    fn add(&mut self, role: Role, file: Listed) -> Result<(), &'static str> {
        match role {
            Role::Base if self.base.is_some() => {
                return Err("Found duplicate base file information");
            }
            Role::Base => {
                self.numbers.0 = file.number;
                self.base = Some(file);
            }
            Role::History => self.history.push(file),
            Role::Increment if file.number <= self.numbers.1 => {
                return Err("Found a non-monotonic sequence number");
            }
            Role::Increment => {
                self.numbers.1 = file.number;
                self.increments.push(file);
            }
        }
        Ok(())
    }

    /// Formats the manifest.
    pub fn text(&self) -> String {
        let mut text = String::new();
        let base = self.base.iter().map(|file| (file, 'b'));
        let history = self.history.iter().map(|file| (file, 'h'));
        let increments = self.increments.iter().map(|file| (file, 'i'));
        for (Listed { name, number }, role) in base.chain(history).chain(increments) {
            let name = quote_if_needed(name.as_bytes(), b"");
            // Writing to a string can't fail.
            let _ = writeln!(text, "file {name} seq {number} type {role}");
        }
        text
    }

    /// Makes `name` the base, with the given number. The old base and all increments except the last `kept` become history.
    pub fn replace_base(&mut self, name: String, number: u64, kept: usize) {
        debug_assert!(number > self.numbers.0, "the numbers of bases ascend");
        let old = self.increments.len().saturating_sub(kept);
        let gone = self.increments.drain(..old).chain(self.base.take());
        self.history.splice(..0, gone);
        self.numbers.0 = number;
        self.base = Some(Listed { name, number });
    }

    /// Restarts the numbering after the current files, as if the manifest had just been read.
    pub fn count_anew(&mut self) {
        let number = |file: Option<&Listed>| file.map_or(0, |file| file.number);
        self.numbers = (number(self.base.as_ref()), number(self.increments.last()));
    }

    /// Sequence number of the next base.
    pub fn next_base(&self) -> u64 {
        self.numbers.0 + 1
    }

    /// Sequence number of the next increment.
    pub fn next_increment(&self) -> u64 {
        self.numbers.1 + 1
    }

    /// Adds a new increment at the end.
    pub fn push_increment(&mut self, name: String, number: u64) {
        debug_assert!(number > self.numbers.1, "the numbers of increments ascend");
        self.numbers.1 = number;
        self.increments.push(Listed { name, number });
    }

    /// Files that contain the data, in the order in which they must be loaded.
    pub fn files(&self) -> impl Iterator<Item = &Listed> {
        self.base.iter().chain(&self.increments)
    }
}

fn file_name(word: &[u8]) -> Result<String, &'static str> {
    if word.contains(&b'/') {
        return Err("File can't be a path, just a filename");
    }
    String::from_utf8(word.to_vec()).map_err(|_| "Invalid AOF manifest file format")
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn fault(text: &str) -> (&'static str, Option<usize>) {
        let fault = Manifest::parse(text.as_bytes()).expect_err(text);
        (fault.what, fault.line.map(|(number, _)| number))
    }

    #[test]
    fn manifests_survive_a_round_trip() {
        let mut manifest = Manifest::default();
        manifest.replace_base("a b.1.base.rdb".to_owned(), manifest.next_base(), 1);
        manifest.push_increment("a b.1.incr.aof".to_owned(), manifest.next_increment());
        manifest.push_increment("a b.2.incr.aof".to_owned(), manifest.next_increment());
        manifest.replace_base("a b.2.base.rdb".to_owned(), manifest.next_base(), 1);
        let text = manifest.text();
        let expected = "file \"a b.2.base.rdb\" seq 2 type b\n\
            file \"a b.1.incr.aof\" seq 1 type h\n\
            file \"a b.1.base.rdb\" seq 1 type h\n\
            file \"a b.2.incr.aof\" seq 2 type i\n";
        assert_eq!(text, expected);
        assert_eq!(Manifest::parse(text.as_bytes()), Ok(manifest));
    }

    #[test]
    fn the_numbering_can_be_restarted() {
        let mut manifest = Manifest::default();
        manifest.push_increment("x.1.incr.aof".to_owned(), manifest.next_increment());
        manifest.replace_base("x.1.base.rdb".to_owned(), manifest.next_base(), 0);
        assert_eq!((manifest.next_base(), manifest.next_increment()), (2, 2));
        manifest.count_anew();
        assert_eq!((manifest.next_base(), manifest.next_increment()), (2, 1));
    }

    #[test]
    fn comments_and_unknown_fields_are_ignored() {
        let text = "# made by hand\nfile x seq 7 type i since 8\n";
        let manifest = Manifest::parse(text.as_bytes()).expect("it is right");
        assert_eq!(manifest.next_increment(), 8);
        assert_eq!(manifest.files().count(), 1);
    }

    #[test]
    fn errors_contain_the_line() {
        const FORMAT: &str = "Invalid AOF manifest file format";
        let good = "file x seq 1 type i\n";
        let long = format!("file {} seq 1 type i\n", "x".repeat(1100));
        for (text, expected) in [
            ("", ("Found an empty AOF manifest", None)),
            ("\n", (FORMAT, Some(1))),
            ("filx x seq 1 type b\n", (FORMAT, Some(1))),
            ("file x seq 1\n", (FORMAT, Some(1))),
            ("file x seq one type b\n", (FORMAT, Some(1))),
            ("file x seq 1 type b more\n", (FORMAT, Some(1))),
            ("file x seq 1 type x\n", ("Unknown AOF file type", Some(1))),
            (
                "file a/x seq 1 type b\n",
                ("File can't be a path, just a filename", Some(1)),
            ),
            (
                &format!("{good}{good}"),
                ("Found a non-monotonic sequence number", Some(2)),
            ),
            (
                "file x seq 1 type b\nfile y seq 2 type b\n",
                ("Found duplicate base file information", Some(2)),
            ),
            (
                &long,
                ("The AOF manifest file contains too long line", Some(1)),
            ),
        ] {
            assert_eq!(fault(text), expected, "{text}");
        }
    }

    proptest! {
        #[test]
        fn any_bytes_are_parsed_without_a_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            let _ = Manifest::parse(&bytes);
            let _ = Manifest::parse(&[b"file x seq 1 type ".as_slice(), &bytes, b"\n"].concat());
        }
    }
}

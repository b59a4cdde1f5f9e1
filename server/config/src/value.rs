//! Types of parameter values. Each field type of [`Settings`](super::Settings) parses words, formats itself, and returns the
//! lines that store it in a file.
//!
//! Invariant: `assign(show(x))` leaves x unchanged, so that CONFIG SET with the text of CONFIG GET changes nothing.

use super::memory_size;
use data::resp::words::quote;
use std::borrow::Cow;
use std::fmt;
use std::path::Path;

/// Reason why a value was refused, in Redis's words.
pub type Reason = Cow<'static, str>;

/// Accepted values of a parameter, as far as they differ between parameters of the same type.
#[derive(Debug, Clone, Copy)]
pub enum Kind {
    /// `yes` or `no`.
    Switch,
    /// An integer within inclusive bounds.
    Integer(i128, i128),
    /// A size in bytes within inclusive bounds; see [`memory_size`].
    Memory(i128, i128),
    /// A size in bytes, or a percentage up to `100%`.
    MemoryOrPercent,
    /// Permission bits in octal, at most 777.
    FileMode,
    /// One of these words, or several if the row has [`Marks::MULTI`](super::parameter::Marks::MULTI).
    Choice(&'static [&'static str]),
    /// Any bytes.
    Text,
    /// Bytes accepted by this function.
    Checked(fn(&[u8]) -> Result<(), Reason>),
    /// A special format, described by this text in `--help`.
    Special(&'static str),
}

/// Line of a configuration file that stores a value, without the parameter's name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ValueLine {
    /// Text after the name.
    pub text: Vec<u8>,
    /// True if the line must be added to a file that has none, as the value differs from the default.
    pub needed: bool,
}

impl ValueLine {
    /// A line that is added to a file that has none.
    pub fn needed(text: Vec<u8>) -> Self {
        ValueLine { text, needed: true }
    }
}

/// Type of a parameter's value.
pub trait Value: Sized + PartialEq {
    /// Sets the value from words.
    ///
    /// # Errors
    /// The reason; then the value is unchanged.
    fn assign(&mut self, words: &[&[u8]], kind: &Kind) -> Result<(), Reason>;

    /// Value in the form of CONFIG GET.
    fn show(&self) -> Vec<u8>;

    /// Lines that store the value in a file. An empty list removes all lines of the parameter.
    fn lines(&self, default: &Self, _kind: &Kind) -> Vec<ValueLine> {
        vec![ValueLine {
            text: self.show(),
            needed: self != default,
        }]
    }
}

/// The only word of a parameter that takes one.
///
/// # Errors
/// There is none, or there are several.
pub(super) fn single<'a>(words: &[&'a [u8]]) -> Result<&'a [u8], Reason> {
    match words {
        [word] => Ok(word),
        _ => Err("wrong number of arguments".into()),
    }
}

impl Value for bool {
    fn assign(&mut self, words: &[&[u8]], _kind: &Kind) -> Result<(), Reason> {
        let word = single(words)?;
        let on = word.eq_ignore_ascii_case(b"yes");
        if !on && !word.eq_ignore_ascii_case(b"no") {
            return Err("argument must be 'yes' or 'no'".into());
        }
        *self = on;
        Ok(())
    }

    fn show(&self) -> Vec<u8> {
        if *self {
            b"yes".to_vec()
        } else {
            b"no".to_vec()
        }
    }
}

fn read_number(word: &[u8], kind: &Kind) -> Result<i128, Reason> {
    let (number, bounds) = match *kind {
        Kind::Memory(low, high) => {
            let size = memory_size::parse(word).ok_or("argument must be a memory value")?;
            (i128::from(size), (low, high))
        }
        Kind::Integer(low, high) => {
            let number =
                plain_integer(word).ok_or("argument couldn't be parsed into an integer")?;
            (number, (low, high))
        }
        _ => return Err("not a number".into()),
    };
    if number < bounds.0 || number > bounds.1 {
        return Err(format!(
            "argument must be between {} and {} inclusive",
            bounds.0, bounds.1
        )
        .into());
    }
    Ok(number)
}

/// Parses an integer as in the Redis protocol: optional minus, no plus, blanks or leading zeros, at most 64 bits.
fn plain_integer(word: &[u8]) -> Option<i128> {
    let number: i64 = std::str::from_utf8(word).ok()?.parse().ok()?;
    (number.to_string().as_bytes() == word).then_some(i128::from(number))
}

macro_rules! numbers {
    ($($number:ty),*) => {$(
        impl Value for $number {
            fn assign(&mut self, words: &[&[u8]], kind: &Kind) -> Result<(), Reason> {
                let number = read_number(single(words)?, kind)?;
                *self = number.try_into().map_err(|_| "value is out of range")?;
                Ok(())
            }

            fn show(&self) -> Vec<u8> {
                self.to_string().into_bytes()
            }

            fn lines(&self, default: &Self, kind: &Kind) -> Vec<ValueLine> {
                let text = match (kind, u64::try_from(*self)) {
                    (Kind::Memory(..), Ok(bytes)) => memory_size::format(bytes).into_bytes(),
                    _ => self.show(),
                };
                vec![ValueLine { text, needed: self != default }]
            }
        }
    )*};
}
numbers!(u8, u16, u32, i32, i64, u64, usize);

/// Bytes that are usually text, such as names, paths and passwords.
#[derive(Clone, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Text(Vec<u8>);

impl Text {
    /// The bytes.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// The text as a path.
    pub fn as_path(&self) -> &Path {
        use std::os::unix::ffi::OsStrExt;
        Path::new(std::ffi::OsStr::from_bytes(&self.0))
    }

    /// True if the text is empty.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl From<&str> for Text {
    fn from(text: &str) -> Self {
        Self(text.into())
    }
}

impl From<&[u8]> for Text {
    fn from(text: &[u8]) -> Self {
        Self(text.into())
    }
}

impl fmt::Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&String::from_utf8_lossy(&self.0))
    }
}

impl fmt::Debug for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", String::from_utf8_lossy(&self.0))
    }
}

fn read_text(words: &[&[u8]], kind: &Kind) -> Result<Text, Reason> {
    let word = single(words)?;
    if let Kind::Checked(check) = kind {
        check(word)?;
    }
    Ok(Text::from(word))
}

impl Value for Text {
    fn assign(&mut self, words: &[&[u8]], kind: &Kind) -> Result<(), Reason> {
        *self = read_text(words, kind)?;
        Ok(())
    }

    fn show(&self) -> Vec<u8> {
        self.0.clone()
    }

    fn lines(&self, default: &Self, _kind: &Kind) -> Vec<ValueLine> {
        vec![ValueLine {
            text: quote(&self.0),
            needed: self != default,
        }]
    }
}

/// An optional text. The empty text means None, for which a file has no line.
impl Value for Option<Text> {
    fn assign(&mut self, words: &[&[u8]], kind: &Kind) -> Result<(), Reason> {
        *self = Some(read_text(words, kind)?).filter(|text| !text.is_empty());
        Ok(())
    }

    fn show(&self) -> Vec<u8> {
        self.as_ref().map(Text::show).unwrap_or_default()
    }

    fn lines(&self, _default: &Self, _kind: &Kind) -> Vec<ValueLine> {
        self.iter()
            .map(|text| ValueLine::needed(quote(&text.0)))
            .collect()
    }
}

/// Permission bits, written in octal.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct FileMode(pub u32);

impl Value for FileMode {
    fn assign(&mut self, words: &[&[u8]], _kind: &Kind) -> Result<(), Reason> {
        let bits = std::str::from_utf8(single(words)?)
            .ok()
            .and_then(|word| i64::from_str_radix(word, 8).ok())
            .ok_or("argument couldn't be parsed as an octal number")?;
        match u32::try_from(bits) {
            Ok(bits @ 0..=0o777) => *self = Self(bits),
            _ => return Err("argument must be between 0 and 777 inclusive".into()),
        }
        Ok(())
    }

    fn show(&self) -> Vec<u8> {
        format!("{:o}", self.0).into_bytes()
    }
}

/// An amount of memory in bytes or as a percentage of `maxmemory`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MemoryShare {
    /// Number of bytes; 0 disables the limit.
    Bytes(u64),
    /// Percentage of `maxmemory`, at most 100.
    Percent(u8),
}

impl MemoryShare {
    /// The amount in bytes for this `maxmemory`; 0 means no limit.
    #[inline]
    pub fn of(self, maxmemory: u64) -> u64 {
        match self {
            Self::Bytes(bytes) => bytes,
            Self::Percent(percent) => (u128::from(maxmemory) * u128::from(percent) / 100) as u64,
        }
    }
}

impl Value for MemoryShare {
    fn assign(&mut self, words: &[&[u8]], _kind: &Kind) -> Result<(), Reason> {
        let word = single(words)?;
        if let Some(bytes) = memory_size::parse(word) {
            if i64::try_from(bytes).is_err() {
                return Err(
                    format!("argument must be between -100 and {} inclusive", i64::MAX).into(),
                );
            }
            *self = Self::Bytes(bytes);
            return Ok(());
        }
        let percent = word
            .strip_suffix(b"%")
            .and_then(plain_integer)
            .filter(|percent| *percent >= 0);
        match percent.ok_or("argument must be a memory or percent value")? {
            0 => *self = Self::Bytes(0),
            percent @ 1..=100 => *self = Self::Percent(percent as u8),
            _ => return Err("percentage argument must be less or equal to 100".into()),
        }
        Ok(())
    }

    fn show(&self) -> Vec<u8> {
        match self {
            Self::Bytes(bytes) => bytes.to_string().into_bytes(),
            Self::Percent(percent) => format!("{percent}%").into_bytes(),
        }
    }

    fn lines(&self, default: &Self, _kind: &Kind) -> Vec<ValueLine> {
        let text = match self {
            Self::Bytes(bytes) => memory_size::format(*bytes).into_bytes(),
            Self::Percent(_) => self.show(),
        };
        vec![ValueLine {
            text,
            needed: self != default,
        }]
    }
}

/// Error for a word that is none of the accepted ones.
pub(super) fn not_a_choice(names: &[&str]) -> Reason {
    format!(
        "argument(s) must be one of the following: {}",
        names.join(", ")
    )
    .into()
}

/// Declares an enum with a word for each variant. Further words are accepted, too, but the first one is shown.
macro_rules! choice {
    (
        $(#[$outer:meta])*
        pub enum $Choice:ident { $( $(#[$inner:meta])* $Variant:ident = $word:literal $(| $other:literal)* ),+ $(,)? }
    ) => {
        $(#[$outer])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum $Choice { $( $(#[$inner])* $Variant ),+ }

        impl $Choice {
            /// Accepted words, in the order in which error messages list them.
            pub const WORDS: &'static [&'static str] = &[$( $word $(, $other)* ),+];
        }

        impl $crate::value::Value for $Choice {
            fn assign(&mut self, words: &[&[u8]], _kind: &$crate::value::Kind)
                -> Result<(), $crate::value::Reason>
            {
                let refused = || $crate::value::not_a_choice(Self::WORDS);
                let [word] = words else { return Err(refused()) };
                $( $(
                    if word.eq_ignore_ascii_case($other.as_bytes()) {
                        *self = Self::$Variant;
                        return Ok(());
                    }
                )* if word.eq_ignore_ascii_case($word.as_bytes()) {
                    *self = Self::$Variant;
                    return Ok(());
                } )+
                Err(refused())
            }

            fn show(&self) -> Vec<u8> {
                match self { $( Self::$Variant => $word.as_bytes().to_vec() ),+ }
            }
        }
    };
}
pub(super) use choice;

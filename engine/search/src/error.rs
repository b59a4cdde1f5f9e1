//! Errors. Libraries compare their texts, so these are those of Redis, and mostly lack a code.

/// The line of an error reply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Error(pub String);

pub(crate) type Result<T = ()> = std::result::Result<T, Error>;

impl From<&str> for Error {
    fn from(line: &str) -> Error {
        Error(line.to_owned())
    }
}

/// Makes an [`Error`] as `format!` makes a string.
macro_rules! error {
    ($($argument:tt)*) => { $crate::Error(format!($($argument)*)) };
}
pub(crate) use error;

/// The start of a user's text, without control characters.
pub(crate) fn shown(text: &[u8]) -> String {
    String::from_utf8_lossy(&text[..text.len().min(200)]).replace(char::is_control, " ")
}

/// The refusal of a feature that is left out.
pub(crate) fn unsupported(feature: &str) -> Error {
    error!("ERR {feature} is not supported by this server")
}

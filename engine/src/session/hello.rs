//! The arguments of HELLO, and the rule for the names of clients.

use crate::command::args::Args;
use crate::command::error::CommandError;
use crate::resp::reply::Protocol;

/// Parsed arguments.
pub struct HelloOptions<'a> {
    /// The requested protocol.
    pub protocol: Option<Protocol>,
    /// Username and password.
    pub login: Option<(&'a [u8], &'a [u8])>,
    /// New name of the client.
    pub name: Option<&'a [u8]>,
}

/// Parses the arguments.
pub fn read<'a>(args: &Args<'a>) -> Result<HelloOptions<'a>, CommandError> {
    let mut options = HelloOptions {
        protocol: None,
        login: None,
        name: None,
    };
    let Some(version) = args.get(1) else {
        return Ok(options);
    };
    let version: Option<i64> = std::str::from_utf8(version)
        .ok()
        .and_then(|text| text.parse().ok());
    options.protocol = match version {
        None => {
            return Err(CommandError::new(
                "ERR Protocol version is not an integer or out of range",
            ));
        }
        Some(2) => Some(Protocol::Resp2),
        Some(3) => Some(Protocol::Resp3),
        Some(_) => return Err(CommandError::new("NOPROTO unsupported protocol version")),
    };
    let mut at = 2;
    while at < args.len() {
        if args.is(at, "auth") && at + 2 < args.len() {
            options.login = Some((args.at(at + 1), args.at(at + 2)));
            at += 3;
        } else if args.is(at, "setname") && at + 1 < args.len() {
            options.name = Some(valid_name(args.at(at + 1))?);
            at += 2;
        } else {
            let option = String::from_utf8_lossy(args.at(at));
            return Err(CommandError::with(format!(
                "ERR Syntax error in HELLO option '{option}'"
            )));
        }
    }
    Ok(options)
}

/// Checks a client name. It must not have spaces, line breaks or special characters, as CLIENT LIST shows it in one line.
pub fn valid_name(name: &[u8]) -> Result<&[u8], CommandError> {
    if is_plain(name) {
        return Ok(name);
    }
    Err(CommandError::new(
        "ERR Client names cannot contain spaces, newlines or special characters.",
    ))
}

/// True if `text` consists of printable ASCII without spaces.
pub fn is_plain(text: &[u8]) -> bool {
    text.iter().all(|byte| (b'!'..=b'~').contains(byte))
}

//! Commands as a primary or an append-only file records them.

use engine::command::args::OwnedArgs;
use engine::effect::stream::encode;
use engine::limits::Limits;
use engine::random::Random;

use super::Lines;

/// `proto-max-bulk-len` for random commands, which keeps their values small.
pub const MAX_BULK: u64 = 1 << 20;

/// Encodes one command.
pub fn encoded(words: &OwnedArgs) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode(&words.as_args(), &mut bytes);
    bytes
}

/// Encodes commands that `;` separates.
pub fn stream(lines: &str) -> Vec<u8> {
    let words = |line: &str| line.split_whitespace().map(str::as_bytes).collect();
    lines
        .split(';')
        .flat_map(|line| encoded(&words(line)))
        .collect()
}

/// Limits of a server that runs random commands.
pub fn limits() -> Limits {
    Limits {
        max_bulk: MAX_BULK,
        ..Limits::default()
    }
}

/// A random command, which may be invalid.
pub fn random_command(lines: &Lines, random: &mut Random) -> OwnedArgs {
    lines.line(random).iter().map(Vec::as_slice).collect()
}

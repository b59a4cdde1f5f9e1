//! ACL GENPASS: generates a random password.

use crate::commands::call::{Answered, Call, Done, Handler};
use acl::commands::ANYTIME;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Route};
use engine::command::number::integer;
use engine::command::row::row;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::resp::reply::ReplyWriter;
use runtime::random::random_bytes;

/// `ACL GENPASS [bits]`
pub(super) const GENPASS: Command = row(
    Head::server("genpass", Route::Local),
    &Handler(generate),
    Arity::AtLeast(2),
    ANYTIME,
    Docs::new(
        "server",
        "6.0.0",
        "O(1)",
        "Generates a random password of hexadecimal digits",
    )
    .arguments(&[Argument::new("bits", ArgumentKind::Integer).optional()]),
);

/// Maximum length of a password in bits.
const MOST: usize = 4096;
/// Default length in bits.
const USUAL: usize = 256;

fn generate(_: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let bits = match args.len() {
        2 => USUAL,
        3 => wanted(integer(args.at(2))?)?,
        _ => return Err(CommandError::subcommand_syntax("ACL", args.at(1))),
    };
    let random: [u8; MOST / 8] = random_bytes().map_err(|why| {
        tracing::warn!("ACL GENPASS: {why}");
        CommandError::new("ERR There is no randomness to make a password of")
    })?;
    let mut digits: String = random.iter().map(|byte| format!("{byte:02x}")).collect();
    digits.truncate(bits.div_ceil(4));
    reply.bulk(digits.as_bytes());
    Ok(Answered::Now)
}

fn wanted(bits: i64) -> Result<usize, CommandError> {
    let bits = usize::try_from(bits).ok();
    bits.filter(|bits| (1..=MOST).contains(bits))
        .ok_or(CommandError::new(
            "ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096",
        ))
}

//! LOLWUT: draws a few fish in a stream, different each time, and shows the version.

use config::identity;
use engine::command::args::Args;
use engine::command::flags::Flags;
use engine::command::head::{Head, Route};
use engine::command::number::integer;
use engine::command::row::row;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::random::Random;
use engine::resp::reply::ReplyWriter;
use engine::session::{Done, Stateless};
use runtime::clock::since_epoch;

/// `LOLWUT [VERSION version]`
pub const LOLWUT: Command = row(
    Head::server("lolwut", Route::Local),
    &Stateless(lolwut),
    Arity::AtLeast(1),
    Flags::READONLY.union(Flags::FAST),
    Docs::new(
        "server",
        "5.0.0",
        "O(1)",
        "Draws computer art and shows the version",
    )
    .arguments(&[Argument::new("version", ArgumentKind::Integer)
        .token("VERSION")
        .optional()]),
);

const WIDTH: usize = 64;
const HEIGHT: usize = 7;
/// One position in `CALM` is a ripple.
const CALM: u64 = 9;
const FISH: [&str; 4] = ["><((('>", "<')))><", "><>", "<><"];

fn lolwut(args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    if args.is(1, "version")
        && let Some(version) = args.get(2)
    {
        integer(version)?;
    }
    let mut random = Random::new(since_epoch().as_nanos() as u64);
    let mut text = draw(&mut random);
    text.push_str(&format!(
        "\nDarter {}. Redis ver. {}\n",
        env!("CARGO_PKG_VERSION"),
        identity::redis_version()
    ));
    reply.verbatim("txt", text.as_bytes());
    Ok(())
}

fn draw(random: &mut Random) -> String {
    let mut picture = String::new();
    for _ in 0..HEIGHT {
        let mut line: Vec<u8> = (0..WIDTH)
            .map(|_| if random.below(CALM) == 0 { b'~' } else { b' ' })
            .collect();
        let fish = FISH[random.below(FISH.len() as u64) as usize].as_bytes();
        let at = random.below((WIDTH - fish.len()) as u64) as usize;
        line[at..at + fish.len()].copy_from_slice(fish);
        picture.push_str(String::from_utf8_lossy(&line).trim_end());
        picture.push('\n');
    }
    picture
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_line_has_a_fish_and_fits() {
        let picture = draw(&mut Random::new(1));
        assert_eq!(picture.lines().count(), HEIGHT);
        for line in picture.lines() {
            assert!(
                line.len() <= WIDTH && FISH.iter().any(|fish| line.contains(fish)),
                "{line}"
            );
        }
        assert_ne!(picture, draw(&mut Random::new(2)));
    }
}

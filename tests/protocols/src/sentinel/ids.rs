//! Identifiers of Sentinels and servers: 40 hexadecimal digits, here represented by small numbers.

use data::random::Random;

/// Number of an identifier.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Id(u16);

/// All identifiers of a run.
#[derive(Debug, Default)]
pub(super) struct Ids(Vec<String>);

impl Ids {
    /// Creates a random identifier.
    pub(super) fn draw(&mut self, dice: &mut Random) -> Id {
        let (high, low) = (dice.next_u64(), dice.next_u64());
        self.find(&format!(
            "{high:016x}{low:016x}{:08x}",
            high as u32 ^ 0x5a5a
        ))
    }

    /// The number of an identifier, which is added if it is new.
    pub(super) fn find(&mut self, text: &str) -> Id {
        let found = self.0.iter().position(|known| known == text);
        let number = found.unwrap_or_else(|| {
            self.0.push(text.to_owned());
            self.0.len() - 1
        });
        Id(number as u16)
    }

    pub(super) fn text(&self, id: Id) -> &str {
        &self.0[usize::from(id.0)]
    }
}

//! Sorting of elements, by themselves or by looked-up weights.

use super::options::Options;
use engine::collation::Collation;
use engine::command::args::OwnedArgs;
use engine::command::error::CommandError;
use engine::command::look::Found;
use engine::value::string::float::parse_float;
use engine::value::string::parse_int;
use std::cmp::Ordering;

const NO_NUMBER: CommandError =
    CommandError::new("ERR One or more scores can't be converted into double");

/// Sort key of an element: the number's order, or the first 8 bytes of a text, inverted for DESC. It decides most comparisons without a look at
/// the element.
#[derive(Clone, Copy)]
struct Item {
    key: u64,
    number: u32,
}

/// Returns the range of `elements` that `LIMIT` selects, sorted by their `weights`, or by themselves if there are none.
/// Errors: a weight is not a number.
pub(super) fn arrange(
    options: &Options<'_>,
    elements: &OwnedArgs,
    weights: Option<&Found>,
) -> Result<OwnedArgs, CommandError> {
    let elements = elements.as_args();
    let text = |number: usize| match weights {
        Some(found) => found.get(number),
        None => Some(elements.at(number)),
    };
    // A stored result must be the same on a replica with another locale.
    let collation = Collation::selected();
    let is_collated = options.alphabetic && options.store.is_none() && !collation.is_bytewise();
    let collated = is_collated.then(|| {
        let key = |number| text(number).map(|text| collation.sort_key(text));
        Vec::from_iter((0..elements.len()).map(key))
    });
    let weight = |number: usize| match &collated {
        Some(keys) => keys[number].as_deref(),
        None => text(number),
    };
    let mut items = Vec::with_capacity(elements.len());
    for number in 0..elements.len() {
        let key = match weight(number) {
            Some(text) if options.alphabetic => first_bytes(text),
            Some(text) => order_of(score(text).ok_or(NO_NUMBER)?),
            None if options.alphabetic => 0,
            None => order_of(0.0),
        };
        items.push(Item {
            key: if options.descending { !key } else { key },
            number: number as u32,
        });
    }
    let direction = |order: Ordering| match options.descending {
        true => order.reverse(),
        false => order,
    };
    let break_tie = |one: &Item, other: &Item| {
        let (a, b) = (one.number as usize, other.number as usize);
        let by_rest = match options.alphabetic {
            true => weight(a).cmp(&weight(b)),
            false => elements.at(a).cmp(elements.at(b)),
        };
        // Elements that are equal in every respect keep their order (stable sort).
        direction(by_rest).then(a.cmp(&b))
    };
    let (offset, count) = options.window(items.len());
    let window = select(&mut items, offset, count, &break_tie);
    Ok(window
        .iter()
        .map(|item| elements.at(item.number as usize))
        .collect())
}

/// Sorts only the selected range, after a partial selection.
fn select<'i>(
    items: &'i mut [Item],
    offset: usize,
    count: usize,
    break_tie: &dyn Fn(&Item, &Item) -> Ordering,
) -> &'i [Item] {
    // Without the rare part, the comparison is short enough to become a part of the sorting loop.
    let compare =
        |one: &Item, other: &Item| one.key.cmp(&other.key).then_with(|| break_tie(one, other));
    let end = offset + count;
    if count == 0 {
        return &[];
    }
    if end < items.len() {
        items.select_nth_unstable_by(end - 1, compare);
    }
    let items = &mut items[..end];
    if offset > 0 {
        items.select_nth_unstable_by(offset, compare);
    }
    let window = &mut items[offset..];
    window.sort_unstable_by(compare);
    window
}

/// Parses a number as C's `strtod` does: skips leading blanks, stops at a zero byte, and reads an empty text as 0.
fn score(text: &[u8]) -> Option<f64> {
    let end = text.iter().position(|byte| *byte == 0);
    let text = &text[..end.unwrap_or(text.len())];
    if text.is_empty() {
        return Some(0.0);
    }
    if let Some(number) = parse_int(text) {
        return Some(number as f64);
    }
    let is_blank = |byte: &u8| byte.is_ascii_whitespace() || *byte == 0x0b;
    let start = text.iter().position(|byte| !is_blank(byte))?;
    parse_float(&text[start..])
}

fn first_bytes(text: &[u8]) -> u64 {
    let mut first = [0; 8];
    let len = text.len().min(8);
    first[..len].copy_from_slice(&text[..len]);
    u64::from_be_bytes(first)
}

/// Maps a float to an integer with the same order.
fn order_of(score: f64) -> u64 {
    // Adding 0 turns -0 into 0.
    let bits = (score + 0.0).to_bits();
    if bits >> 63 == 0 {
        bits | 1 << 63
    } else {
        !bits
    }
}

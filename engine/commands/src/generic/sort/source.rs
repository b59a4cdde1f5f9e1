//! Reads the elements to sort.

use super::options::Options;
use super::order::arrange;
use engine::command::args::OwnedArgs;
use engine::command::error::CommandError;
use engine::packed::element::Element;
use engine::shard::context::ShardContext;
use engine::value::ValueRef;
use engine::value::collection::Collection;
use engine::value::list::End;
use engine::value::string::IntBuffer;

/// Copies the elements of `key`. Without sorting, copies only the range that `LIMIT` selects. Errors: WRONGTYPE.
pub(super) fn elements(
    context: &mut ShardContext<'_>,
    key: &[u8],
    options: &Options<'_>,
) -> Result<OwnedArgs, CommandError> {
    let is_script = context.caller().is_script();
    let Some(entry) = context.read(key) else {
        return Ok(OwnedArgs::new());
    };
    let keeps_order = !options.sorts();
    let window = |length| match keeps_order {
        true => options.window(length),
        false => (0, length),
    };
    let is_reversed = keeps_order && options.descending;
    Ok(match entry.value() {
        ValueRef::List(list) => {
            let (skip, count) = window(list.len());
            let end = if is_reversed { End::Back } else { End::Front };
            let mut words = OwnedArgs::new();
            list.visit(end, skip, count, |element| {
                element.with_bytes(|bytes| words.push(bytes))
            });
            words
        }
        ValueRef::SortedSet(set) => {
            let (skip, count) = window(set.len());
            let members = match is_reversed {
                false => set.walk(skip..skip + count),
                true => set.walk_back(set.len() - skip - count..set.len() - skip),
            };
            let mut words = OwnedArgs::new();
            for (member, _) in members {
                member.with_bytes(|bytes| words.push(bytes));
            }
            words
        }
        // The order in a set's table is arbitrary. Results that are stored or that a script uses must not depend on it, so
        // such a set is sorted alphabetically.
        ValueRef::Set(set) if keeps_order && (options.store.is_some() || is_script) => {
            let alphabetic = options.alphabetically();
            arrange(&alphabetic, &copied(set.iter()), None)?
        }
        ValueRef::Set(set) => {
            let (skip, count) = window(set.len());
            copied(set.iter().skip(skip).take(count))
        }
        ValueRef::String(_)
        | ValueRef::Hash(_)
        | ValueRef::Stream(_)
        | ValueRef::Json(_)
        | ValueRef::VectorSet(_)
        | ValueRef::Paged(_)
        | ValueRef::Suggestions(_) => {
            return Err(CommandError::WRONG_TYPE);
        }
    })
}

fn copied<'e>(elements: impl Iterator<Item = Element<'e>>) -> OwnedArgs {
    let mut words = OwnedArgs::new();
    for element in elements {
        words.push(element.bytes(&mut IntBuffer::new()));
    }
    words
}

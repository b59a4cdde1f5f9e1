//! Gather and apply steps of commands that read several keys at once, possibly on different shards: each shard lends the
//! value of its key, the command reads all values on one core, and the apply step gives them back.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::payload::Payload;
use engine::shard::context::ShardContext;
use engine::shard::parcel::Loan;
use engine::value::ValueRef;
use foldhash::HashMap;

/// Lends the value at `key`, or returns [`Payload::WrongType`] if `accepts` rejects its type.
pub(super) fn lend(
    context: &mut ShardContext<'_>,
    key: &[u8],
    accepts: impl FnOnce(ValueRef<'_>) -> bool,
) -> Payload {
    match context.lend(key, accepts) {
        Err(_) => Payload::WrongType,
        Ok(loan) => loan.map_or(Payload::Nothing, Payload::Lent),
    }
}

/// Reads the string at `key` for [`Payload::bytes`]. It need not be given back.
pub(super) fn gather_string(context: &mut ShardContext<'_>, key: &[u8]) -> Payload {
    let Some(entry) = context.read(key) else {
        return Payload::Nothing;
    };
    match (entry.shared_string(), entry.value()) {
        (Some(shared), _) => Payload::Shared(shared.clone()),
        (None, ValueRef::String(string)) => Payload::Bytes(string.to_vec()),
        (None, _) => Payload::WrongType,
    }
}

/// Returns a lent value to its key.
pub(super) fn give_back(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    key: usize,
    payload: Payload,
) {
    if let Payload::Lent(loan) = payload {
        context.take_back(args.at(key), loan);
    }
}

/// Values lent for the arguments from index `first` on, `None` for a missing key. Errors: WRONGTYPE.
///
/// If a key is named twice, a large value is lent only once, for the first occurrence. The other occurrences refer to it.
pub(super) fn lent<'c>(
    args: &Args<'_>,
    first: usize,
    payloads: &'c [Payload],
) -> Result<Vec<Option<ValueRef<'c>>>, CommandError> {
    let mut taken: HashMap<&[u8], ValueRef<'c>> = HashMap::default();
    let mut values = Vec::with_capacity(payloads.len());
    for (index, payload) in payloads.iter().enumerate() {
        values.push(match payload {
            Payload::WrongType => return Err(CommandError::WRONG_TYPE),
            Payload::Lent(loan) => {
                if let Loan::Taken(_) = loan {
                    taken.insert(args.at(first + index), loan.value());
                }
                Some(loan.value())
            }
            _ if taken.is_empty() => None,
            _ => taken.get(args.at(first + index)).copied(),
        });
    }
    Ok(values)
}

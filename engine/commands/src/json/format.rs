//! The option FORMAT of JSON.GET and JSON.ARRPOP: values as types of RESP3 instead of text.

use super::access::{self};
use engine::command::error::{CommandError, CommandResult};
use engine::resp::reply::{Protocol, ReplyWriter};
use engine::shard::caller::Caller;
use engine::value::json::{Json, Kind};

/// The form of values in a reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    /// JSON text, as without the option.
    Text,
    /// EXPAND1: only arrays and objects are text.
    Scalars,
    /// EXPAND.
    Expanded,
}

impl Format {
    /// `text` is the command's word for [`Format::Text`].
    pub(super) fn parse(word: &[u8], text: &str, caller: Caller) -> CommandResult<Format> {
        if caller.protocol == Protocol::Resp2 && caller.origin().is_some() {
            return Err(CommandError::new(
                "ERR FORMAT argument is not supported on RESP2",
            ));
        }
        let mut all = [
            (text, Format::Text),
            ("expand1", Format::Scalars),
            ("expand", Format::Expanded),
        ]
        .into_iter();
        let found = all.find(|it| word.eq_ignore_ascii_case(it.0.as_bytes()));
        Ok(found.ok_or(CommandError::new("ERR wrong reply format"))?.1)
    }

    pub(super) fn write(self, value: Json<'_>, reply: &mut ReplyWriter<'_>) {
        match (self, value.kind(), value.number()) {
            (Format::Text, ..) | (Format::Scalars, Kind::Array | Kind::Object, _) => {
                reply.bulk(&value.to_text())
            }
            (_, _, Some(number)) => access::reply_number(number, reply),
            (_, Kind::Boolean, _) => reply.boolean(value.boolean() == Some(true)),
            (_, Kind::String, _) => reply.bulk(&value.string().unwrap_or_default()),
            (_, Kind::Array, _) => {
                reply.array(value.len());
                value
                    .children()
                    .for_each(|(_, element)| self.write(element, reply));
            }
            (_, Kind::Object, _) => {
                reply.map(value.len());
                for (name, member) in value.children() {
                    reply.bulk(name);
                    self.write(member, reply);
                }
            }
            _ => reply.null(),
        }
    }
}

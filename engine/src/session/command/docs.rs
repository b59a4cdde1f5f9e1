//! COMMAND DOCS: documentation of commands as maps.

use super::describe::{statuses, text};
use crate::command::args::Args;
use crate::command::listing::{listed, subcommands};
use crate::command::spec::{Argument, ArgumentKind, Docs};
use crate::command::table::{CommandId, table};
use crate::resp::reply::ReplyWriter;
use crate::session::Done;

/// COMMAND DOCS [command-name ..]. Unknown names are omitted.
pub(super) fn docs(args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let names = args.skip(2);
    let commands: Vec<CommandId> = match names.is_empty() {
        true => table().top_level().collect(),
        false => names.iter().filter_map(listed).collect(),
    };
    explain_all(&commands, reply);
    Ok(())
}

fn explain_all(commands: &[CommandId], reply: &mut ReplyWriter<'_>) {
    reply.map(commands.len());
    for id in commands {
        reply.bulk(table().full_name(*id).to_string().as_bytes());
        explain(*id, reply);
    }
}

/// Writes the documentation of one command.
pub fn explain(id: CommandId, reply: &mut ReplyWriter<'_>) {
    let Docs {
        summary,
        since,
        group,
        complexity,
        arguments,
        history,
        deprecated,
        is_internal,
    } = table().row(id).docs;
    let subcommands = subcommands(id);
    let doc_flags = names_of_set([
        (deprecated.is_some(), "deprecated"),
        (is_internal, "syscmd"),
    ]);
    let optional = [
        !complexity.is_empty(),
        !doc_flags.is_empty(),
        !history.is_empty(),
        !arguments.is_empty(),
        !subcommands.is_empty(),
    ];
    let pairs =
        3 + optional.iter().filter(|there| **there).count() + 2 * usize::from(deprecated.is_some());
    reply.map(pairs);
    text("summary", summary, reply);
    text("since", since, reply);
    text("group", group, reply);
    if !complexity.is_empty() {
        text("complexity", complexity, reply);
    }
    if !doc_flags.is_empty() {
        reply.bulk(b"doc_flags");
        statuses(&doc_flags, reply);
    }
    if let Some((version, replacement)) = deprecated {
        text("deprecated_since", version, reply);
        text("replaced_by", replacement, reply);
    }
    if !history.is_empty() {
        explain_history(history, reply);
    }
    if !arguments.is_empty() {
        explain_arguments(arguments, reply);
    }
    if !subcommands.is_empty() {
        reply.bulk(b"subcommands");
        explain_all(&subcommands, reply);
    }
}

fn explain_history(history: &[(&str, &str)], reply: &mut ReplyWriter<'_>) {
    reply.bulk(b"history");
    reply.set(history.len());
    for (version, change) in history {
        reply.array(2);
        reply.bulk(version.as_bytes());
        reply.bulk(change.as_bytes());
    }
}

fn explain_arguments(arguments: &[Argument], reply: &mut ReplyWriter<'_>) {
    reply.bulk(b"arguments");
    reply.array(arguments.len());
    arguments
        .iter()
        .for_each(|argument| explain_argument(argument, reply));
}

/// Describes an argument. Keys have the index of their key specification, and arguments with parts list these instead of a
/// display text.
fn explain_argument(argument: &Argument, reply: &mut ReplyWriter<'_>) {
    let (kind, key, parts) = kind_of(argument.kind);
    let flags = names_of_set([
        (argument.optional, "optional"),
        (argument.multiple, "multiple"),
        (argument.multiple_token, "multiple_token"),
    ]);
    // The empty string that MIGRATE accepts in place of a key is a token, too.
    let has_token = !argument.token.is_empty() || argument.kind == ArgumentKind::PureToken;
    let extras = [
        key.is_some(),
        has_token,
        !argument.since.is_empty(),
        !argument.deprecated_since.is_empty(),
        !flags.is_empty(),
    ];
    reply.map(3 + extras.iter().filter(|there| **there).count());
    text("name", argument.name, reply);
    text("type", kind, reply);
    if parts.is_none() {
        let shown = match argument.display_text {
            "" => argument.name,
            display_text => display_text,
        };
        text("display_text", shown, reply);
    }
    if let Some(index) = key {
        reply.bulk(b"key_spec_index");
        reply.count(index);
    }
    if has_token {
        text("token", argument.token, reply);
    }
    if !argument.since.is_empty() {
        text("since", argument.since, reply);
    }
    if !argument.deprecated_since.is_empty() {
        text("deprecated_since", argument.deprecated_since, reply);
    }
    if !flags.is_empty() {
        reply.bulk(b"flags");
        statuses(&flags, reply);
    }
    if let Some(parts) = parts {
        explain_arguments(parts, reply);
    }
}

fn names_of_set<const N: usize>(flags: [(bool, &'static str); N]) -> Vec<&'static str> {
    flags
        .into_iter()
        .filter_map(|(is_set, name)| is_set.then_some(name))
        .collect()
}

/// Redis's name of the type, the index of the key specification for keys, and the parts.
fn kind_of(kind: ArgumentKind) -> (&'static str, Option<usize>, Option<&'static [Argument]>) {
    match kind {
        ArgumentKind::String => ("string", None, None),
        ArgumentKind::Integer => ("integer", None, None),
        ArgumentKind::Double => ("double", None, None),
        ArgumentKind::Key(spec) => ("key", Some(spec), None),
        ArgumentKind::Pattern => ("pattern", None, None),
        ArgumentKind::KeyPattern(spec) => ("pattern", Some(spec), None),
        ArgumentKind::UnixTime => ("unix-time", None, None),
        ArgumentKind::PureToken => ("pure-token", None, None),
        ArgumentKind::OneOf(parts) => ("oneof", None, Some(parts)),
        ArgumentKind::Block(parts) => ("block", None, Some(parts)),
    }
}

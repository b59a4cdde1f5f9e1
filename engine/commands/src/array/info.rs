//! ARCOUNT, ARLEN and ARINFO.

use super::arguments::{docs, reply_index};
use super::get::{ARGET, ARSCAN};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Needs, Route};
use engine::command::spec::{Argument, Arity, Command, Run};
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::Type;
use engine::value::array::{Array, MAX_INDEX, PAGE_ELEMENTS};

pub(super) const ARCOUNT: Command = Command {
    head: Head::read("arcount", Needs::Outline, Route::ByKey),
    arity: Arity::Exactly(2),
    docs: docs("O(1)", "Returns the number of elements of an array").arguments(&[Argument::key()]),
    run: Run::OneShard(arcount),
    ..ARGET
};

pub(super) const ARLEN: Command = Command {
    head: Head::read("arlen", Needs::Value, Route::ByKey),
    arity: Arity::Exactly(2),
    docs: docs("O(1)", "Returns the greatest index of an array plus one")
        .arguments(&[Argument::key()]),
    run: Run::OneShard(arlen),
    ..ARGET
};

pub(super) const ARINFO: Command = Command {
    head: Head::read("arinfo", Needs::Value, Route::ByKey),
    arity: Arity::AtLeast(2),
    docs: docs(
        "O(1), or with FULL O(N) for N pages",
        "Describes an array and its pages",
    )
    .arguments(&[Argument::key(), Argument::word("full", "FULL").optional()]),
    run: Run::OneShard(arinfo),
    ..ARSCAN
};

fn arcount(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    reply.count(context.read_len(args.at(1), Type::Array)?);
    Ok(())
}

fn arlen(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    reply_index(
        reply,
        context.read_as::<Array>(args.at(1))?.map_or(0, Array::end),
    );
    Ok(())
}

/// The fields have Redis's names. Those about slices describe our pages.
fn arinfo(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let is_full = match args.len() {
        2 => false,
        3 if args.is(2, "full") => true,
        _ => return Err(CommandError::SYNTAX),
    };
    let array = context
        .read_as::<Array>(args.at(1))?
        .ok_or(CommandError::NO_SUCH_KEY)?;
    reply.map(if is_full { 12 } else { 7 });
    for (name, figure) in [
        ("count", array.count() as u64),
        ("len", array.end()),
        (
            "next-insert-index",
            if array.cursor > MAX_INDEX {
                0
            } else {
                array.cursor
            },
        ),
        ("slices", array.page_count() as u64),
        ("directory-size", array.page_count() as u64),
        ("super-dir-entries", 0),
        // Clients expect the default of `array-slice-size`.
        ("slice-size", 4096),
    ] {
        reply.bulk(name.as_bytes());
        reply_index(reply, figure);
    }
    if is_full {
        reply_page_figures(reply, array);
    }
    Ok(())
}

fn reply_page_figures(reply: &mut ReplyWriter<'_>, array: &Array) {
    let dense = array.dense_figures();
    let sparse_pages = array.page_count() - dense.pages;
    for (name, pages) in [
        ("dense-slices", dense.pages),
        ("sparse-slices", sparse_pages),
    ] {
        reply.bulk(name.as_bytes());
        reply.count(pages);
    }
    for (name, elements, divisor) in [
        ("avg-dense-size", dense.elements, dense.pages),
        (
            "avg-dense-fill",
            dense.elements,
            dense.pages * PAGE_ELEMENTS,
        ),
        (
            "avg-sparse-size",
            array.count() - dense.elements,
            sparse_pages,
        ),
    ] {
        reply.bulk(name.as_bytes());
        reply.double(elements as f64 / divisor.max(1) as f64);
    }
}

//! Writes the references of the manual from the rows of commands and parameters, and compares them
//! with the files. With `UPDATE_DOCS=1` it replaces the files instead.

use std::collections::BTreeMap;
use std::path::Path;

use engine::command::listing::{is_listed, subcommands};
use engine::command::spec::{Argument, ArgumentKind};
use engine::command::table::{CommandId, table};

/// Ends the part of a page that is written by hand.
const MARK: &str = "<!-- The rest is generated: UPDATE_DOCS=1 cargo test --workspace --test hand_driven references -->\n";
/// A repeatable argument of more bytes than this is written only once, as `<argument> ...`.
const MAX_REPEATED_BYTES: usize = 100;

fn check(page: &str, generated: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../docs")
        .join(page);
    let text = std::fs::read_to_string(&path).expect("the page exists");
    let (introduction, rest) = text.split_once(MARK).expect("the page has the mark");
    if std::env::var_os("UPDATE_DOCS").is_some() {
        return std::fs::write(path, [introduction, MARK, generated].concat())
            .expect("the page can be written");
    }
    assert!(rest == generated, "{page} is out of date. {MARK}");
}

fn syntax_of_all(arguments: &[Argument], separator: &str) -> String {
    Vec::from_iter(arguments.iter().map(syntax)).join(separator)
}

fn syntax(argument: &Argument) -> String {
    let has_brackets = argument.optional && argument.token.is_empty() && !argument.multiple;
    let value = match argument.kind {
        ArgumentKind::PureToken => String::new(),
        ArgumentKind::OneOf(all) if has_brackets => syntax_of_all(all, " | "),
        ArgumentKind::OneOf(all) => format!("<{}>", syntax_of_all(all, " | ")),
        ArgumentKind::Block(all) => syntax_of_all(all, " "),
        _ if argument.display_text.is_empty() => argument.name.to_owned(),
        _ => argument.display_text.to_owned(),
    };
    let once = format!("{} {value}", argument.token).trim().to_owned();
    let text = if !argument.multiple {
        once
    } else if argument.multiple_token {
        format!("{once} [{once} ...]")
    } else if value.len() <= MAX_REPEATED_BYTES {
        format!("{once} [{value} ...]")
    } else if matches!(argument.kind, ArgumentKind::OneOf(_)) {
        format!("{once} ...")
    } else {
        format!("{} <{value}> ...", argument.token)
            .trim()
            .to_owned()
    };
    if argument.optional {
        format!("[{text}]")
    } else {
        text
    }
}

fn entry(id: CommandId) -> String {
    let (docs, name) = (
        &table().row(id).docs,
        table()
            .full_name(id)
            .to_string()
            .to_uppercase()
            .replace('|', " "),
    );
    let mut line = format!("- **`{name}`**");
    if !docs.arguments.is_empty() {
        line += &format!(" `{}`", syntax_of_all(docs.arguments, " "));
    }
    line += &format!(": {}.", docs.summary);
    if !docs.complexity.is_empty() {
        line += &format!(
            " {}.",
            docs.complexity.trim_end_matches('.').replace('*', "\\*")
        );
    }
    if let Some((_, instead)) = docs.deprecated {
        // Redis marks a word that is no command with `!`, for the links of its web site.
        let instead = instead.replace("`!", "`");
        line += &format!(" Deprecated in favour of {instead}.");
    }
    line + "\n"
}

#[test]
fn the_reference_of_commands_is_current() {
    server::commands::register(&data_commands::rows());
    let mut groups = BTreeMap::<String, Vec<String>>::new();
    for command in table().top_level().filter(|id| is_listed(*id)) {
        let forms = Some(subcommands(command))
            .filter(|it| !it.is_empty())
            .unwrap_or(vec![command]);
        for id in forms
            .into_iter()
            .filter(|id| !table().row(*id).docs.is_internal)
        {
            let name = table().full_name(id).to_string();
            let heading = match name
                .split_once('.')
                .map_or(table().row(id).docs.group, |it| it.0)
            {
                "bf" => "Bloom filter".to_owned(),
                "cf" => "Cuckoo filter".to_owned(),
                "cms" => "Count-min sketch".to_owned(),
                "topk" => "Top-k".to_owned(),
                "tdigest" => "T-digest".to_owned(),
                "cl" => "Rate limiter".to_owned(),
                "ft" => "Search".to_owned(),
                "ts" => "Time series".to_owned(),
                "json" => "JSON".to_owned(),
                "generic" => "Keys".to_owned(),
                "pubsub" => "Pub/sub".to_owned(),
                "hyperloglog" => "HyperLogLog".to_owned(),
                group => group[..1].to_uppercase() + &group[1..].replace(['-', '_'], " "),
            };
            groups.entry(heading).or_default().push(entry(id));
        }
    }
    groups
        .values_mut()
        .for_each(|lines| lines.sort_by_key(|it| it.replace('`', " ")));
    check(
        "commands.md",
        &String::from_iter(
            groups
                .iter()
                .map(|(heading, lines)| format!("\n## {heading}\n\n{}", lines.concat())),
        ),
    );
}

#[test]
fn the_reference_of_parameters_is_current() {
    check("parameters.md", &config::help::reference());
}

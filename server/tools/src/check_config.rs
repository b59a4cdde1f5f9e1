//! `darter check` of a configuration file or an ACL file: reports all bad lines, without a start.

use super::check::Outcome;
use super::for_version::{objection_text, release_of};
use super::{complain, say};
use acl::users::NewChannels;
use config::directive::{Directive, Fatal, Origin};
use config::load::{Inspected, inspect};
use config::other_servers::objection;
use config::{catalogue, redis_file};
use engine::command::table::table;
use engine::time::SteadyMillis;
use persistence::backup::INVENTORY;
use persistence::snapshot::conversion::Target;
use sentinel_protocol::{Sentinel, Setup};
use std::path::Path;

/// True if the name of a file says that it has settings or users, and no data.
pub(super) fn is_config(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let mut extensions = name.split('.').skip(1);
    name != INVENTORY
        && !path.is_dir()
        && extensions.any(|extension| ["conf", "toml", "acl"].contains(&extension))
}

/// Checks a file for Darter, or for the `target` of the way back.
pub(super) fn run(path: &Path, target: Option<Target>) -> Outcome {
    let text = match std::fs::read(path) {
        Ok(text) => text,
        Err(error) => {
            complain(format_args!("{}: can't be read: {error}", path.display()));
            return Outcome::Unreadable;
        }
    };
    let faults = if path.extension().is_some_and(|extension| extension == "acl") {
        acl_faults(path)
    } else {
        config_faults(path, &text, target)
    };
    for fault in &faults {
        say(fault.replace(char::is_control, "?"));
    }
    if faults.is_empty() {
        say(format_args!("{}: OK", path.display()));
        return Outcome::Whole;
    }
    Outcome::Broken
}

fn acl_faults(path: &Path) -> Vec<String> {
    acl::file::faults(path, NewChannels::None)
}

fn config_faults(path: &Path, text: &[u8], target: Option<Target>) -> Vec<String> {
    let mut lines = redis_file::directives(text, Origin::Stdin).flatten();
    let is_sentinel = lines.any(|line| line.name == b"sentinel");
    let Inspected {
        loaded,
        parameters,
        mut faults,
        is_toml,
    } = inspect(path, text, is_sentinel);
    let (settings, deferred) = (&loaded.settings, &loaded.deferred);
    faults.extend(deferred.renamed_commands.iter().filter_map(rename_fault));
    faults.extend(sentinel_faults(&deferred.sentinel));
    // A Sentinel has other commands, so its rules can't be checked against the table of a server.
    faults.extend(acl::start::faults(settings, &deferred.users, !is_sentinel));
    if let Some(target) = target {
        if is_toml {
            faults.push(Fatal::Whole("only Darter reads TOML".into()));
        }
        faults.extend(parameters.iter().filter_map(|line| {
            let row = catalogue::find(&line.name)?;
            let objection = objection(row, &line.words.join(&b' '), release_of(target))?;
            Some(line.refused(objection_text(objection)))
        }));
    }
    faults.sort_by_key(|fault| match fault {
        Fatal::At(place, _) => place.line,
        Fatal::Whole(_) | Fatal::Unreadable(..) => usize::MAX,
    });
    let mut lines = Vec::from_iter(faults.iter().map(|fault| describe(path, fault)));
    if !settings.security.aclfile.is_empty() {
        let dir = settings.general.dir.as_path();
        lines.extend(acl_faults(&dir.join(settings.security.aclfile.as_path())));
    }
    lines
}

fn rename_fault(line: &Directive) -> Option<Fatal> {
    let name = line.words.first()?.to_ascii_lowercase();
    let is_known = table().find_in_any_mode(&name).is_some();
    (!is_known).then(|| line.refused("No such command in rename-command"))
}

/// A Sentinel stops at its first bad line, so each one found is left out of the next attempt.
fn sentinel_faults(lines: &[Directive]) -> Vec<Fatal> {
    let words = lines.iter().map(|line| line.words.clone());
    let mut setup = Setup {
        lines: words.enumerate().collect(),
        is_executable: |path| Path::new(path).is_file(),
        ..Setup::default()
    };
    let mut faults = Vec::new();
    while let Err(fault) = Sentinel::new(setup.clone(), SteadyMillis(0)) {
        let Some(index) = setup
            .lines
            .iter()
            .position(|(number, _)| *number == fault.line)
        else {
            faults.push(Fatal::Whole(fault.why.into()));
            break;
        };
        setup.lines.remove(index);
        faults.push(lines[fault.line].refused(fault.why));
    }
    faults
}

/// One line for a fault. It has only the first word of the bad line, as the rest may be a password.
fn describe(checked: &Path, fault: &Fatal) -> String {
    match fault {
        Fatal::At(place, why) => {
            let file = match &place.origin {
                Origin::File(path) => path,
                Origin::Stdin | Origin::Flags => checked,
            };
            let mut words = place.text.split(|byte| b" \t=".contains(byte));
            let name = String::from_utf8_lossy(words.next().unwrap_or_default());
            format!("{}:{}: {name}: {why}", file.display(), place.line)
        }
        Fatal::Whole(why) => format!("{}: {why}", checked.display()),
        Fatal::Unreadable(path, why) => format!("{}: can't be read: {why}", path.display()),
    }
}

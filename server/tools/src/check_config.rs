//! `darter check` of a configuration file or an ACL file: reports all bad lines, without a start.

use super::check::Outcome;
use super::for_version::{objection_text, release_of};
use super::{complain, say};
use config::directive::{Directive, Fatal, Origin};
use config::load::{Inspected, inspect, name_at_start};
use config::other_servers::{Release, objection};
use config::redis_file;
use data::ordered::OrderedMap;
use engine::command::table::table;
use engine::time::SteadyMillis;
use persistence::backup::INVENTORY;
use persistence::snapshot::conversion::Target;
use rustix::fs::{Access, access};
use sentinel_protocol::{Sentinel, Setup};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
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
    if redis_file::lines(&text).any(|line| line.starts_with(b"vars currentEpoch ")) {
        complain(format_args!(
            "{}: this is the state of a cluster node, which only its start checks",
            path.display()
        ));
        return Outcome::Unreadable;
    }
    let release = target.map(release_of);
    let faults = if path.extension().is_some_and(|extension| extension == "acl") {
        acl_faults(path, true, release)
    } else {
        config_faults(path, &text, release)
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

fn acl_faults(path: &Path, knows_commands: bool, release: Option<Release>) -> Vec<String> {
    let mut faults = acl::file::faults(path, knows_commands);
    // The faults already say if the file can't be read.
    if let (Some(release), Ok(text)) = (release, std::fs::read(path)) {
        for (number, line) in (1..)
            .zip(redis_file::lines(&text))
            .filter(|(_, line)| line.starts_with(b"user "))
        {
            let objections = rule_objections(
                line.trim_ascii().split(|byte| *byte == b' ').skip(2),
                release,
            );
            faults.extend(objections.map(|why| format!("{}:{number}: {why}", path.display())));
        }
    }
    faults
}

fn rule_objections<'a>(
    words: impl Iterator<Item = &'a [u8]>,
    release: Release,
) -> impl Iterator<Item = String> {
    let found = acl::other_servers::objections(words, release).into_iter();
    found.map(|(rule, objection)| format!("{rule}: {}", objection_text(objection)))
}

fn config_faults(path: &Path, text: &[u8], release: Option<Release>) -> Vec<String> {
    let as_sentinel = inspect(path, text, true);
    // A new Sentinel may monitor nothing yet.
    let is_sentinel = !as_sentinel.loaded.deferred.sentinel.is_empty()
        || path
            .file_stem()
            .is_some_and(|stem| stem.as_bytes().ends_with(b"sentinel"));
    let Inspected {
        loaded,
        parameters,
        mut faults,
        is_toml,
    } = if is_sentinel {
        as_sentinel
    } else {
        inspect(path, text, false)
    };
    let (settings, deferred) = (&loaded.settings, &loaded.deferred);
    let dir = settings.general.dir.as_path();
    faults.extend(rename_faults(&deferred.renamed_commands));
    faults.extend(sentinel_faults(&deferred.sentinel, dir));
    // A Sentinel has other commands, so its rules can't be checked against the table of a server.
    faults.extend(acl::start::faults(settings, &deferred.users, !is_sentinel));
    if let Some(release) = release {
        if is_toml {
            faults.push(Fatal::Whole("only Darter reads TOML".into()));
        }
        faults.extend(parameters.iter().filter_map(|line| {
            let objection = objection(&line.name, &line.words.join(&b' '), release)?;
            Some(line.refused(objection_text(objection)))
        }));
        for line in &deferred.users {
            let objections = rule_objections(line.words.iter().skip(1).map(Vec::as_slice), release);
            faults.extend(objections.map(|why| line.refused(why)));
        }
    }
    faults.sort_by_key(|fault| match fault {
        Fatal::At(place, _) => place.line,
        Fatal::Whole(_) | Fatal::Unreadable(..) => usize::MAX,
    });
    let mut lines = Vec::from_iter(faults.iter().map(|fault| describe(path, fault)));
    if !settings.security.aclfile.is_empty() {
        lines.extend(acl_faults(
            &dir.join(settings.security.aclfile.as_path()),
            !is_sentinel,
            release,
        ));
    }
    if let Some(file) = settings
        .replication
        .with_sentinel
        .as_ref()
        .filter(|_| !is_sentinel)
    {
        let file = file.as_path();
        match std::fs::read(file) {
            Ok(text)
                if inspect(file, &text, true)
                    .loaded
                    .settings
                    .replication
                    .with_sentinel
                    .is_some() =>
            {
                lines.push(format!("{}: with-sentinel is for servers", file.display()));
            }
            Ok(text) => lines.extend(config_faults(file, &text, None)),
            Err(error) => lines.push(format!("{}: can't be read: {error}", file.display())),
        }
    }
    lines
}

fn rename_faults(lines: &[Directive]) -> Vec<Fatal> {
    // Tells for each name of the lines so far whether a command has it.
    let mut changed = OrderedMap::<Vec<u8>, bool>::new();
    let fault = |line: &Directive| {
        let [old, new] = [0, 1].map(|index| line.words[index].to_ascii_lowercase());
        let exists = |name: &[u8]| {
            changed
                .get(name)
                .copied()
                .unwrap_or_else(|| table().find_in_any_mode(name).is_some())
        };
        if !exists(&old) {
            return Some(line.refused("No such command in rename-command"));
        }
        if !new.is_empty() && new != old && exists(&new) {
            return Some(line.refused("Target command name already exists"));
        }
        let is_kept = !new.is_empty();
        changed.extend([(old, false), (new, is_kept)]);
        None
    };
    lines.iter().filter_map(fault).collect()
}

/// A Sentinel stops at its first bad line, so each one found is left out of the next attempt.
fn sentinel_faults(lines: &[Directive], dir: &Path) -> Vec<Fatal> {
    let words = lines.iter().map(|line| {
        let mut words = line.words.clone();
        // A Sentinel looks for its scripts in `dir`.
        if let [option, _, script] = &mut words[..]
            && option.to_ascii_lowercase().ends_with(b"-script")
            && !script.is_empty()
        {
            *script = dir
                .join(OsStr::from_bytes(script))
                .as_os_str()
                .as_bytes()
                .to_vec();
        }
        words
    });
    let mut setup = Setup {
        lines: words.enumerate().collect(),
        is_executable: |path| Path::new(path).is_file() && access(path, Access::EXEC_OK).is_ok(),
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
            let name = String::from_utf8_lossy(name_at_start(&place.text));
            format!("{}:{}: {name}: {why}", file.display(), place.line)
        }
        Fatal::Whole(why) => format!("{}: {why}", checked.display()),
        Fatal::Unreadable(path, why) => format!("{}: can't be read: {why}", path.display()),
    }
}

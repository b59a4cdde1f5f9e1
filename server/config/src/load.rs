//! Loads the configuration from the file of `DARTER_DEFAULTS`, a file, standard input and flags into [`Settings`].
//! Later values override earlier ones, except that the lines of a list add up.

use super::command_line::Sources;
use super::directive::{Directive, Fatal, Origin};
use super::elsewhere::{Elsewhere, Layer};
use super::parameter::{Marks, Parameter};
use super::settings::Settings;
use super::topic::general::os_text;
use super::value::Reason;
use super::{catalogue, migration, redis_file, toml_file};
use data::resp::words;
use std::collections::{HashMap, HashSet};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Largest depth of nested includes; deeper ones are reported as a cycle.
const DEEPEST_INCLUDE: usize = 16;

/// Obsolete names from older versions, ignored with a single argument.
const FORGOTTEN: [&[u8]; 3] = [
    b"list-max-ziplist-entries",
    b"list-max-ziplist-value",
    b"lua-replicate-commands",
];

/// Reason to refuse modules. Without them, their commands would be missing and keys of their types unreadable.
const NO_MODULES: &str =
    "this server can't load modules: remove the line to start without the commands of this one";

/// Reason to refuse Valkey's `role` lines.
const NO_ROLES: &str = "this server has no ACL roles: give their rules to each user";

/// Reason to refuse `sentinel` lines. An ordinary server would neither monitor nor fail over anything.
const NO_SENTINEL: &str = "this line is for a Sentinel: start it with --sentinel";

/// Reason to refuse `user` lines among the defaults. After CONFIG REWRITE the next start would find each user twice.
const NO_DEFAULT_USERS: &str =
    "DARTER_DEFAULTS can't declare users: move the line to the configuration file or an aclfile";

/// Lists that flags replace instead of adding to them. Adding would keep an address open, or a server in a group, against the flag.
const REPLACED_BY_FLAGS: [&str; 2] = ["http-bind", "sentinels"];

/// Port of a Sentinel.
const SENTINEL_PORT: u16 = 26379;

/// Configuration file that CONFIG REWRITE writes to, with its absolute path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Source {
    /// The server was started without a file.
    Nowhere,
    /// A file in the format of `redis.conf`.
    Redis(PathBuf),
    /// A TOML file.
    Toml(PathBuf),
}

impl Source {
    /// The path for process titles, or `-`.
    pub fn title(&self) -> &str {
        self.path().and_then(Path::to_str).unwrap_or("-")
    }

    /// Path of the file.
    pub fn path(&self) -> Option<&Path> {
        match self {
            Self::Nowhere => None,
            Self::Redis(path) | Self::Toml(path) => Some(path),
        }
    }
}

/// Directives that are no parameters, in their order. The code that applies them reports errors with [`Directive::refused`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Deferred {
    /// `rename-command old new`; an empty new name disables the command.
    pub renamed_commands: Vec<Directive>,
    /// `user name rule ..`.
    pub users: Vec<Directive>,
    /// The values of all `requirepass` lines, also the overridden ones, which a `user` line may repeat.
    pub passwords: Vec<Vec<u8>>,
    /// `sentinel option ..`, in Sentinel mode.
    pub sentinel: Vec<Directive>,
}

/// Result of loading the configuration.
#[derive(Debug, Clone)]
pub struct Loaded {
    /// All values.
    pub settings: Settings,
    /// The configuration file.
    pub source: Source,
    /// Directives to be applied by other modules.
    pub deferred: Deferred,
    /// Warnings for the log.
    pub notes: Vec<String>,
}

/// The file that `DARTER_DEFAULTS` names. An empty value names none, as a container can't unset a variable of its image.
pub fn defaults_file() -> Option<PathBuf> {
    let path = std::env::var_os("DARTER_DEFAULTS")?;
    (!path.is_empty()).then(|| path.into())
}

/// Reads all sources. Reads `stdin` only if `sources` asks for it.
///
/// # Errors
/// [`Fatal`] for the first wrong directive.
pub fn load(sources: &Sources, stdin: &mut dyn Read) -> Result<Loaded, Fatal> {
    let mut loader = Loader::new(sources.is_sentinel);
    // A Sentinel inherits the environment of the server beside it, but must not take its port or files.
    if let Some(path) = &sources.defaults
        && !sources.is_sentinel
    {
        loader.defaults(path)?;
    }
    let mut source = Source::Nowhere;
    if let Some(path) = &sources.file {
        let unreadable =
            |error: std::io::Error| Fatal::Unreadable(path.clone(), os_text(&error).into());
        let text = runtime::host::disk().read_all(path).map_err(unreadable)?;
        let absolute = std::path::absolute(path).map_err(unreadable)?;
        source = if toml_file::is_toml(&text) {
            Source::Toml(absolute)
        } else {
            Source::Redis(absolute)
        };
        loader.layer = Layer::File;
        loader.text(&text, &Origin::File(Arc::from(path.as_path())))?;
    }
    loader.layer = Layer::Arguments;
    if sources.stdin {
        let mut text = Vec::new();
        stdin
            .read_to_end(&mut text)
            .map_err(|error| Fatal::Unreadable("-".into(), os_text(&error).into()))?;
        loader.text(&text, &Origin::Stdin)?;
    }
    for name in REPLACED_BY_FLAGS {
        loader.lists.remove(name);
    }
    loader.redis_text(&sources.flags, &Origin::Flags)?;
    loader.open_logs()?;
    loader.check_whole()?;
    // Without a file nothing can be saved.
    if source != Source::Nowhere {
        loader.settings.elsewhere = Arc::new(std::mem::take(&mut loader.elsewhere));
    }
    Ok(loader.finish(source))
}

/// Result of [`inspect`].
#[derive(Debug)]
pub struct Inspected {
    /// The result of the good lines.
    pub loaded: Loaded,
    /// The good lines that set parameters.
    pub parameters: Vec<Directive>,
    /// All that would stop a start, apart from errors in the deferred directives.
    pub faults: Vec<Fatal>,
    /// True if the file is in TOML.
    pub is_toml: bool,
}

/// Reads the `text` of a file and the files that it includes, and goes on after a bad line. Creates no file.
pub fn inspect(path: &Path, text: &[u8], is_sentinel: bool) -> Inspected {
    let mut loader = Loader::new(is_sentinel);
    loader.findings = Some(Findings::default());
    let read = loader.text(text, &Origin::File(Arc::from(path)));
    let Findings {
        parameters,
        mut faults,
    } = loader.findings.take().unwrap_or_default();
    faults.extend(read.err().into_iter().chain(loader.check_whole().err()));
    let conflict = loader.settings.conflict_with_tier();
    faults.extend(conflict.map(|(_, why)| Fatal::Whole(why.into())));
    let lacks_folder = |path: &Path| {
        path.parent()
            .is_some_and(|folder| !folder.as_os_str().is_empty() && !folder.is_dir())
    };
    let logs = loader.logs().filter(|(_, path)| lacks_folder(path));
    faults.extend(logs.map(|(failure, _)| {
        Fatal::Whole(format!("{failure}: its directory does not exist").into())
    }));
    Inspected {
        loaded: loader.finish(Source::Nowhere),
        parameters,
        faults,
        is_toml: toml_file::is_toml(text),
    }
}

/// The lines that an inspection has met.
#[derive(Default)]
struct Findings {
    parameters: Vec<Directive>,
    faults: Vec<Fatal>,
}

#[derive(Default)]
struct Loader {
    settings: Settings,
    is_sentinel: bool,
    deferred: Deferred,
    /// The words so far of `save` and of each list that has had a line.
    lists: HashMap<&'static str, Vec<Vec<u8>>>,
    depth: usize,
    layer: Layer,
    /// The parameters that the configuration file has set so far.
    in_file: HashSet<&'static str>,
    elsewhere: Elsewhere,
    /// Set in an inspection.
    findings: Option<Findings>,
}

impl Loader {
    fn new(is_sentinel: bool) -> Self {
        let mut loader = Loader {
            is_sentinel,
            ..Loader::default()
        };
        if is_sentinel {
            loader.settings.network.port = SENTINEL_PORT;
            loader.settings.network.protected_mode = false;
        }
        loader
    }

    /// Reads a file whose values take the place of the built-in defaults.
    fn defaults(&mut self, path: &Path) -> Result<(), Fatal> {
        let text = runtime::host::disk()
            .read_all(path)
            .map_err(|error| Fatal::Unreadable(path.into(), os_text(&error).into()))?;
        self.text(&text, &Origin::File(Arc::from(path)))?;
        if let Some(user) = self.deferred.users.first() {
            return Err(user.refused(NO_DEFAULT_USERS));
        }
        // The next line of a list replaces its default instead of adding to it.
        self.lists.clear();
        self.settings.defaults = Some(Arc::new(self.settings.clone()));
        Ok(())
    }

    fn text(&mut self, text: &[u8], origin: &Origin) -> Result<(), Fatal> {
        let text = &migration::migrate(text);
        if toml_file::is_toml(text) {
            return toml_file::directives(text, origin)?
                .into_iter()
                .try_for_each(|line| self.take_line(Ok(line)));
        }
        self.redis_text(text, origin)
    }

    fn redis_text(&mut self, text: &[u8], origin: &Origin) -> Result<(), Fatal> {
        redis_file::directives(text, origin.clone()).try_for_each(|line| self.take_line(line))
    }

    /// Applies a line. An inspection notes a bad line, and goes on.
    fn take_line(&mut self, line: Result<Directive, Fatal>) -> Result<(), Fatal> {
        match (line.and_then(|line| self.take(line)), &mut self.findings) {
            (Err(fault), Some(findings)) => findings.faults.push(fault),
            (result, _) => result?,
        }
        Ok(())
    }

    fn take(&mut self, directive: Directive) -> Result<(), Fatal> {
        let layer = match self.layer {
            Layer::File if self.depth > 0 => Layer::Included,
            layer => layer,
        };
        if directive.name.eq_ignore_ascii_case(b"requirepass") {
            self.deferred.passwords.extend_from_slice(&directive.words);
        }
        if let Some(row) = catalogue::find(&directive.name) {
            self.assign(row, &directive)
                .map_err(|why| directive.refused(why))?;
            self.in_file
                .extend((layer == Layer::File).then_some(row.name));
            self.elsewhere
                .note_parameter(row.name, layer, self.in_file.contains(row.name));
            if let Some(findings) = &mut self.findings {
                findings.parameters.push(directive);
            }
            return Ok(());
        }
        let deferred = &mut self.deferred;
        match (directive.name.as_slice(), directive.words.len()) {
            (name, 1) if FORGOTTEN.contains(&name) => {}
            (b"include", 1) => self.include(&directive)?,
            (b"rename-command", 2) => deferred.renamed_commands.push(directive),
            (b"user", 1..) => {
                self.elsewhere.note_user(&directive.words[0], layer);
                deferred.users.push(directive);
            }
            (b"loadmodule", words @ 1..)
                if engine::session::built_in::has_file(&directive.words[0]) =>
            {
                if words > 1 {
                    return Err(
                        directive.refused("this module is built in, and takes no arguments")
                    );
                }
            }
            (b"loadmodule", 1..) => return Err(directive.refused(NO_MODULES)),
            (b"role", 1..) => return Err(directive.refused(NO_ROLES)),
            (b"sentinel", 1..) if self.is_sentinel => deferred.sentinel.push(directive),
            (b"sentinel", _) => return Err(directive.refused(NO_SENTINEL)),
            (name, _) if name.contains(&b'.') => return Err(directive.refused(NO_MODULES)),
            (name, _) => return Err(directive.refused(unknown(name))),
        }
        Ok(())
    }

    fn assign(&mut self, row: &Parameter, directive: &Directive) -> Result<(), Reason> {
        let split;
        let mut words = directive.words.as_slice();
        if let ([word], true) = (words, row.marks.has(Marks::MULTI))
            && !word.is_empty()
        {
            split = words::split(word).map_err(|_| "Unbalanced quotes in configuration line")?;
            words = &split;
        }
        if row.marks.has(Marks::LIST) {
            return self.join_list(row, words);
        }
        assign_words(row, &mut self.settings, words)?;
        if row.name == "save" {
            self.join_save(row, words)?;
        }
        Ok(())
    }

    /// Combines `save` lines: the first one replaces the defaults, and an empty one discards the earlier lines.
    fn join_save(&mut self, row: &Parameter, words: &[Vec<u8>]) -> Result<(), Reason> {
        let all = self.lists.entry(row.name).or_default();
        if matches!(words, [word] if word.is_empty()) {
            all.clear();
        } else {
            all.extend_from_slice(words);
        }
        assign_words(row, &mut self.settings, all)
    }

    /// Adds the words of a line to a list. An empty word discards the earlier ones.
    fn join_list(&mut self, row: &Parameter, words: &[Vec<u8>]) -> Result<(), Reason> {
        let all = self.lists.entry(row.name).or_default();
        for word in words {
            if word.is_empty() {
                all.clear();
            } else if !all.contains(word) {
                // After CONFIG REWRITE the file repeats the flags, so the list would grow with each start.
                all.push(word.clone());
            }
        }
        if all.is_empty() {
            return row.assign(&mut self.settings, &[b""]);
        }
        assign_words(row, &mut self.settings, all)
    }

    /// Reads an included file. A path with `*`, `?` or `[` is a pattern that may match no file; any other path must exist.
    /// Relative paths refer to `dir`, if that was set before.
    fn include(&mut self, directive: &Directive) -> Result<(), Fatal> {
        if self.depth == DEEPEST_INCLUDE {
            // An inspection must end here, too: each further line of the cycle would double its work.
            self.findings = None;
            return Err(directive.refused("files include each other too deeply"));
        }
        use std::os::unix::ffi::OsStrExt;
        let word = directive.words[0].as_slice();
        let path = self
            .settings
            .general
            .dir
            .as_path()
            .join(std::ffi::OsStr::from_bytes(word));
        let paths = if word.iter().any(|byte| b"*?[".contains(byte)) {
            let pattern = path
                .to_str()
                .ok_or_else(|| directive.refused("the pattern is not UTF-8"))?;
            let found = glob::glob(pattern).map_err(|error| directive.refused(error.msg))?;
            found.filter_map(Result::ok).collect()
        } else {
            vec![path]
        };
        self.depth += 1;
        let result = paths.into_iter().try_for_each(|path| {
            let text = runtime::host::disk()
                .read_all(&path)
                .map_err(|error| Fatal::Unreadable(path.clone(), os_text(&error).into()))?;
            self.text(&text, &Origin::File(Arc::from(path)))
        });
        self.depth -= 1;
        result
    }

    /// The path of each log that has a file, with the beginning of the message for an error in it.
    fn logs(&self) -> impl Iterator<Item = (&'static str, PathBuf)> {
        let (general, security) = (&self.settings.general, &self.settings.security);
        let logs = [
            ("Can't open the log file", &general.logfile),
            ("Can't open audit-log-file", &security.audit_log_file),
        ];
        let logs = logs.into_iter().filter(|(_, name)| !name.is_empty());
        logs.map(|(failure, name)| (failure, general.dir.as_path().join(name.as_path())))
    }

    /// Creates the files of the logs, as an error in them could not be logged later.
    fn open_logs(&self) -> Result<(), Fatal> {
        for (failure, path) in self.logs() {
            let opened = std::fs::OpenOptions::new()
                .append(true)
                .create(true)
                .open(path);
            opened
                .map_err(|error| Fatal::Whole(format!("{failure}: {}", os_text(&error)).into()))?;
        }
        Ok(())
    }

    /// Performs the checks that need the whole configuration.
    fn check_whole(&self) -> Result<(), Fatal> {
        let settings = &self.settings;
        if settings.cluster.enabled && settings.replication.replicaof.is_some() {
            return Err(Fatal::Whole(
                "replicaof directive not allowed in cluster mode".into(),
            ));
        }
        if let Some((name, why)) = settings.conflict() {
            return Err(Fatal::Whole(format!("{name}: {why}").into()));
        }
        Ok(())
    }

    fn finish(mut self, source: Source) -> Loaded {
        let (settings, mut notes) = (&mut self.settings, Vec::new());
        if settings.cluster.enabled && settings.general.databases > 1 {
            notes.push(format!(
                "WARNING: Changing databases number from {} to 1 since we are in cluster mode",
                settings.general.databases
            ));
            settings.general.databases = 1;
        }
        settings.settle();

        notes.extend(super::query::ignored(settings));
        Loaded {
            settings: self.settings,
            source,
            deferred: self.deferred,
            notes,
        }
    }
}

fn assign_words(row: &Parameter, settings: &mut Settings, words: &[Vec<u8>]) -> Result<(), Reason> {
    row.assign(settings, &Vec::from_iter(words.iter().map(Vec::as_slice)))
}

/// The part of a bad line that may be a name. A password may follow it without a blank.
pub fn name_at_start(line: &[u8]) -> &[u8] {
    let mut parts = line
        .split(|byte| byte.is_ascii() && !byte.is_ascii_alphanumeric() && !b"_-.".contains(byte));
    let word = parts.next().unwrap_or_default();
    let secrets = catalogue::rows().filter(|row| row.marks.has(Marks::SECRET));
    let mut starts = secrets.filter_map(|row| {
        word.get(..row.name.len())
            .filter(|start| start.eq_ignore_ascii_case(row.name.as_bytes()))
    });
    starts.next().unwrap_or(word)
}

fn unknown(name: &[u8]) -> Reason {
    let bad = "Bad directive or wrong number of arguments";
    let known = [
        &b"include"[..],
        b"rename-command",
        b"user",
        b"loadmodule",
        b"sentinel",
    ]
    .contains(&name);
    let name = name_at_start(name);
    match migration::new_name(name).or_else(|| catalogue::nearest(name)) {
        Some(near) if !known => format!(
            "{bad}: '{}', did you mean '{near}'?",
            String::from_utf8_lossy(name)
        )
        .into(),
        None if !known => format!("{bad}: '{}'", String::from_utf8_lossy(name)).into(),
        _ => bad.into(),
    }
}

#[cfg(test)]
mod tests;

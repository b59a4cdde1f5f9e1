//! Saves the state of a Sentinel: in its configuration file, or beside its other files if that one can't be replaced.
//!
//! Containers often mount the configuration file alone, or read-only. Then what the Sentinel has learned is saved in a
//! separate file ([`overlay`]) in the folder `dir` ([`ClaimedFile`]).

use crate::edits::{Content, with_edits};
use crate::overlay;
use crate::state_place::ClaimedFile;
use config::Settings;
use config::directive::Directive;
use config::replace::replace;
use config::rewrite::{sentinel_text, with_sentinel_lines};
use parking_lot::Mutex;
use runtime::host::disk;
use runtime::thread::lock;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

/// The files in which a Sentinel saves its state.
#[derive(Debug)]
pub(crate) struct StateFile {
    /// The configuration file.
    file: PathBuf,
    /// Its name in the folder `dir`, from which those of separate files are derived.
    base: PathBuf,
    saved: Mutex<Saved>,
}

#[derive(Debug)]
struct Saved {
    /// Words of the `sentinel` lines in the configuration.
    written: Vec<Vec<Vec<u8>>>,
    /// The separate file, once there is one.
    place: Option<ClaimedFile>,
    /// True if the configuration file can't be replaced.
    is_apart: bool,
    /// What the configuration file has, unless the operator has edited it. None if its edits don't count.
    unedited: Option<Content>,
    /// The declarations of the running users at the start or the last save.
    users: Vec<Vec<u8>>,
}

impl StateFile {
    /// Finds out where the state can be saved. Returns also the `sentinel` lines `written` with the separate state, if there is one.
    ///
    /// # Errors
    /// The reason why the state can't be read, or can't be saved anywhere, for the operator.
    pub(crate) fn open(
        file: &Path,
        settings: &Settings,
        written: &[Directive],
    ) -> Result<(StateFile, Vec<Directive>), String> {
        let folder = settings.general.dir.as_path();
        let beside = file.parent().unwrap_or(Path::new("/"));
        let is_writable = |path: &Path| disk().check_writable(path);
        let is_apart = match is_writable(file).and_then(|()| is_writable(beside)) {
            Ok(()) => false,
            Err(_) if is_writable(folder).is_ok() => true,
            Err(error) => {
                return Err(format!(
                    "Sentinel saves its state in its configuration file, but {} can't be written: {}. The folder {} can't be \
                     written either: let `dir` name one that can",
                    file.display(),
                    error,
                    folder.display()
                ));
            }
        };
        let base = folder.join(file.file_name().unwrap_or_default());
        let (place, state) = ClaimedFile::existing(&base, settings.main_port(), written)?.unzip();
        let lines = match state {
            Some(state) => overlay::apply(written, &state),
            None => written.to_vec(),
        };
        let saved = Mutex::new(Saved {
            written: written.iter().map(|line| line.words.clone()).collect(),
            place,
            is_apart,
            unedited: disk().read_all(file).ok().map(|text| Content::read(&text)),
            users: Vec::new(),
        });
        let file = file.to_owned();
        Ok((StateFile { file, base, saved }, lines))
    }

    /// Notes what the Sentinel runs with at its start, so that a save can tell what commands have changed since.
    pub(crate) fn note_start(&self, users: Vec<Vec<u8>>, lines: &[String]) {
        let mut saved = lock(&self.saved);
        saved.users = users;
        if let Some(unedited) = &mut saved.unedited {
            unedited.running = overlay::split(lines);
        }
    }

    /// Path of the configuration file.
    pub(crate) fn path(&self) -> &Path {
        &self.file
    }

    /// True if a part of the state is in a separate file.
    pub(crate) fn has_separate_state(&self) -> bool {
        let saved = lock(&self.saved);
        saved.place.is_some()
    }

    /// Lets the next save overwrite the operator's edits of the configuration file.
    pub(crate) fn discard_edits(&self) {
        lock(&self.saved).unedited = None;
    }

    /// Replaces the saved state, and syncs it to disk. `users` are declarations without the word `user`, and `lines` those of
    /// the state without the word `sentinel`.
    ///
    /// # Errors
    /// The old state is unchanged.
    pub(crate) fn save(
        &self,
        settings: &Settings,
        users: Vec<Vec<u8>>,
        lines: &[String],
    ) -> io::Result<()> {
        let mut saved = lock(&self.saved);
        if !saved.is_apart {
            match self.save_in_configuration(&mut saved, settings, users, lines) {
                Ok(()) => {
                    saved.written = overlay::split(lines);
                    // An older state would be applied at the next start.
                    saved.place.as_ref().map_or(Ok(()), ClaimedFile::remove)?;
                    saved.place = None;
                    return Ok(());
                }
                Err(error) if can_be_replaced(&error) => return Err(error),
                Err(_) => saved.is_apart = true,
            }
        }
        let text = overlay::text(settings.main_port(), &saved.written, lines);
        let place = match &mut saved.place {
            Some(place) => place,
            none => {
                let place = none.insert(ClaimedFile::unused(&self.base)?);
                let (file, apart) = (self.file.display(), place.path.display());
                tracing::warn!(file = %file, "{file} can't be replaced: the state is saved in {apart}");
                place
            }
        };
        replace(&place.path, &text)
    }

    fn save_in_configuration(
        &self,
        saved: &mut Saved,
        settings: &Settings,
        users: Vec<Vec<u8>>,
        lines: &[String],
    ) -> io::Result<()> {
        let old = match disk().read_all(&self.file) {
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
            read => read?,
        };
        let found = Content::read(&old);
        // Without a file, everything is written anew.
        let before = saved
            .unedited
            .as_ref()
            .filter(|_| !old.is_empty())
            .unwrap_or(&found);
        let merged = with_edits(lines, before, &found.sentinel);
        let (text, others) = if found.others == before.others {
            let text = sentinel_text(&old, settings, users.clone(), &merged);
            let others = Content::read(&text).others;
            (text, others)
        } else {
            let is_changed = users != saved.users && settings.security.aclfile.is_empty();
            let users = is_changed.then(|| found.with_changed_users(&saved.users, &users));
            (
                with_sentinel_lines(&old, &merged, users),
                before.others.clone(),
            )
        };
        replace(&self.file, &text)?;
        let sentinel = overlay::split(lines);
        saved.unedited = Some(Content {
            running: sentinel.clone(),
            sentinel,
            others,
        });
        saved.users = users;
        Ok(())
    }
}

/// False if the file is mounted, or the user or the file system does not allow to replace it.
fn can_be_replaced(error: &io::Error) -> bool {
    let reasons = [libc::EBUSY, libc::EROFS, libc::EACCES, libc::EPERM];
    !error
        .raw_os_error()
        .is_some_and(|errno| reasons.contains(&errno))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    struct Folder(PathBuf);

    impl Folder {
        fn new(name: &str) -> Folder {
            let name = format!("darter-state-{name}-{}", std::process::id());
            let path = std::env::temp_dir().join(name);
            std::fs::create_dir_all(path.join("data")).expect("the folder can be created");
            Folder(path)
        }

        fn read(&self, name: &str) -> Option<String> {
            std::fs::read_to_string(self.0.join(name)).ok()
        }
    }

    impl Drop for Folder {
        fn drop(&mut self) {
            let _ = std::fs::remove_dir_all(&self.0);
        }
    }

    fn save(file: &StateFile, port: u16, lines: &[&str]) -> io::Result<()> {
        let lines: Vec<String> = lines.iter().map(ToString::to_string).collect();
        let mut settings = Settings::default();
        settings.network.port = port;
        file.save(&settings, Vec::new(), &lines)
    }

    fn open(file: &Path, folder: &Path, port: u16) -> Result<(StateFile, Vec<Directive>), String> {
        let mut settings = Settings::default();
        let dir = config::catalogue::find(b"dir").expect("the parameter exists");
        let folder = folder.as_os_str().as_encoded_bytes();
        dir.assign(&mut settings, &[folder]).expect("it exists");
        settings.network.port = port;
        StateFile::open(file, &settings, &[])
    }

    #[test]
    fn the_state_is_saved_in_the_configuration_file() {
        let folder = Folder::new("file");
        let path = folder.0.join("s.conf");
        std::fs::write(&path, "# mine\nsentinel myid a\n").expect("the file can be written");
        std::fs::write(folder.0.join("data/s.conf.state"), "old").expect("as above");
        let (file, _) = open(&path, &folder.0.join("data"), 1).expect("all is writable");
        save(&file, 1, &["myid b"]).expect("the file can be replaced");
        let text = folder.read("s.conf").expect("it exists");
        assert!(text.starts_with("# mine\nsentinel myid b\n"), "{text}");
        assert_eq!(folder.read("data/s.conf.state"), None);
    }

    #[test]
    fn edits_of_the_file_outlast_saves_that_nobody_asked_for() {
        let folder = Folder::new("edited");
        let path = folder.0.join("s.conf");
        let first = "user gone on\nsentinel monitor g h 1 1\nsentinel auth-pass g old\n";
        std::fs::write(&path, first).expect("the file can be written");
        let (file, _) = open(&path, &folder.0.join("data"), 1).expect("all is writable");
        file.note_start(
            Vec::new(),
            &["monitor g h 1 1", "auth-pass g old"].map(String::from),
        );
        let edited = "requirepass new\nsentinel monitor g h 1 2\nsentinel auth-pass g new\nsentinel monitor added h 9 1\n";
        std::fs::write(&path, edited).expect("the file can be written");
        let saved = |port: u16| {
            let lines = [&format!("monitor g h {port} 1"), "auth-pass g old"];
            save(&file, 1, &lines).expect("the file can be replaced");
            folder.read("s.conf").expect("it exists")
        };
        for port in [2, 3] {
            assert_eq!(saved(port), edited.replace("h 1 2", &format!("h {port} 2")));
        }
        file.discard_edits();
        let text = saved(3);
        assert!(
            text.starts_with("\nsentinel monitor g h 3 1\nsentinel auth-pass g old\n\n"),
            "{text}"
        );
    }

    #[test]
    fn a_command_after_an_edit_is_saved() {
        let folder = Folder::new("commanded");
        let path = folder.0.join("s.conf");
        let first =
            "user gone on\nuser kept on\nsentinel monitor g h 1 1\nsentinel auth-pass g old\n";
        std::fs::write(&path, first).expect("the file can be written");
        let (file, _) = open(&path, &folder.0.join("data"), 1).expect("all is writable");
        let lines = |password| ["monitor g h 1 1".into(), format!("auth-pass g {password}")];
        file.note_start(vec!["gone on".into(), "kept on".into()], &lines("old"));
        let edited = first
            .replace("old", "edited")
            .replace("kept on", "kept off");
        std::fs::write(&path, edited).expect("the file can be written");
        let users = vec!["kept on".into(), "new on".into()];
        let saved = file.save(&Settings::default(), users, &lines("set"));
        saved.expect("the file can be replaced");
        let expected =
            "user kept off\nuser new on\nsentinel monitor g h 1 1\nsentinel auth-pass g set\n";
        assert_eq!(folder.read("s.conf").as_deref(), Some(expected));
    }

    #[test]
    fn sentinels_with_a_mounted_file_get_a_private_state_each() {
        let folder = Folder::new("apart");
        let path = folder.0.join("s.conf");
        std::fs::write(&path, "# mine\n").expect("the file can be written");
        let start = |port| {
            let (file, lines) = open(&path, &folder.0.join("data"), port).expect("it is writable");
            file.saved.lock().is_apart = true;
            (file, lines.first().map(|line| line.words[1].clone()))
        };
        let running = [(1, "myid a"), (1, "myid b"), (2, "myid c")].map(|(port, line)| {
            let (file, id) = start(port);
            assert_eq!(id, None, "{line}");
            save(&file, port, &[line]).expect("the other file can be written");
            file
        });
        assert_eq!(folder.read("s.conf").as_deref(), Some("# mine\n"));
        let state = std::fs::metadata(folder.0.join("data/s.conf.state")).expect("it exists");
        assert_eq!(state.permissions().mode() & 0o777, 0o600);
        drop(running);
        // A process that another test starts has copies of the locks for a moment.
        for name in [
            "s.conf.state.lock",
            "s.conf.2.state.lock",
            "s.conf.3.state.lock",
        ] {
            std::fs::remove_file(folder.0.join("data").join(name)).expect("it exists");
        }
        let ids = [2, 1, 1].map(start).map(|(_, id)| id.expect("a saved ID"));
        assert_eq!(ids, [b"c", b"a", b"b"]);
        let busy = io::Error::from_raw_os_error(libc::EBUSY);
        let full = io::Error::from_raw_os_error(libc::ENOSPC);
        assert!(!can_be_replaced(&busy) && can_be_replaced(&full));
    }

    #[test]
    fn the_state_of_another_port_is_taken_only_with_a_like_configuration() {
        let folder = Folder::new("unlike");
        let state = "port 1\nsentinel myid a\nsentinel monitor g h 1 1\nreplaces - myid\n";
        std::fs::write(folder.0.join("s.conf.state"), state).expect("the file can be written");
        for (text, is_taken) in [
            ("", false),
            ("sentinel monitor other h 1 1\n", false),
            ("sentinel myid b\nsentinel monitor g h 1 1\n", false),
            ("sentinel monitor g h 1 1\n", true),
        ] {
            let origin = config::directive::Origin::Flags;
            let lines = config::redis_file::directives(text.as_bytes(), origin);
            let written: Vec<Directive> = lines.map(|line| line.expect("it is valid")).collect();
            let found = ClaimedFile::existing(&folder.0.join("s.conf"), 2, &written);
            assert_eq!(found.expect("it is readable").is_some(), is_taken, "{text}");
        }
    }

    #[test]
    fn without_a_place_for_the_state_the_start_fails() {
        let folder = Folder::new("lost");
        let mut settings = Settings::default();
        let dir = config::catalogue::find(b"dir").expect("the parameter exists");
        let data = folder.0.join("data");
        let assigned = dir.assign(&mut settings, &[data.as_os_str().as_encoded_bytes()]);
        assigned.expect("it exists");
        std::fs::remove_dir(data).expect("it is empty");
        let opened = StateFile::open(Path::new("/no/such/folder/s.conf"), &settings, &[]);
        let why = opened.expect_err("nothing is writable");
        assert!(why.contains("/no/such/folder/s.conf") && why.contains("dir"));
    }
}

//! The PID file, which contains the process ID while the server runs.

use config::topic::general::General;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// Default path for servers in the background. It is that of Redis, so that existing scripts keep working.
const DEFAULT_PATH: &str = "/var/run/redis.pid";

/// A PID file. It is deleted when this is dropped, unless another process has overwritten it.
#[derive(Debug)]
pub struct PidFile {
    path: PathBuf,
    content: String,
}

impl PidFile {
    /// Path of the file. None if there is to be no PID file.
    pub fn of(general: &General, background: bool) -> Option<PathBuf> {
        let path = match &general.pidfile {
            Some(path) => path.as_path(),
            None if background => Path::new(DEFAULT_PATH),
            None => return None,
        };
        Some(general.dir.as_path().join(path))
    }

    /// Writes the ID of this process.
    ///
    /// # Errors
    /// The file can't be written.
    pub fn write(path: PathBuf) -> io::Result<Self> {
        let content = format!("{}\n", runtime::host::process_id());
        fs::write(&path, &content)?;
        if let Some(mode) = crate::file_modes::inherited(0o644) {
            // Monitors read it as other users. A file of another owner keeps its mode.
            let _ = fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(mode));
        }
        Ok(Self { path, content })
    }
}

impl Drop for PidFile {
    fn drop(&mut self) {
        if fs::read_to_string(&self.path).is_ok_and(|content| content == self.content) {
            let _ = fs::remove_file(&self.path);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_exists_while_the_server_runs() {
        let path = std::env::temp_dir().join(format!("darter-pid-{}", std::process::id()));
        let pidfile = PidFile::write(path.clone()).expect("the file can be written");
        assert_eq!(
            fs::read_to_string(&path).expect("the file exists"),
            format!("{}\n", std::process::id())
        );
        drop(pidfile);
        assert!(!path.exists());
    }

    #[test]
    fn a_file_of_another_process_is_kept() {
        let path = std::env::temp_dir().join(format!("darter-pid-other-{}", std::process::id()));
        let pidfile = PidFile::write(path.clone()).expect("the file can be written");
        fs::write(&path, "1\n").expect("the file can be written");
        drop(pidfile);
        assert!(path.exists());
        fs::remove_file(&path).expect("the file exists");
    }

    #[test]
    fn a_file_is_written_in_the_background_or_if_configured() {
        let mut general = General::default();
        assert_eq!(PidFile::of(&general, false), None);
        assert_eq!(PidFile::of(&general, true), Some(DEFAULT_PATH.into()));
        general.pidfile = Some("x.pid".into());
        assert_eq!(
            PidFile::of(&general, false),
            Some(general.dir.as_path().join("x.pid"))
        );
    }
}

//! A temporary directory for a test, deleted when it is dropped.

use std::fs;
use std::path::{Path, PathBuf};

/// Number of lines from the end of a log that a failed test shows.
const LOG_LINES: usize = 30;

/// A temporary directory, deleted when this is dropped.
pub struct Scene(PathBuf);

impl Scene {
    /// Creates an empty directory. `name` must be unique among the tests of a process.
    ///
    /// # Panics
    /// If it can't be created.
    pub fn new(name: &str) -> Scene {
        let folder = std::env::temp_dir().join(format!("darter-{name}-{}", std::process::id()));
        let _ = fs::remove_dir_all(&folder);
        fs::create_dir_all(&folder).expect("the directory can be created");
        Scene(folder)
    }

    /// Path of the directory.
    pub fn folder(&self) -> &Path {
        &self.0
    }

    /// Path of a file in it, as text.
    pub fn path(&self, name: &str) -> String {
        self.0.join(name).display().to_string()
    }

    /// Sorted names of the files in one of its subdirectories.
    ///
    /// # Panics
    /// If it can't be read.
    pub fn names(&self, folder: &str) -> Vec<String> {
        let entries = fs::read_dir(self.0.join(folder)).expect("the directory exists");
        let name = |entry: fs::DirEntry| entry.file_name().to_string_lossy().into_owned();
        let mut names: Vec<String> = entries.flatten().map(name).collect();
        names.sort();
        names
    }
}

impl Drop for Scene {
    fn drop(&mut self) {
        // A failure on another machine can only be explained by the server's log.
        if std::thread::panicking()
            && let Ok(log) = fs::read_to_string(self.0.join("log"))
        {
            let lines: Vec<&str> = log.lines().collect();
            let last = &lines[lines.len().saturating_sub(LOG_LINES)..];
            #[expect(clippy::print_stderr, reason = "the output of a failed test")]
            {
                eprintln!("The end of {}:\n{}", self.path("log"), last.join("\n"));
            }
        }
        let _ = fs::remove_dir_all(&self.0);
    }
}

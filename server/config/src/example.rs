//! Settings for tests.

use super::Settings;
use super::change::{self, Access};
use super::command_line::Sources;
use super::load;

/// Settings from a configuration file with this text.
pub(super) fn read(text: &[u8]) -> Settings {
    let sources = Sources {
        stdin: true,
        ..Sources::default()
    };
    load::load(&sources, &mut &*text)
        .unwrap_or_else(|fault| panic!("{fault}"))
        .settings
}

/// `settings` after CONFIG SET with these arguments.
pub(super) fn changed(settings: &Settings, arguments: &[&str]) -> Settings {
    let arguments: Vec<&[u8]> = arguments.iter().map(|word| word.as_bytes()).collect();
    let access = Access {
        protected: true,
        loading: false,
    };
    change::set(settings, &arguments, access)
        .expect("the arguments are valid")
        .settings
}

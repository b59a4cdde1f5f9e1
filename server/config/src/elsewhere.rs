//! The settings that a start takes from other places than the configuration file: flags, standard input and included files.
//! CONFIG REWRITE changes only that file, so it must know them.

use data::ordered::OrderedSet;

/// The name that stands for the users among names of parameters.
pub const USERS: &str = "user";

/// The place of a directive.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Layer {
    /// The file of `DARTER_DEFAULTS`, or a file that it includes.
    #[default]
    Defaults,
    /// The configuration file.
    File,
    /// A file that the configuration file includes.
    Included,
    /// Flags or standard input.
    Arguments,
}

/// The settings from those places.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Elsewhere {
    included: OrderedSet<&'static str>,
    overriding: OrderedSet<&'static str>,
    users: OrderedSet<Vec<u8>>,
}

impl Elsewhere {
    /// Notes a line for a parameter. It `is_in_file` if this or an earlier line of the configuration file has set it.
    pub(crate) fn note_parameter(&mut self, name: &'static str, layer: Layer, is_in_file: bool) {
        if layer == Layer::File {
            self.overriding.remove(name);
        }
        if layer == Layer::Included {
            self.included.insert(name);
        }
        // A rewrite reuses the file's line, and otherwise adds one after all includes.
        if layer == Layer::Arguments || layer == Layer::Included && is_in_file {
            self.overriding.insert(name);
        }
    }

    pub(crate) fn note_user(&mut self, name: &[u8], layer: Layer) {
        if layer != Layer::File {
            self.users.insert(name.to_vec());
            self.overriding.insert(USERS);
        }
    }

    /// The parameters whose saved value the next start would ignore, and [`USERS`] if that is so for a user.
    pub fn overriding(&self) -> impl Iterator<Item = &'static str> {
        self.overriding.iter().copied()
    }

    /// True if the file needs a line for this parameter even at its default, as an included value would count otherwise.
    pub(crate) fn is_included(&self, name: &str) -> bool {
        self.included.contains(name)
    }

    /// True if the file must not have a line for this user, as no server starts with two.
    pub(crate) fn declares_user(&self, name: &[u8]) -> bool {
        self.users.contains(name)
    }
}

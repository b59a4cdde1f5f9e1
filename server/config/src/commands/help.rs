//! CONFIG HELP.

use engine::command::help::{Help, session_help_row};
use engine::command::spec::Command;

/// CONFIG HELP
pub const HELP: Command = session_help_row(
    "server",
    "5.0.0",
    &Help(&[
        "GET <pattern> [<pattern> ...]",
        "    Tells the parameters whose names match, with their values.",
        "SET <parameter> <value> [<parameter> <value> ...]",
        "    Changes parameters: all of them, or none if one is wrong.",
        "RESETSTAT",
        "    Sets what INFO counts back to zero.",
        "REWRITE",
        "    Writes the parameters in force to the configuration file.",
    ]),
);

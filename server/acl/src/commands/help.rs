//! ACL HELP.

use engine::command::flags::Flags;
use engine::command::head::{Head, Route};
use engine::command::help::Help;
use engine::command::row::row;
use engine::command::spec::{Arity, Command, Docs};

/// ACL HELP
pub const HELP: Command = row(
    Head::server("help", Route::Local),
    &Help(&[
        "CAT [<category>]",
        "    Lists the categories, or the commands of one.",
        "DELUSER <username> [<username> ...]",
        "    Removes users and closes their connections.",
        "DRYRUN <username> <command> [<arg> ...]",
        "    Tells whether a user may run a command, without running it.",
        "GETUSER <username>",
        "    Describes a user.",
        "GENPASS [<bits>]",
        "    Makes up a password of 256 bits, or so many.",
        "LIST",
        "    Lists the users as a file holds them.",
        "LOAD",
        "    Takes over the users of the file.",
        "LOG [<count> | RESET]",
        "    Shows what was denied lately, or forgets it.",
        "SAVE",
        "    Writes the users to the file.",
        "SETUSER <username> <attribute> [<attribute> ...]",
        "    Makes or changes a user.",
        "USERS",
        "    Lists the names of the users.",
        "WHOAMI",
        "    Tells the user of this connection.",
    ]),
    Arity::Exactly(2),
    Flags::LOADING.union(Flags::STALE).union(Flags::SENTINEL),
    Docs::new("server", "6.0.0", "O(1)", "Lists the subcommands"),
);

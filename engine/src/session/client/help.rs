//! CLIENT HELP.

use super::row;
use crate::command::flags::Flags;
use crate::command::head::{Head, Route};
use crate::command::help::Help;
use crate::command::spec::{Arity, Command, Docs};

/// CLIENT HELP
pub const HELP: Command = row(
    Head::server("help", Route::Local),
    &Help(LINES),
    Arity::Exactly(2),
    Flags::LOADING.union(Flags::STALE).union(Flags::SENTINEL),
    Docs::new("connection", "5.0.0", "O(1)", "Lists the subcommands"),
);

const LINES: &[&str] = &[
    "CACHING (YES|NO)",
    "    Tells whether what the next command reads is to be tracked.",
    "CAPA <capability> [<capability> ...]",
    "    With REDIRECT, a replica refers this connection to its primary.",
    "GETNAME",
    "    Tells the name of this connection.",
    "GETREDIR",
    "    Tells the number of the connection that gets invalidation messages, -1 for none.",
    "ID",
    "    Tells the number of this connection.",
    "INFO",
    "    Describes this connection in one line.",
    "KILL <ip:port>",
    "    Closes the connection from this address.",
    "KILL <option> <value> [<option> <value> [...]]",
    "    Closes the connections that meet all conditions:",
    "    * ID <client-id>",
    "    * ADDR (<ip:port>|<unixsocket>:0)",
    "    * LADDR (<ip:port>|<unixsocket>:0)",
    "    * TYPE (NORMAL|MASTER|REPLICA|PUBSUB)",
    "    * USER <username>",
    "    * (NAME|IP|DB|FLAGS|IDLE|CAPA|LIB-NAME|LIB-VER) <value>",
    "    * NOT-<option> <value>. LIST takes all of these options, too.",
    "    * MAXAGE <seconds>: connected at least so long",
    "    * SKIPME (YES|NO): whether to spare this connection (default: YES)",
    "LIST [TYPE (NORMAL|MASTER|REPLICA|PUBSUB)|ID <client-id> [...]]",
    "    Describes connections, a line for each.",
    "NO-EVICT (ON|OFF)",
    "    Keeps this connection when clients use too much memory.",
    "NO-TOUCH (ON|OFF)",
    "    Lets reads of this connection leave the age of keys alone.",
    "PAUSE <timeout> [WRITE|ALL]",
    "    Lets all commands, or only writes, wait for so many milliseconds.",
    "REPLY (ON|OFF|SKIP)",
    "    Turns replies to this connection on or off, or leaves out the next one.",
    "SETINFO (LIB-NAME|LIB-VER) <value>",
    "    Tells which library the client uses.",
    "SETNAME <name>",
    "    Gives this connection a name.",
    "TRACKING (ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix> [...]]",
    "         [OPTIN] [OPTOUT] [NOLOOP]",
    "    Tells this connection when keys that it has read change, or stops telling it.",
    "TRACKINGINFO",
    "    Tells how this connection tracks what it reads.",
    "UNBLOCK <client-id> [TIMEOUT|ERROR]",
    "    Ends the wait of a blocked client.",
    "UNPAUSE",
    "    Ends a pause before its time.",
];

//! The state as lines of `sentinel.conf`, without the word `sentinel`. [`load`](super::load) reads them.
//!
//! ```text
//! myid 0123..                              current-epoch 7
//! monitor mymaster 10.0.0.1 6379 2         config-epoch mymaster 7          leader-epoch mymaster 7
//! known-replica mymaster 10.0.0.2 6379     known-sentinel mymaster 10.0.0.9 26379 4567..
//! ```
//!
//! Options with their default value are omitted, unless the file had a line for them.

use data::ordered::OrderedSet;
use data::resp::words::quote_if_needed;

use super::address::Address;
use super::context::Context;
use super::group::{Group, GroupOptions};
use super::peer::Peers;

/// Options for which the file has a line: name, and group or nothing.
pub(super) type Present = OrderedSet<(String, String)>;

/// Lines of a state.
struct Lines<'s> {
    lines: Vec<String>,
    present: &'s Present,
}

impl Lines<'_> {
    fn add<W: AsRef<[u8]>>(&mut self, words: &[W]) {
        let words: Vec<String> = words
            .iter()
            .map(|word| quote_if_needed(word.as_ref(), b"#"))
            .collect();
        self.lines.push(words.join(" "));
    }

    /// Adds an option of the Sentinel, or of a group.
    fn add_option(&mut self, name: &str, group: &str, value: &[u8], is_default: bool) {
        let key = (name.to_owned(), group.to_owned());
        if is_default && (value.is_empty() || !self.present.contains(&key)) {
            return;
        }
        if group.is_empty() {
            self.add(&[name.as_bytes(), value]);
        } else {
            self.add(&[name.as_bytes(), group.as_bytes(), value]);
        }
    }
}

/// All lines of the current state.
pub(super) fn lines<'g>(
    groups: impl Iterator<Item = &'g Group>,
    peers: &Peers,
    cx: &Context,
) -> Vec<String> {
    let mut lines = Lines {
        lines: Vec::new(),
        present: &cx.present,
    };
    let options = &cx.options;
    let switches = [
        (
            "deny-scripts-reconfig",
            !options.allows_script_changes,
            true,
        ),
        ("resolve-hostnames", options.resolves_names, false),
        ("announce-hostnames", options.announces_names, false),
    ];
    lines.add(&["myid", &cx.id]);
    for (name, value, default) in switches {
        let text = if value { "yes" } else { "no" };
        lines.add_option(name, "", text.as_bytes(), value == default);
    }
    for group in groups {
        add_group(&mut lines, group, peers, cx);
    }
    lines.add(&["current-epoch", &cx.epoch.current.to_string()]);
    let port = options.announce_port.to_string();
    let ip = options.announce_ip.as_deref().unwrap_or_default();
    let user = options.user.as_deref().unwrap_or_default();
    let password = options.password.as_deref().unwrap_or_default();
    lines.add_option("announce-ip", "", ip.as_bytes(), ip.is_empty());
    lines.add_option(
        "announce-port",
        "",
        port.as_bytes(),
        options.announce_port == 0,
    );
    lines.add_option("sentinel-user", "", user, user.is_empty());
    lines.add_option("sentinel-pass", "", password, password.is_empty());
    lines.lines
}

fn add_group(lines: &mut Lines<'_>, group: &Group, peers: &Peers, cx: &Context) {
    let name = group.name.as_str();
    let (primary, config_epoch) = group.newest_configuration();
    let (host, port) = place(primary, cx);
    let quorum = group.options.quorum.to_string();
    lines.add(&["monitor", name, &host, &port, &quorum]);
    add_options(lines, group);
    lines.add(&["config-epoch", name, &config_epoch.to_string()]);
    lines.add(&["leader-epoch", name, &group.ballot.epoch.to_string()]);
    let servers = group.servers().map(|server| &server.address);
    for replica in servers.filter(|address| !cx.names.is_same(address, primary)) {
        let (host, port) = place(replica, cx);
        lines.add(&["known-replica", name, &host, &port]);
    }
    // Redis does not know this line, and `forget-after` neither.
    let former = group.replicas.iter().filter(|replica| replica.was_primary);
    for replica in former.filter(|_| group.options.forget_after != 0) {
        let (host, port) = place(&replica.address, cx);
        lines.add(&["former-primary", name, &host, &port]);
    }
    for id in group.voters.keys() {
        if let Some(peer) = peers.get(id) {
            let (host, port) = place(&peer.address, cx);
            lines.add(&["known-sentinel", name, &host, &port, id]);
        }
    }
    for (old, new) in &group.access.renamed {
        lines.add(&["rename-command", name, old, new]);
    }
}

fn add_options(lines: &mut Lines<'_>, group: &Group) {
    let (name, options) = (group.name.as_str(), &group.options);
    let default = GroupOptions::default();
    let numbers = [
        (
            "down-after-milliseconds",
            options.down_after,
            default.down_after,
        ),
        (
            "failover-timeout",
            options.failover_timeout,
            default.failover_timeout,
        ),
        (
            "parallel-syncs",
            options.parallel_syncs,
            default.parallel_syncs,
        ),
        ("forget-after", options.forget_after, default.forget_after),
        (
            "master-reboot-down-after-period",
            options.reboot_down_after,
            default.reboot_down_after,
        ),
    ];
    for (option, value, default) in numbers {
        lines.add_option(option, name, value.to_string().as_bytes(), value == default);
    }
    let texts = [
        (
            "notification-script",
            options.notification_script.as_ref().map(String::as_bytes),
        ),
        (
            "client-reconfig-script",
            options.reconfig_script.as_ref().map(String::as_bytes),
        ),
        ("auth-pass", group.access.password.as_deref()),
        ("auth-user", group.access.user.as_deref()),
    ];
    for (option, value) in texts {
        lines.add_option(option, name, value.unwrap_or_default(), value.is_none());
    }
}

/// Host and port for the file. Names are kept, because IP addresses may change until the next start.
fn place(address: &Address, cx: &Context) -> (String, String) {
    let host = if cx.options.resolves_names {
        address.host().to_owned()
    } else {
        cx.shown(address)
    };
    (host, address.port().to_string())
}

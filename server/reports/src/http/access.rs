//! Logins, and the check of `Host`. HTTP shows a user only what commands would show.

use super::Exchange;
use super::request::Request;
use super::response::{Response, Status};
use crate::info::audience::Audience;
use crate::records::audit;
use crate::records::identity::ClientIdentity;
use acl::check::may_run;
use acl::log::{Context, Denied, Reason};
use acl::shared::SharedAcl;
use acl::user::User;
use config::Settings;
use config::topic::tls::AuthClients;
use engine::command::args::OwnedArgs;
use engine::command::table::table;
use engine::shard::DbIndex;
use runtime::clock::unix_now;
use runtime::net::PeerAddr;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

const PROTECTED: &str =
    "Protected mode allows only this machine, as the default user has no password. Set requirepass";
const UNKNOWN_HOST: &str =
    "This host name is not allowed. Use the server's address, or add the name to http-hosts";
/// Bytes of a user's name that ACL LOG keeps.
const MOST_LOGGED: usize = 128;

/// A request, its sender, and the state against which they are checked.
pub(super) struct Access<'a> {
    pub(super) acl: &'a SharedAcl,
    pub(super) exchange: &'a Exchange,
    pub(super) settings: &'a Settings,
    pub(super) peer: &'a PeerAddr,
    pub(super) request: &'a Request<'a>,
}

impl Access<'_> {
    /// Admits a reader of the status page.
    pub(super) fn check_page(&self) -> Result<Arc<User>, Response> {
        if !self
            .request
            .host
            .is_some_and(|host| is_own_host(host, self.settings))
        {
            return Err(Response::text(Status::Forbidden, UNKNOWN_HOST));
        }
        match self.settings.cluster.answers_as_cluster() {
            true => self.check_user(&["INFO", "SLOWLOG GET", "CLUSTER NODES"]),
            false => self.check_user(&["INFO", "SLOWLOG GET"]),
        }
    }

    /// Admits a reader of the metrics. One without a valid login gets only figures, or with `http-metrics-auth` nothing.
    pub(super) fn check_metrics(&self) -> Result<Audience, Response> {
        let user = match self.check_user(&["INFO"]) {
            Ok(user) => user,
            Err(refusal) if self.settings.http.metrics_auth => return Err(refusal),
            Err(_) => return Ok(Audience::Anonymous),
        };
        // Where no password is needed, a web site could read the metrics through its visitor's browser.
        let is_foreign = |host| !is_own_host(host, self.settings);
        if user.needs_no_password() && self.request.host.is_some_and(is_foreign) {
            return Ok(Audience::Anonymous);
        }
        Ok(Audience::of(&user, DbIndex(0)))
    }

    fn check_user(&self, commands: &[&str]) -> Result<Arc<User>, Response> {
        let users = self.acl.users(self.settings).newest().users;
        let default = users.default_user();
        let is_protected = self.settings.network.protected_mode && default.needs_no_password();
        if is_protected && !self.peer.is_local() {
            return Err(Response::text(Status::Forbidden, PROTECTED));
        }
        let ask_for_login = |why| Err(Response::text(Status::NeedsLogin, why));
        let is_guarded = !has_open_port(self.settings);
        let Some((name, password)) = self.request.login() else {
            return match !is_guarded
                && default.is_open()
                && first_denied(default, DbIndex(0), commands).is_none()
            {
                true => Ok(default.clone()),
                false => ask_for_login("Log in as an ACL user, or as default with requirepass"),
            };
        };
        let Some(user) = users.find(&name).filter(|user| user.admits(&password)) else {
            self.note_denied_login(&name);
            if self.settings.security.audit_log {
                let client = ClientIdentity {
                    peer: self.peer.to_string(),
                    lib_name: b"HTTP"[..].into(),
                    ..ClientIdentity::default()
                };
                audit::log_failed_login(users.find(&name).map(|user| user.name()), &client);
            }
            return ask_for_login("The password is wrong, or the user is disabled");
        };
        if is_guarded && user.needs_no_password() {
            return ask_for_login("This server requires a user who has a password");
        }
        first_denied(user, DbIndex(0), commands).map_or(Ok(user.clone()), |command| {
            let why = format!("This user may not run {command}");
            Err(Response::text(Status::Forbidden, &why))
        })
    }

    fn note_denied_login(&self, name: &[u8]) {
        let denied = Denied {
            reason: Reason::Auth,
            context: Context::TopLevel,
            object: b"HTTP".to_vec(),
            user: name[..name.len().min(MOST_LOGGED)].to_vec(),
        };
        // Client libraries parse this as a line of CLIENT LIST, and require its numbers.
        let client = format!(
            "id=0 addr={} fd=-1 name= age=0 idle=0 flags=N db=0 sub=0 psub=0 multi=-1 qbuf=0 qbuf-free=0 argv-mem=0 \
             obl=0 oll=0 omem=0 tot-mem=0 events=r cmd=auth user=default",
            self.peer
        );
        let most = self.settings.security.acllog_max_len;
        let mut log = self.acl.log();
        log.note(denied, 1, client.into_bytes(), unix_now(), most);
        self.exchange.count_denied_login();
    }
}

/// False if clients need a certificate, or access to the unix socket. HTTP checks neither, so it must insist on a password.
fn has_open_port(settings: &Settings) -> bool {
    settings.network.port != 0
        || settings.tls.port != 0 && settings.tls.auth_clients != AuthClients::Yes
}

/// As [`has_open_port`], but the ports for memcached and plain clients count, too.
pub(super) fn has_any_open_port(settings: &Settings) -> bool {
    let tls = &settings.tls;
    has_open_port(settings)
        || settings.network.memcached_port != 0
        || settings.plain.port != 0
        || (tls.memcached_port != 0 || tls.plain_port != 0) && tls.auth_clients != AuthClients::Yes
}

/// The first command that the user may not run. Commands that the server lacks, as a Sentinel lacks SLOWLOG, are skipped.
pub(crate) fn first_denied<'c>(user: &User, db: DbIndex, commands: &[&'c str]) -> Option<&'c str> {
    commands.iter().copied().find(|line| {
        let words: OwnedArgs = line.split(' ').map(str::as_bytes).collect();
        // The search is by the original name, which `rename-command` does not change.
        let name = line.replace(' ', "|");
        let command = table().by_original_name(name.as_bytes());
        command.is_some_and(|command| may_run(user, db, command, &words.as_args()).is_err())
    })
}

/// False for names that a stranger may control. A web site could point such a name at this server, and read it through its
/// visitor's browser (DNS rebinding).
fn is_own_host(host: &[u8], settings: &Settings) -> bool {
    let host = String::from_utf8_lossy(host);
    let name = match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
        _ => &host,
    };
    let in_brackets = name.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
    let is = |own: &[u8]| own.eq_ignore_ascii_case(name.as_bytes());
    let mut listed = settings.http.hosts.0.iter().map(|own| own.as_bytes());
    name.parse::<Ipv4Addr>().is_ok()
        || in_brackets.is_some_and(|address| address.parse::<Ipv6Addr>().is_ok())
        || is(b"localhost")
        || is(rustix::system::uname().nodename().to_bytes())
        || listed.any(|own| own == b"*" || is(own))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    #[test]
    fn only_addresses_and_own_names_are_hosts() {
        let is_own = |host: &str| is_own_host(host.as_bytes(), &Settings::default());
        let machine = rustix::system::uname();
        let machine = machine.nodename().to_string_lossy();
        for host in ["192.0.2.1:80", "[::1]", "[::1]:9", "LocalHost", &machine] {
            assert!(is_own(host), "{host}");
        }
        for host in [
            "localhost.test",
            "127.0.0.1.test:80",
            "[a.test]",
            "localhost:a",
        ] {
            assert!(!is_own(host), "{host}");
        }
    }

    #[test]
    fn protected_mode_refuses_other_machines() {
        engine::command::table::install(&data_commands::rows());
        let threads = Arc::new(runtime::threads::Threads::new(1));
        let (exchange, _answers) =
            Exchange::new(Arc::default(), threads).expect("descriptors are left");
        let request = Request::parse(b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n");
        let request = request.ok().flatten().expect("it is valid");
        let admits = |ip: [u8; 4], is_protected| {
            let mut settings = Settings::default();
            settings.network.protected_mode = is_protected;
            let access = Access {
                acl: &SharedAcl::default(),
                exchange: &exchange,
                settings: &settings,
                peer: &PeerAddr::Inet((ip, 1).into()),
                request: &request,
            };
            access.check_page().is_ok()
        };
        assert!(admits([127, 0, 0, 1], true));
        assert!(!admits([192, 0, 2, 1], true));
        assert!(admits([192, 0, 2, 1], false));
    }
}

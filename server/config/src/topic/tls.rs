//! Encrypted connections.

use super::{NATURAL, PORT};
use crate::Settings;
use crate::value::{Kind, Text, choice};

choice! {
    /// Requirement of client certificates.
    pub enum AuthClients {
        /// Clients need no certificate.
        No = "no",
        /// Clients need a valid certificate.
        Yes = "yes",
        /// Clients need no certificate, but one they send must be valid.
        Optional = "optional",
    }
}

choice! {
    /// The field of a client's certificate that names its ACL user.
    pub enum UserField {
        /// None.
        Off = "off",
        /// The common name of the subject.
        CommonName = "CN",
        /// A URI among the alternative names.
        Uri = "URI",
    }
}

topic! {
    /// Encrypted connections.
    pub struct Tls in tls {
        /// TCP port for TLS connections; 0 disables them.
        port: u16 = 0, "tls-port", PORT, [LOCAL];
        /// Like plain-port, for clients with TLS.
        plain_port: u16 = 0, "plain-tls-port", PORT, [IMMUTABLE | DARTER | LOCAL];
        /// Like memcached-port, for clients with TLS.
        memcached_port: u16 = 0, "memcached-tls-port", PORT, [IMMUTABLE | DARTER | LOCAL];
        /// Certificate file in PEM format.
        cert_file: Option<Text> = None, "tls-cert-file", Kind::Text, [VOLATILE];
        /// Private key file of the certificate in PEM format.
        key_file: Option<Text> = None, "tls-key-file", Kind::Text, [VOLATILE];
        /// Password of the private key.
        key_file_pass: Option<Text> = None, "tls-key-file-pass", Kind::Text, [SECRET];
        /// Certificate file for outgoing connections; empty to use that of the server.
        client_cert_file: Option<Text> = None, "tls-client-cert-file", Kind::Text, [VOLATILE];
        /// Private key file for outgoing connections.
        client_key_file: Option<Text> = None, "tls-client-key-file", Kind::Text, [VOLATILE];
        /// Password of the private key for outgoing connections.
        client_key_file_pass: Option<Text> = None, "tls-client-key-file-pass", Kind::Text, [SECRET];
        /// File with Diffie-Hellman parameters.
        dh_params_file: Option<Text> = None, "tls-dh-params-file", Kind::Text, [VOLATILE], ignored "keys are exchanged with elliptic curves, which need no parameters";
        /// File of trusted CA certificates in PEM format.
        ca_cert_file: Option<Text> = None, "tls-ca-cert-file", Kind::Text, [VOLATILE];
        /// Directory of trusted CA certificates, as `openssl rehash` names them.
        ca_cert_dir: Option<Text> = None, "tls-ca-cert-dir", Kind::Text, [VOLATILE];
        /// Requirement of client certificates: yes, no, or optional to verify only those that clients send.
        auth_clients: AuthClients = AuthClients::Yes, "tls-auth-clients", Kind::Choice(AuthClients::WORDS);
        /// Logs a client in as the user that this field of its certificate names: CN, URI, or off.
        auth_clients_user: UserField = UserField::Off, "tls-auth-clients-user", Kind::Choice(UserField::WORDS), [OWN];
        /// Encrypts the connections to the primary and to Sentinels, and all that a Sentinel opens.
        replication: bool = false, "tls-replication", Kind::Switch;
        /// Encrypts the cluster bus and MIGRATE.
        cluster: bool = false, "tls-cluster", Kind::Switch;
        /// Encrypts `http-port`. Its clients need no certificate.
        http: bool = false, "http-tls", Kind::Switch, [IMMUTABLE | DARTER];
        /// Accepted protocol versions, by name.
        protocols: Option<Text> = None, "tls-protocols", Kind::Text;
        /// Accepted ciphers up to TLS 1.2.
        ciphers: Option<Text> = None, "tls-ciphers", Kind::Text;
        /// Accepted ciphers of TLS 1.3.
        ciphersuites: Option<Text> = None, "tls-ciphersuites", Kind::Text;
        /// Prefers the server's order of ciphers over the client's.
        prefer_server_ciphers: bool = false, "tls-prefer-server-ciphers", Kind::Switch;
        /// Lets clients resume sessions.
        session_caching: bool = true, "tls-session-caching", Kind::Switch;
        /// Largest number of cached sessions; 0 for no limit.
        session_cache_size: u32 = 20 * 1024, "tls-session-cache-size", NATURAL;
        /// Time in seconds for which a session can be resumed.
        session_cache_timeout: u32 = 300, "tls-session-cache-timeout", NATURAL;
        /// Seconds between two checks whether the files of certificates and keys have changed; 0 turns them off.
        auto_reload_interval: u32 = 60, "tls-auto-reload-interval", NATURAL, [OWN];
        /// Requires the certificate of a server to which this one connects to contain its host name or address.
        check_hostname: bool = false, "tls-check-hostname", Kind::Switch, [DARTER];
        /// Name that outgoing connections send and check instead of the host.
        server_name: Option<Text> = None, "tls-server-name", Kind::Text, [DARTER];
    }
}

impl Tls {
    /// True if some connections are encrypted.
    pub fn is_used(&self) -> bool {
        self.port != 0
            || self.plain_port != 0
            || self.memcached_port != 0
            || self.replication
            || self.cluster
            || self.http
    }
}

impl Settings {
    /// The parameter and the reason, if other servers would get in clear text what clients of `plain-tls-port` have encrypted.
    pub(crate) fn conflict_with_forwarding(&self) -> Option<(&'static str, &'static str)> {
        let is_encrypted = self.tls.replication && (self.tls.cluster || !self.cluster.enabled);
        (self.tls.plain_port != 0 && !is_encrypted).then_some((
            "plain-tls-port",
            "its clients' passwords and data go on to other servers, so it needs tls-replication yes, and in a cluster \
             tls-cluster yes",
        ))
    }

    /// The port by which operators know this server.
    pub fn main_port(&self) -> u16 {
        self.port_for(self.network.port == 0)
    }

    /// The port for Sentinels and replicas, which are expected to have the same `tls-replication`.
    pub fn replication_port(&self) -> u16 {
        self.port_for(self.tls.replication)
    }

    /// The port for peers that connect with or without TLS.
    pub fn port_for(&self, with_tls: bool) -> u16 {
        match self.tls.port {
            port @ 1.. if with_tls => port,
            _ => self.network.port,
        }
    }

    /// True if clients can connect to this port.
    pub fn listens_on(&self, port: u16) -> bool {
        port != 0 && [self.network.port, self.tls.port].contains(&port)
    }
}

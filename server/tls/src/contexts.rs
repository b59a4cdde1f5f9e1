//! The configurations of rustls that follow from the parameters and their files. They never change; a renewal creates new ones.

use std::io;
use std::net::Ipv4Addr;
use std::sync::Arc;

use engine::time::UnixMillis;
use runtime::tls::Session;
use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::ServerName;
use rustls::sign::SingleCertAndKey;
use rustls::{ClientConfig, ConfigBuilder, ServerConfig, SupportedProtocolVersion, WantsVerifier};

use super::files::{File, Files, Pair};
use super::identity::Identity;
use super::resumption::{Resumable, Sessions};
use super::trust::Trust;
use super::verifiers::{ClientVerifier, ServerVerifier};
use super::x509::Role;
use runtime::clock::{steady_now, unix_now};

use super::{ciphers, resumption};
use config::topic::tls::{AuthClients, Tls};
use config::value::Text;

const NO_CA: &str = "Either tls-ca-cert-file or tls-ca-cert-dir must be specified when tls-cluster, tls-replication or \
                     tls-auth-clients are enabled!";
const NOT_VALID: &str = "The new certificate has expired, or is not valid yet. See: openssl x509 -noout -dates -in FILE";
const NO_CLIENT: &str = "The certificate for outgoing connections is for servers only. Set tls-client-cert-file, or request one \
                         with: openssl req -addext extendedKeyUsage=serverAuth,clientAuth";
const NO_SERVER: &str = "The certificate of tls-cert-file is for clients only. Request one with: openssl req -addext \
                         extendedKeyUsage=serverAuth,clientAuth";

/// All that a server needs for new connections.
pub struct Contexts {
    /// True in a cluster, whose bus needs a client certificate.
    is_node: bool,
    acceptor: Acceptor,
    /// None without `tls-session-caching`.
    sessions: Option<Arc<Sessions>>,
    /// The configuration of the cluster bus.
    pub for_bus: Arc<ServerConfig>,
    /// The configuration of `http-port`.
    pub for_http: Arc<ServerConfig>,
    /// Begins the sessions of outgoing connections.
    pub connector: Connector,
    /// Each certificate by its name in INFO, with the time at which it expires, in seconds since 1970.
    pub expiries: Vec<(&'static str, i64)>,
    /// The parameters from which all this follows.
    pub settings: Tls,
    files: Files,
    /// False if a certificate of this server is expired or too new.
    is_valid: bool,
}

impl Contexts {
    /// Reads the files. None if no connection uses TLS.
    ///
    /// # Errors
    /// The message for the operator.
    pub fn load(settings: &Tls, is_node: bool) -> Result<Option<Contexts>, String> {
        settings
            .is_used()
            .then(|| Contexts::new(settings, is_node, Files::read(settings)?))
            .transpose()
    }

    /// Reads the files again, and returns new contexts if their contents differ. Their times say
    /// nothing: Kubernetes replaces a link above them.
    ///
    /// # Errors
    /// The message for the operator.
    pub fn renewed(&self) -> Result<Option<Contexts>, String> {
        let files = Files::read(&self.settings)?;
        if files == self.files {
            return Ok(None);
        }
        let next = Contexts::new(&self.settings, self.is_node, files)?;
        self.check_successor(&next).map(|()| Some(next))
    }

    /// The configuration for one client. Each has its own, because rustls offers no other way to
    /// give a new ticket the end of the resumed one.
    pub fn for_client(&self) -> Arc<ServerConfig> {
        let session = self.sessions.as_ref().map(Sessions::begin);
        self.acceptor.config(self.settings.auth_clients, session)
    }

    /// Refuses new certificates that would lock out all peers. A start accepts them, as it has no others.
    pub fn check_successor(&self, next: &Contexts) -> Result<(), String> {
        let is_same =
            self.files.server == next.files.server && self.files.client == next.files.client;
        match next.is_valid || is_same {
            true => Ok(()),
            false => Err(NOT_VALID.to_owned()),
        }
    }

    fn new(settings: &Tls, is_node: bool, files: Files) -> Result<Contexts, String> {
        let own = files
            .server
            .as_ref()
            .ok_or("No tls-cert-file configured!")?;
        let needs_trust =
            settings.auth_clients != AuthClients::No || settings.replication || settings.cluster;
        let common = Common::new(settings, &files.authorities, needs_trust, unix_now())?;
        let server = common.identity(own, &settings.key_file_pass, Role::Server)?;
        let client = common.client_identity(&files)?.unwrap_or(server.clone());
        if (settings.port != 0 || settings.http) && !server.may_be_server {
            return Err(NO_SERVER.to_owned());
        }
        match client.may_be_client {
            false if settings.cluster && is_node => return Err(NO_CLIENT.to_owned()),
            // It works with a primary that asks for none.
            false if settings.replication => tracing::warn!("{NO_CLIENT}"),
            _ => {}
        }
        let acceptor = common.acceptor(&server)?;
        let sessions = settings
            .session_caching
            .then(|| Sessions::new(settings, steady_now).map(Arc::new));
        let mut expiries = vec![("server", server.expiry)];
        expiries.extend(files.client.as_ref().map(|_| ("client", client.expiry)));
        let ca_expiry = server.ca_expiry.or_else(|| common.trust.last_expiry());
        expiries.extend(ca_expiry.map(|expiry| ("ca", expiry)));
        Ok(Contexts {
            is_node,
            is_valid: server.is_valid && client.is_valid,
            // The bus has no other login.
            for_bus: acceptor.config(AuthClients::Yes, None),
            // Probes have no certificate.
            for_http: acceptor.config(AuthClients::No, None),
            acceptor,
            sessions: sessions.transpose().map_err(|error| error.to_string())?,
            connector: common.connector(Some(client))?,
            expiries,
            settings: settings.clone(),
            files,
        })
    }
}

/// Creates the configurations of accepted connections.
struct Acceptor {
    builder: ConfigBuilder<ServerConfig, WantsVerifier>,
    trust: Arc<Trust>,
    resolver: Arc<SingleCertAndKey>,
    prefers_own_ciphers: bool,
}

impl Acceptor {
    fn config(&self, clients: AuthClients, session: Option<Arc<Resumable>>) -> Arc<ServerConfig> {
        let builder = self.builder.clone();
        let builder = match clients {
            AuthClients::No => builder.with_no_client_auth(),
            _ => builder.with_client_cert_verifier(Arc::new(ClientVerifier {
                trust: self.trust.clone(),
                algorithms: self
                    .builder
                    .crypto_provider()
                    .signature_verification_algorithms,
                requires_certificate: clients == AuthClients::Yes,
                session: session.clone(),
            })),
        };
        let mut config = builder.with_cert_resolver(self.resolver.clone());
        config.ignore_client_order = self.prefers_own_ciphers;
        resumption::configure(&mut config, session);
        Arc::new(config)
    }
}

/// Begins the sessions of outgoing connections.
#[derive(Clone, Debug)]
pub struct Connector {
    config: Arc<ClientConfig>,
    /// The name that replaces the host.
    name: Option<ServerName<'static>>,
}

impl Connector {
    /// A connector for a tool, which needs no certificate of a server.
    ///
    /// # Errors
    /// The message for the user.
    pub fn load(settings: &Tls, now: UnixMillis) -> Result<Connector, String> {
        let files = Files::read(settings)?;
        let common = Common::new(settings, &files.authorities, true, now)?;
        common.connector(common.client_identity(&files)?)
    }

    /// Begins a session with the server that has this name or address.
    ///
    /// # Errors
    /// The system has no random numbers.
    pub fn session(&self, host: &str) -> io::Result<Box<Session>> {
        let name = self
            .name
            .clone()
            .or_else(|| host.to_owned().try_into().ok());
        // A resolver knows hosts that no certificate can name. They fail only if names are checked.
        let name = name.unwrap_or(Ipv4Addr::BROADCAST.into());
        Session::client(self.config.clone(), name).map_err(io::Error::other)
    }
}

/// The parts that all configurations share.
struct Common<'s> {
    settings: &'s Tls,
    provider: Arc<CryptoProvider>,
    versions: Vec<&'static SupportedProtocolVersion>,
    trust: Arc<Trust>,
    now: UnixMillis,
}

impl<'s> Common<'s> {
    fn new(
        settings: &'s Tls,
        authorities: &[File],
        needs_trust: bool,
        now: UnixMillis,
    ) -> Result<Self, String> {
        if needs_trust && authorities.is_empty() {
            return Err(settings.ca_cert_dir.as_ref().map_or(NO_CA.to_owned(), |folder| {
                format!("Failed to load CA certificates: {folder}: no file is named by its hash. Run: openssl rehash {folder}")
            }));
        }
        let versions = ciphers::versions(settings)?;
        let provider = Arc::new(ciphers::provider(settings, &versions)?);
        let mut trusted = Vec::new();
        for file in authorities {
            trusted.extend(file.certificates()?);
        }
        let trust = Trust::new(trusted).ok_or("Failed to load CA certificates: out of memory")?;
        Ok(Common {
            settings,
            provider,
            versions,
            trust: Arc::new(trust),
            now,
        })
    }

    fn identity(
        &self,
        files: &Pair,
        password: &Option<Text>,
        role: Role,
    ) -> Result<Identity, String> {
        Identity::load(
            files,
            password.as_ref(),
            &self.provider,
            &self.trust,
            role,
            self.now,
        )
    }

    fn client_identity(&self, files: &Files) -> Result<Option<Identity>, String> {
        let load = |files| self.identity(files, &self.settings.client_key_file_pass, Role::Client);
        files.client.as_ref().map(load).transpose()
    }

    fn acceptor(&self, identity: &Identity) -> Result<Acceptor, String> {
        Ok(Acceptor {
            builder: ServerConfig::builder_with_provider(self.provider.clone())
                .with_protocol_versions(&self.versions)
                .map_err(|error| error.to_string())?,
            trust: self.trust.clone(),
            resolver: identity.resolver.clone(),
            prefers_own_ciphers: self.settings.prefer_server_ciphers,
        })
    }

    fn connector(&self, identity: Option<Identity>) -> Result<Connector, String> {
        let verifier = ServerVerifier {
            trust: self.trust.clone(),
            algorithms: self.provider.signature_verification_algorithms,
            checks_name: self.settings.check_hostname,
        };
        let builder = ClientConfig::builder_with_provider(self.provider.clone())
            .with_protocol_versions(&self.versions)
            .map_err(|error| error.to_string())?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let mut config = match identity {
            Some(identity) => builder.with_client_cert_resolver(identity.resolver),
            None => builder.with_no_client_auth(),
        };
        // Connections between servers last long, and an address may have a new owner by the next one.
        config.resumption = Resumption::disabled();
        let parse = |name: &Text| {
            name.to_string()
                .try_into()
                .map_err(|_| format!("The TLS server name {name} is no host name or address"))
        };
        Ok(Connector {
            config: Arc::new(config),
            name: self.settings.server_name.as_ref().map(parse).transpose()?,
        })
    }
}

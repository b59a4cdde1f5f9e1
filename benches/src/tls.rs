//! TLS for the clients of this crate, as Redis has it by default: TLS 1.3, AES-256-GCM, and a certificate on both sides.

use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use rustls::client::Resumption;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

use crate::Failure;
use crate::running::Running;

/// Distance from a server's port to its TLS port. Both are in a network namespace of this program.
const PORT_OFFSET: u16 = 10_000;

/// Arguments of `openssl req` for a CA and two certificates. The client's key is cheap, so that the server limits handshakes.
const CERTIFICATES: [&str; 3] = [
    "-newkey rsa:2048 -keyout ca.key -out ca.crt -subj /CN=ca",
    "-newkey rsa:2048 -keyout server.key -out server.crt -subj /CN=server -CA ca.crt -CAkey ca.key \
     -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:server",
    "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -keyout client.key -out client.crt -subj /CN=client -CA ca.crt -CAkey ca.key \
     -addext basicConstraints=CA:FALSE",
];

/// A connection with its session.
pub type TlsStream = StreamOwned<ClientConnection, TcpStream>;

/// The TLS port of a server.
pub struct TlsPort {
    address: SocketAddr,
    config: Arc<ClientConfig>,
}

impl TlsPort {
    /// Creates certificates in the server's folder, and opens the port.
    ///
    /// # Errors
    /// openssl is missing, or the server has no TLS.
    pub fn open(server: &Running) -> Result<Self, Failure> {
        for arguments in CERTIFICATES {
            let mut command = Command::new("openssl");
            command
                .args(["req", "-x509", "-nodes"])
                .args(arguments.split(' '));
            let output = command
                .current_dir(server.folder())
                .output()
                .map_err(|why| format!("openssl: {why}"))?;
            if !output.status.success() {
                return Err(String::from_utf8_lossy(&output.stderr).into());
            }
        }
        let port = server.address.port() + PORT_OFFSET;
        let set = format!(
            "CONFIG SET tls-cert-file server.crt tls-key-file server.key tls-ca-cert-file ca.crt tls-port {port}"
        );
        server
            .connect()?
            .ask(&set.split(' ').map(str::as_bytes).collect::<Vec<_>>())?;
        let file = |name| server.folder().join(name);
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(file("ca.crt"))?)?;
        let chain = vec![CertificateDer::from_pem_file(file("client.crt"))?];
        let key = PrivateKeyDer::from_pem_file(file("client.key"))?;
        // All servers get the same key exchange, whichever others they support.
        let mut provider = aws_lc_rs::default_provider();
        provider.kx_groups = vec![aws_lc_rs::kx_group::X25519];
        let mut config = ClientConfig::builder_with_provider(Arc::new(provider))
            .with_safe_default_protocol_versions()?
            .with_root_certificates(roots)
            .with_client_auth_cert(chain, key)?;
        config.resumption = Resumption::disabled();
        Ok(TlsPort {
            address: SocketAddr::new(server.address.ip(), port),
            config: Arc::new(config),
        })
    }

    /// Connects, and sends the first message. The first write completes the handshake.
    ///
    /// # Errors
    /// The server does not accept.
    pub fn connect(&self) -> Result<TlsStream, Failure> {
        let mut socket = TcpStream::connect(self.address)?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(Duration::from_secs(60)))?;
        let mut session = ClientConnection::new(self.config.clone(), "server".try_into()?)?;
        session.set_buffer_limit(None);
        session.write_tls(&mut socket)?;
        Ok(StreamOwned::new(session, socket))
    }
}

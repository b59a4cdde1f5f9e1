//! The flags for TLS of tools that connect to a server. They have the names of redis-cli's.

use config::topic::tls::Tls;
use config::value::Text;
use runtime::clock::unix_now;
use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;
use tls::Connector;

#[derive(Debug, clap::Args)]
pub(super) struct TlsArguments {
    /// Connects with TLS
    #[arg(long, requires = "cacert")]
    tls: bool,
    /// File with the trusted CA certificates
    #[arg(long, value_name = "FILE", requires = "tls")]
    cacert: Option<OsString>,
    /// Client certificate
    #[arg(long, value_name = "FILE", requires_all = ["tls", "key"])]
    cert: Option<OsString>,
    /// Its private key; the environment variable DARTER_KEY_PASSWORD is read for an encrypted one
    #[arg(long, value_name = "FILE", requires = "cert")]
    key: Option<OsString>,
    /// Name of the server, instead of the host
    #[arg(long, value_name = "NAME", requires = "tls")]
    sni: Option<OsString>,
    /// Requires the server's certificate to contain that name
    #[arg(long, requires = "tls")]
    check_hostname: bool,
}

impl TlsArguments {
    /// Reads the files. None without `--tls`.
    pub(super) fn connector(&self) -> Result<Option<Connector>, String> {
        let text = |word: &Option<OsString>| word.as_ref().map(|it| Text::from(it.as_bytes()));
        let settings = Tls {
            ca_cert_file: text(&self.cacert),
            client_cert_file: text(&self.cert),
            client_key_file: text(&self.key),
            client_key_file_pass: text(&std::env::var_os("DARTER_KEY_PASSWORD")),
            server_name: text(&self.sni),
            check_hostname: self.check_hostname,
            ..Tls::default()
        };
        self.tls
            .then(|| Connector::load(&settings, unix_now()))
            .transpose()
    }
}

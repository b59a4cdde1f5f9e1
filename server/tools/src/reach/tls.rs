//! The flags for TLS of tools that connect to a server. They have the names of redis-cli's.

use config::topic::tls::Tls;
use config::value::Text;
use runtime::clock::unix_now;
use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt;
use tls::Connector;

#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct TlsArguments {
    /// Connects with TLS
    #[arg(long)]
    tls: bool,
    /// File with the trusted CA certificates. Without it the system's are used, and the server's name is checked
    #[arg(long, value_name = "FILE")]
    cacert: Option<OsString>,
    /// Client certificate
    #[arg(long, value_name = "FILE", requires = "key")]
    cert: Option<OsString>,
    /// Its private key; the environment variable DARTER_KEY_PASSWORD is read for an encrypted one
    #[arg(long, value_name = "FILE", requires = "cert")]
    key: Option<OsString>,
    /// Name of the server, instead of the host
    #[arg(long, value_name = "NAME")]
    sni: Option<OsString>,
    /// Requires the server's certificate to contain that name
    #[arg(long)]
    check_hostname: bool,
}

impl TlsArguments {
    pub(crate) fn with_files(
        cacert: Option<OsString>,
        cert: Option<OsString>,
        key: Option<OsString>,
    ) -> Self {
        TlsArguments {
            tls: cacert.is_some() || cert.is_some(),
            cacert,
            cert,
            key,
            ..Self::default()
        }
    }

    pub(crate) fn demand_checked_name(&mut self) {
        self.tls = true;
        self.check_hostname = true;
    }

    /// Reads the files. None without `--tls`.
    pub(crate) fn connector(&self) -> Result<Option<Connector>, String> {
        if !self.tls {
            let has_options = self.cacert.is_some()
                || self.cert.is_some()
                || self.sni.is_some()
                || self.check_hostname;
            return if has_options {
                Err("the options for certificates need --tls".to_owned())
            } else {
                Ok(None)
            };
        }
        let authorities = self
            .cacert
            .clone()
            .or_else(|| Some(openssl_probe::probe().cert_file?.into()));
        if authorities.is_none() {
            return Err("the system has no trusted certificates: use --cacert".to_owned());
        }
        let text = |word: &Option<OsString>| word.as_ref().map(|it| Text::from(it.as_bytes()));
        let settings = Tls {
            ca_cert_file: text(&authorities),
            client_cert_file: text(&self.cert),
            client_key_file: text(&self.key),
            client_key_file_pass: text(&std::env::var_os("DARTER_KEY_PASSWORD")),
            server_name: text(&self.sni),
            // Anyone can get a certificate from a public authority.
            check_hostname: self.check_hostname || self.cacert.is_none(),
            ..Tls::default()
        };
        Connector::load(&settings, unix_now()).map(Some)
    }
}

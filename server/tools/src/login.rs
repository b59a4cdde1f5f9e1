//! The flags and URLs with which a tool logs in to a server.

use super::client::{Address, Credentials, Password};
use super::tls::TlsArguments;
use percent_encoding::percent_decode_str;
use std::path::PathBuf;
use url::Url;

#[derive(Clone, Debug, clap::Args)]
pub(super) struct LoginArguments {
    /// User name
    #[arg(long, value_name = "NAME", allow_hyphen_values = true)]
    pub(super) user: Option<String>,
    /// File with the password; without it, the environment variable DARTER_PASSWORD is read
    #[arg(long, value_name = "FILE", allow_hyphen_values = true)]
    pub(super) password_file: Option<PathBuf>,
    #[command(flatten)]
    pub(super) tls: TlsArguments,
}

/// A server, and the way to log in there.
#[derive(Clone)]
pub(super) struct Endpoint {
    pub(super) address: Address,
    pub(super) credentials: Credentials,
}

fn password_in(variable: &str) -> Option<Vec<u8>> {
    std::env::var(variable).ok().map(String::into_bytes)
}

impl LoginArguments {
    pub(super) fn credentials(&self) -> Result<Credentials, String> {
        self.credentials_with(password_in("DARTER_PASSWORD"))
    }

    /// `password` counts if there is no file.
    fn credentials_with(&self, password: Option<Vec<u8>>) -> Result<Credentials, String> {
        let password = match &self.password_file {
            Some(path) => {
                let file = Password::File(path.clone());
                let bytes = file.read()?;
                // A pipe can be read only once.
                Some(if path.is_file() {
                    file
                } else {
                    Password::Fixed(bytes)
                })
            }
            None => password.map(Password::Fixed),
        };
        if self.user.is_some() && password.is_none() {
            return Err(
                "--user needs a password: --password-file, or DARTER_PASSWORD in the environment"
                    .to_owned(),
            );
        }
        Ok(Credentials {
            user: self.user.clone(),
            password,
            tls: self.tls.connector()?,
            domain: None,
        })
    }

    /// Reads an address or a URL. `variable` has the password if nothing else does. No error shows a password.
    pub(super) fn endpoint(mut self, text: &str, variable: &str) -> Result<Endpoint, String> {
        let mut password = password_in(variable);
        let address: Address = if text.contains("://")
            || text.contains('@') && !text.starts_with('/')
        {
            let form = "a URL has the form redis://USER:PASSWORD@HOST:PORT, or rediss:// for TLS. Write / ? # in a password as %2F %3F %23";
            let url = Url::parse(text)
                .ok()
                .filter(|url| url.query().or(url.fragment()).is_none())
                .ok_or(form)?;
            match url.scheme() {
                "redis" | "valkey" => {}
                "rediss" | "valkeys" => self.tls.demand_checked_name(),
                _ => return Err(form.to_owned()),
            }
            if !matches!(url.path(), "" | "/" | "/0") {
                return Err("all databases are copied, so a URL can't name one".to_owned());
            }
            let user = percent_decode_str(url.username()).decode_utf8_lossy();
            self.user = self
                .user
                .or_else(|| (!user.is_empty()).then(|| user.into_owned()));
            password = url
                .password()
                .map(|text| percent_decode_str(text).collect())
                .or(password);
            url[url::Position::BeforeHost..url::Position::AfterPort].parse()?
        } else {
            text.parse()?
        };
        let mut credentials = self.credentials_with(password)?;
        if let Address::Tcp(host, _) = &address
            && host.parse::<std::net::IpAddr>().is_err()
        {
            credentials.domain = Some(host.clone());
        }
        Ok(Endpoint {
            address,
            credentials,
        })
    }
}

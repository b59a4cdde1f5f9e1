//! A server that the user has named, with the flags that tell how to log in there.

use super::client::{Client, Credentials, Password, PasswordSource};
use super::identity::{Mode, SILENCE};
use super::location::{Address, Location};
use super::sentinel::{self, Opinion};
use super::tls::TlsArguments;
use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;

#[derive(Clone, Debug, clap::Args)]
pub(crate) struct LoginArguments {
    /// User name
    #[arg(long, value_name = "NAME", allow_hyphen_values = true)]
    pub(crate) user: Option<String>,
    /// File with the password; without it, the environment variable DARTER_PASSWORD is read
    #[arg(long, value_name = "FILE", allow_hyphen_values = true)]
    pub(crate) password_file: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) tls: TlsArguments,
}

/// A server or its Sentinels, and the way to log in there.
#[derive(Clone)]
pub(crate) struct Endpoint {
    pub(super) location: Location,
    pub(crate) credentials: Credentials,
}

/// The result of connecting to an endpoint.
pub(crate) struct Reached {
    pub(crate) client: Client,
    pub(crate) mode: Mode,
    /// True if a Sentinel has named this server.
    pub(crate) is_named_by_sentinel: bool,
}

impl LoginArguments {
    pub(crate) fn endpoint(&self, location: &Location) -> Result<Endpoint, String> {
        self.endpoint_with(location, PasswordSource::USUAL)
    }

    /// A password comes from the file, or else from the URL, or else from the variable of `source`.
    pub(crate) fn endpoint_with(
        &self,
        location: &Location,
        source: PasswordSource,
    ) -> Result<Endpoint, String> {
        let mut password = match &self.password_file {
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
            None => location
                .password
                .clone()
                .or_else(|| source.read_variable())
                .map(Password::Fixed),
        };
        let mut user = location.user.clone();
        if password.is_none() {
            // As for redis-cli, `redis://WORD@HOST` has a password and no user.
            password = user.take().map(|word| Password::Fixed(word.into_bytes()));
        }
        if self.user.is_some() && password.is_none() {
            return Err(format!(
                "--user needs a password: {source} in the environment"
            ));
        }
        let mut tls = self.tls.clone();
        if location.is_tls {
            tls.demand_checked_name();
        }
        let domain = match &location.addresses[..] {
            [Address::Tcp(host, _)] if host.parse::<IpAddr>().is_err() => Some(host.clone()),
            _ => None,
        };
        Ok(Endpoint {
            location: location.clone(),
            credentials: Credentials {
                user: self.user.clone().or(user),
                password,
                password_source: source,
                tls: tls.connector()?,
                domain,
            },
        })
    }
}

impl Endpoint {
    /// True if its addresses can only lead to this machine.
    pub(crate) fn is_local(&self) -> bool {
        self.location.addresses.iter().all(Address::is_local)
    }

    /// Connects to the server. If the user has named Sentinels, that is the primary which they name now.
    pub(crate) fn connect(&self) -> Result<Reached, String> {
        if let ([address], None) = (&self.location.addresses[..], &self.location.group) {
            let mut client = Client::open(address, &self.credentials, SILENCE)?;
            let login = client.log_in();
            match login.and_then(|()| Mode::of(&mut client)) {
                Ok(Mode::Sentinel) => {}
                Ok(mode) => {
                    return Ok(Reached {
                        client: client.with_usual_timeout()?,
                        mode,
                        is_named_by_sentinel: false,
                    });
                }
                // A Sentinel has its own password, or none.
                Err(_) if !client.is_cut() && sentinel::answers_at(address, &self.credentials) => {}
                Err(why) => return Err(format!("{address}: {why}")),
            }
        }
        let mut client = Client::connect(&self.ask_sentinels()?.primary, &self.credentials)?;
        Ok(Reached {
            mode: Mode::of(&mut client)?,
            client,
            is_named_by_sentinel: true,
        })
    }

    /// Asks for the primary, at an endpoint whose addresses are those of Sentinels.
    pub(super) fn ask_sentinels(&self) -> Result<Opinion, String> {
        sentinel::newest_opinion(&self.location, &self.credentials)
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.location.fmt(f)
    }
}

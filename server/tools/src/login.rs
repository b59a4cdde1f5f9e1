//! The flags with which a tool logs in to a server.

use super::client::Credentials;
use super::tls::TlsArguments;
use std::path::PathBuf;

#[derive(Debug, clap::Args)]
pub(super) struct LoginArguments {
    /// User name
    #[arg(long, value_name = "NAME", allow_hyphen_values = true)]
    user: Option<String>,
    /// File with the password; without it, the environment variable DARTER_PASSWORD is read
    #[arg(long, value_name = "FILE", allow_hyphen_values = true)]
    password_file: Option<PathBuf>,
    #[command(flatten)]
    tls: TlsArguments,
}

impl LoginArguments {
    pub(super) fn credentials(&self) -> Result<Credentials, String> {
        let password = match &self.password_file {
            Some(path) => {
                let read = std::fs::read(path);
                let bytes =
                    read.map_err(|error| format!("can't read {}: {error}", path.display()))?;
                Some(bytes.trim_ascii_end().to_vec())
            }
            None => std::env::var("DARTER_PASSWORD")
                .ok()
                .map(String::into_bytes),
        };
        let user = self.user.clone();
        match user.is_some() && password.is_none() {
            true => Err(
                "--user needs a password: --password-file, or DARTER_PASSWORD in the environment"
                    .to_owned(),
            ),
            false => Ok(Credentials {
                user,
                password,
                tls: self.tls.connector()?,
            }),
        }
    }
}

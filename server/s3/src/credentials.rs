//! The keys that sign requests: fixed ones, or temporary ones for the identity of a pod or task.

use crate::http::{Handling, Http, element};
use crate::profile::{Profile, read_file, variable};
use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;
use rusty_s3::Credentials;
use std::io;
use ureq::http::Request;

/// Temporary keys are renewed this long before their end.
const MARGIN: SignedDuration = SignedDuration::from_mins(5);
/// Least time between two attempts to renew keys that are still valid.
const RENEWAL_PAUSE: SignedDuration = SignedDuration::from_secs(10);
/// The agent of ECS and Fargate. It is asked only if its variable is set.
const ECS_AGENT: &str = "http://169.254.170.2";
const NO_CREDENTIALS: &str = "there are no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or put them into \
    ~/.aws/credentials. For SSO, roles and instance profiles, `aws configure export-credentials --format env` prints them";

pub(crate) enum Provider {
    Fixed(Credentials),
    Temporary {
        issuer: Issuer,
        last: Mutex<Option<Lease>>,
    },
}

/// A service that trades a token for keys. The token's file is read each time, as Kubernetes replaces it.
pub(crate) enum Issuer {
    WebIdentity {
        endpoint: String,
        role: String,
        session: String,
        token_file: String,
    },
    Container {
        url: String,
    },
}

pub(crate) struct Lease {
    keys: Credentials,
    until: Timestamp,
    /// Time from which a request first tries to renew them.
    renewal: Timestamp,
}

/// The address at which the agent beside a container gives out keys. `find` reads a variable.
fn container_url(find: impl Fn(&str) -> Option<String>) -> Option<String> {
    // The slash keeps the variable from naming another host.
    find("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")
        .map(|path| format!("{ECS_AGENT}/{}", path.trim_start_matches('/')))
        .or_else(|| find("AWS_CONTAINER_CREDENTIALS_FULL_URI"))
}

fn fixed(find: impl Fn(&str) -> Option<String>) -> Option<Provider> {
    let (key, secret) = (find("aws_access_key_id")?, find("aws_secret_access_key")?);
    Some(Provider::Fixed(match find("aws_session_token") {
        Some(token) => Credentials::new_with_token(key, secret, token),
        None => Credentials::new(key, secret),
    }))
}

impl Provider {
    /// The first kind of credentials that is configured.
    pub(crate) fn find(profile: &Profile) -> io::Result<Provider> {
        let temporary = |issuer| Provider::Temporary {
            issuer,
            last: Mutex::default(),
        };
        let web_identity = || {
            Some(temporary(Issuer::WebIdentity {
                endpoint: profile.endpoint("sts"),
                role: profile.setting("role_arn")?,
                session: profile
                    .setting("role_session_name")
                    .unwrap_or_else(|| "darter".to_owned()),
                token_file: profile.setting("web_identity_token_file")?,
            }))
        };
        fixed(|name| variable(&name.to_uppercase()))
            .or_else(web_identity)
            .or_else(|| fixed(|name| profile.value(name)))
            .or_else(|| container_url(variable).map(|url| temporary(Issuer::Container { url })))
            .ok_or_else(|| io::Error::other(NO_CREDENTIALS))
    }

    /// Keys that are valid now.
    pub(crate) fn keys(&self, http: &Http) -> io::Result<Credentials> {
        match self {
            Provider::Fixed(keys) => Ok(keys.clone()),
            Provider::Temporary { issuer, last } => {
                let mut last = last.lock();
                let now = Timestamp::now();
                let lease = match last.take().filter(|lease| now < lease.until) {
                    Some(lease) if now < lease.renewal => lease,
                    // If the issuer stays away until the old keys end, the error is reported then.
                    Some(lease) => issuer.lease(http, Attempts::One).unwrap_or(Lease {
                        renewal: now + RENEWAL_PAUSE,
                        ..lease
                    }),
                    None => issuer.lease(http, Attempts::All).map_err(|error| {
                        io::Error::other(format!("can't get credentials: {error}"))
                    })?,
                };
                Ok(last.insert(lease).keys.clone())
            }
        }
    }
}

#[derive(PartialEq, Eq)]
enum Attempts {
    One,
    All,
}

impl Issuer {
    fn lease(&self, http: &Http, attempts: Attempts) -> io::Result<Lease> {
        let handling = Handling {
            avoids_proxy: matches!(self, Issuer::Container { .. }),
            is_tried_once: attempts == Attempts::One,
            ..Handling::default()
        };
        let lease = match self {
            Issuer::WebIdentity {
                endpoint,
                role,
                session,
                token_file,
            } => {
                let form = url::form_urlencoded::Serializer::new(String::new())
                    .append_pair("Action", "AssumeRoleWithWebIdentity")
                    .append_pair("Version", "2011-06-15")
                    .append_pair("RoleArn", role)
                    .append_pair("RoleSessionName", session)
                    .append_pair("WebIdentityToken", &read_file(token_file)?)
                    .finish();
                let answer = http.send(handling, &|| {
                    Request::post(endpoint)
                        .header("content-type", "application/x-www-form-urlencoded")
                        .body(form.as_bytes())
                        .map_err(io::Error::other)
                })?;
                let xml = String::from_utf8_lossy(answer.body());
                Lease::read("SessionToken", |name| element(&xml, name))
            }
            Issuer::Container { url } => {
                let token = variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE")
                    .map(|path| read_file(&path))
                    .transpose()?;
                let token = token.or_else(|| variable("AWS_CONTAINER_AUTHORIZATION_TOKEN"));
                let answer = http.send(handling, &|| {
                    let request = token.iter().fold(Request::get(url), |request, token| {
                        request.header("authorization", token)
                    });
                    request.body(&[][..]).map_err(io::Error::other)
                })?;
                let json: serde_json::Value = serde_json::from_slice(answer.body())?;
                Lease::read("Token", |name| json[name].as_str())
            }
        };
        lease.ok_or_else(|| io::Error::other("the answer has no keys"))
    }
}

impl Lease {
    fn read<'a>(token: &str, field: impl Fn(&str) -> Option<&'a str>) -> Option<Lease> {
        let until: Timestamp = field("Expiration")?.parse().ok()?;
        Some(Lease {
            keys: Credentials::new_with_token(
                field("AccessKeyId")?,
                field("SecretAccessKey")?,
                field(token)?,
            ),
            until,
            renewal: until.checked_sub(MARGIN).ok()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_variable_leads_to_the_agent_of_a_container() {
        let url = |set: &str, value: &str| {
            container_url(|name| name.contains(set).then(|| value.to_owned()))
        };
        assert_eq!(url("none", ""), None);
        assert_eq!(
            url("FULL", "http://agent/keys").as_deref(),
            Some("http://agent/keys")
        );
        assert_eq!(url("URI", "/v2/keys"), Some(format!("{ECS_AGENT}/v2/keys")));
        assert_eq!(
            url("RELATIVE", "@other"),
            Some(format!("{ECS_AGENT}/@other"))
        );
    }
}

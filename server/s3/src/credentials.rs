//! The keys that sign requests: fixed ones, or temporary ones for the identity of a pod.

use crate::http::{Http, element};
use crate::profile::{Profile, read_file, variable};
use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;
use rusty_s3::Credentials;
use std::io;
use ureq::http::Request;

/// Temporary keys are renewed this long before their end.
const MARGIN: SignedDuration = SignedDuration::from_mins(5);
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
    PodIdentity {
        url: String,
    },
}

pub(crate) struct Lease {
    keys: Credentials,
    until: Timestamp,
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
            .or_else(|| {
                variable("AWS_CONTAINER_CREDENTIALS_FULL_URI")
                    .map(|url| temporary(Issuer::PodIdentity { url }))
            })
            .ok_or_else(|| io::Error::other(NO_CREDENTIALS))
    }

    /// Keys that are valid now.
    pub(crate) fn keys(&self, http: &Http) -> io::Result<Credentials> {
        match self {
            Provider::Fixed(keys) => Ok(keys.clone()),
            Provider::Temporary { issuer, last } => {
                let mut last = last.lock();
                let valid = last
                    .take()
                    .filter(|lease| Timestamp::now().duration_until(lease.until) > MARGIN);
                let lease = valid.map_or_else(|| issuer.lease(http), Ok);
                let lease = lease
                    .map_err(|error| io::Error::other(format!("can't get credentials: {error}")))?;
                Ok(last.insert(lease).keys.clone())
            }
        }
    }
}

impl Issuer {
    fn lease(&self, http: &Http) -> io::Result<Lease> {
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
                let answer = http.send(&|| {
                    Request::post(endpoint)
                        .header("content-type", "application/x-www-form-urlencoded")
                        .body(form.as_bytes())
                        .map_err(io::Error::other)
                })?;
                let xml = String::from_utf8_lossy(answer.body());
                Lease::read("SessionToken", |name| element(&xml, name))
            }
            Issuer::PodIdentity { url } => {
                let token = variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE")
                    .map(|path| read_file(&path))
                    .transpose()?;
                let token = token.or_else(|| variable("AWS_CONTAINER_AUTHORIZATION_TOKEN"));
                let answer = http.send(&|| {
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
        Some(Lease {
            keys: Credentials::new_with_token(
                field("AccessKeyId")?,
                field("SecretAccessKey")?,
                field(token)?,
            ),
            until: field("Expiration")?.parse().ok()?,
        })
    }
}

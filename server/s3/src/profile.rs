//! The settings that AWS's own tools read: variables, and a profile in `~/.aws/credentials` and `~/.aws/config`.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};

/// The lines of the selected profile, by their names.
#[derive(Debug, Default)]
pub(crate) struct Profile {
    values: BTreeMap<String, String>,
}

/// A variable of the environment. An empty one counts as missing.
pub(crate) fn variable(name: &str) -> Option<String> {
    std::env::var(name)
        .ok()
        .map(|value| value.trim().to_owned())
        .filter(|value| !value.is_empty())
}

pub(crate) fn read_file(path: &str) -> io::Result<String> {
    let bytes = std::fs::read(path)
        .map_err(|error| io::Error::new(error.kind(), format!("can't read {path}: {error}")))?;
    Ok(String::from_utf8_lossy(&bytes)
        .trim_start_matches('\u{feff}')
        .trim()
        .to_owned())
}

impl Profile {
    pub(crate) fn load() -> io::Result<Profile> {
        let selected = variable("AWS_PROFILE");
        let mut profile = Profile::default();
        for (name, file) in [
            ("AWS_CONFIG_FILE", "config"),
            ("AWS_SHARED_CREDENTIALS_FILE", "credentials"),
        ] {
            let Some(path) =
                variable(name).or_else(|| Some(format!("{}/.aws/{file}", variable("HOME")?)))
            else {
                continue;
            };
            match read_file(&path) {
                Ok(text) => profile.add(&text, selected.as_deref().unwrap_or("default")),
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        match selected {
            Some(name) if profile.values.is_empty() => {
                Err(io::Error::other(format!("there is no AWS profile {name}")))
            }
            _ => Ok(profile),
        }
    }

    fn add(&mut self, text: &str, selected: &str) {
        let mut is_selected = false;
        for line in text
            .split(['\r', '\n'])
            .map(str::trim)
            .filter(|line| !line.starts_with(['#', ';']))
        {
            if let Some((section, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']'))
            {
                is_selected = section.trim().trim_start_matches("profile ").trim() == selected;
            } else if let Some((name, value)) = line.split_once('=').filter(|_| is_selected) {
                self.values
                    .insert(name.trim().to_lowercase(), value.trim().to_owned());
            }
        }
    }

    /// A line of the profile.
    pub(crate) fn value(&self, name: &str) -> Option<String> {
        self.values
            .get(name)
            .filter(|value| !value.is_empty())
            .cloned()
    }

    /// The variable `AWS_NAME`, or else the line `name`.
    pub(crate) fn setting(&self, name: &str) -> Option<String> {
        variable(&format!("AWS_{}", name.to_uppercase())).or_else(|| self.value(name))
    }

    pub(crate) fn region(&self) -> String {
        variable("AWS_REGION")
            .or_else(|| variable("AWS_DEFAULT_REGION"))
            .or_else(|| self.value("region"))
            .unwrap_or_else(|| "us-east-1".to_owned())
    }

    /// The user's own endpoint for a service, such as `s3`.
    pub(crate) fn custom_endpoint(&self, service: &str) -> Option<String> {
        self.setting(&format!("endpoint_url_{service}"))
            .or_else(|| self.setting("endpoint_url"))
    }

    pub(crate) fn endpoint(&self, service: &str) -> String {
        let region = self.region();
        let country = if region.starts_with("cn-") { ".cn" } else { "" };
        self.custom_endpoint(service)
            .unwrap_or_else(|| format!("https://{service}.{region}.amazonaws.com{country}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_selected_profile_counts_in_any_order_of_lines() {
        let lines = [
            "[mine]",
            " [profile mine] # a",
            "[other]",
            "Key = a=b ",
            "# key = c",
            "[",
            "=",
        ];
        for (number, end) in (0..lines.len().pow(5)).zip(["\n", "\r\n", "\r"].iter().cycle()) {
            let chosen: Vec<&str> = (0..5)
                .map(|place| lines[number / lines.len().pow(place) % lines.len()])
                .collect();
            let telling: Vec<_> = chosen
                .iter()
                .filter(|line| lines[..4].contains(line))
                .collect();
            let has_key = telling
                .windows(2)
                .any(|pair| pair[0].contains("mine") && pair[1].starts_with("Key"));
            let mut profile = Profile::default();
            profile.add(&chosen.join(end), "mine");
            assert_eq!(
                profile.value("key").as_deref(),
                has_key.then_some("a=b"),
                "{chosen:?}"
            );
        }
    }
}

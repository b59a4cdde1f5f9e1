//! The settings that AWS's own tools read: variables, and a profile in `~/.aws/credentials` and `~/.aws/config`.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};

/// Values by their names. The name of a nested setting begins with that of its parent: `s3.addressing_style`.
type Section = BTreeMap<String, String>;

/// The selected profile.
#[derive(Debug, Default)]
pub(crate) struct Profile {
    values: Section,
    /// The section that its line `services` names.
    services: Section,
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

/// Adds the sections of a file. Those of profiles get their bare names.
fn add_sections(text: &str, sections: &mut BTreeMap<String, Section>) {
    /// A line without a value. Lines that are indented further belong to it.
    struct Parent {
        name: String,
        indent: usize,
    }
    let mut section = None;
    let mut parent: Option<Parent> = None;
    for line in text.split(['\r', '\n']) {
        let content = line.trim();
        if content.starts_with(['#', ';']) {
            continue;
        }
        if let Some((title, _)) = content
            .strip_prefix('[')
            .and_then(|rest| rest.split_once(']'))
        {
            let title = Vec::from_iter(title.split_whitespace())
                .join(" ")
                .replace(['"', '\''], "");
            let name = title.strip_prefix("profile ").unwrap_or(&title);
            section = Some(sections.entry(name.to_owned()).or_default());
            parent = None;
        } else if let Some(((name, value), section)) = content.split_once('=').zip(section.as_mut())
        {
            let indent = line.len() - line.trim_start().len();
            let name = name.trim().to_lowercase();
            let value = value.trim().to_owned();
            parent.take_if(|parent| indent <= parent.indent);
            match &parent {
                Some(parent) => drop(section.insert(format!("{}.{name}", parent.name), value)),
                None if value.is_empty() => parent = Some(Parent { name, indent }),
                None => drop(section.insert(name, value)),
            }
        }
    }
}

impl Profile {
    pub(crate) fn load() -> io::Result<Profile> {
        let mut sections = BTreeMap::new();
        for (name, file) in [
            ("AWS_CONFIG_FILE", "config"),
            ("AWS_SHARED_CREDENTIALS_FILE", "credentials"),
        ] {
            // The home of a service's user may be /dev/null, or closed to that user.
            let default = variable("HOME")
                .map(|home| format!("{home}/.aws/{file}"))
                .filter(|path| std::path::Path::new(path).is_file());
            let Some(path) = variable(name).or(default) else {
                continue;
            };
            match read_file(&path) {
                Ok(text) => add_sections(&text, &mut sections),
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        let selected = variable("AWS_PROFILE").or_else(|| variable("AWS_DEFAULT_PROFILE"));
        Profile::select(sections, selected.as_deref())
    }

    fn select(mut sections: BTreeMap<String, Section>, name: Option<&str>) -> io::Result<Profile> {
        let missing = |what: String| io::Error::other(format!("there is no AWS {what}"));
        let values = match name {
            Some(name) => sections
                .remove(name)
                .ok_or_else(|| missing(format!("profile {name}")))?,
            None => sections.remove("default").unwrap_or_default(),
        };
        let services = values.get("services").map(|name| {
            let title = format!("services {name}");
            sections
                .remove(&title)
                .ok_or_else(|| missing(format!("section [{title}]")))
        });
        Ok(Profile {
            services: services.transpose()?.unwrap_or_default(),
            values,
        })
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
        let is_ignored = self.setting("ignore_configured_endpoint_urls");
        if is_ignored.is_some_and(|word| word.eq_ignore_ascii_case("true")) {
            return None;
        }
        let nested = format!("{service}.endpoint_url");
        self.setting(&format!("endpoint_url_{service}"))
            .or_else(|| variable("AWS_ENDPOINT_URL"))
            .or_else(|| self.services.get(&nested).cloned())
            .or_else(|| self.value(&nested))
            .or_else(|| self.value("endpoint_url"))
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

    fn profile(text: &str) -> io::Result<Profile> {
        let mut sections = BTreeMap::new();
        add_sections(text, &mut sections);
        Profile::select(sections, Some("mine"))
    }

    #[test]
    fn nested_settings_belong_to_their_service() {
        let text = "[profile mine]\nservices = ours\nec2 =\n  region = other\n\n  max_attempts = 1\ns3 =\n\taddressing_style = path\n\
            region = own\n[services ours]\nsts =\n  endpoint_url = tokens\n";
        let found = profile(text).expect("it has both sections");
        let values =
            ["region", "max_attempts", "s3.addressing_style"].map(|name| found.value(name));
        assert_eq!(
            values,
            [Some("own".to_owned()), None, Some("path".to_owned())]
        );
        assert_eq!(Vec::from_iter(found.services.keys()), ["sts.endpoint_url"]);
        assert!(profile("[mine]\nservices = ours").is_err());
    }

    #[test]
    fn only_the_selected_profile_counts_in_any_order_of_lines() {
        let lines = [
            "[mine]",
            " [profile mine] # a",
            "[other]",
            "Key = a=b ",
            "# key = c",
            "[",
            "word",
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
            let profile = profile(&chosen.join(end)).unwrap_or_default();
            assert_eq!(
                profile.value("key").as_deref(),
                has_key.then_some("a=b"),
                "{chosen:?}"
            );
        }
    }
}

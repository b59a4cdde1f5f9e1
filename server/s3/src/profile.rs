//! The settings that AWS's own tools read: variables, and a profile in `~/.aws/credentials` and `~/.aws/config`.

use configparser::ini::Ini;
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
fn add_sections(text: &str, sections: &mut BTreeMap<String, Section>) -> Result<(), String> {
    // The syntax of Python's `configparser`, with which AWS's tools read these files.
    let mut parser = Ini::new_cs();
    parser.set_multiline(true);
    parser.set_inline_comment_symbols(Some(&[]));
    let text = text.replace("\r\n", "\n").replace('\r', "\n");
    for (title, values) in BTreeMap::from_iter(parser.read(text)?) {
        let title = Vec::from_iter(title.split_whitespace()).join(" ");
        let title = title.replace(['"', '\''], "");
        let name = title.strip_prefix("profile ").unwrap_or(&title);
        let section = sections.entry(name.to_owned()).or_default();
        for (name, value) in values {
            let (name, value) = (name.to_lowercase(), value.unwrap_or_default());
            // Nested settings are the further lines of their parent's value, whose first line is empty.
            let (first, nested) = value.split_once('\n').unwrap_or_default();
            if !first.is_empty() {
                return Err(format!("the line below '{name}' in [{title}] is indented"));
            }
            for (inner, value) in nested.lines().filter_map(|line| line.split_once('=')) {
                section.insert(format!("{name}.{}", inner.trim()), value.trim().to_owned());
            }
            section.insert(name, value);
        }
    }
    Ok(())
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
                Ok(text) => add_sections(&text, &mut sections)
                    .map_err(|why| io::Error::other(format!("can't read {path}: {why}")))?,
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
        add_sections(text, &mut sections).map_err(io::Error::other)?;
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
        assert_eq!(found.services["sts.endpoint_url"], "tokens");
        assert!(profile("[mine]\nservices = ours").is_err());
    }

    #[test]
    fn only_the_selected_profile_counts_with_any_end_of_lines() {
        let lines = [
            "[profile  'mine'] # a",
            "Key = a=b#c ",
            "# key = d",
            "[other]",
            "key = e",
        ];
        for end in ["\n", "\r\n", "\r"] {
            let found = profile(&lines.join(end)).expect("it has the profile");
            assert_eq!(found.value("key").as_deref(), Some("a=b#c"));
        }
    }

    #[test]
    fn a_damaged_line_is_named() {
        let error = |text| profile(text).expect_err("a line is damaged").to_string();
        assert_eq!(error("[mine]\r\na = 1\r\n["), error("[mine]\na = 1\n["));
        assert_eq!(
            error("[mine]\nregion = own\n  output = json"),
            "the line below 'region' in [mine] is indented"
        );
    }
}

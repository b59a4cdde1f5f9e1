//! The files that the `tls-*` parameters name. They are read first and parsed later, so that a renewal can compare their contents.

use engine::ordered::ColdSort;
use std::path::{Path, PathBuf};
use std::{fmt, fs, io};

use super::x509::Certificate;
use config::topic::tls::Tls;
use config::value::Text;

/// Largest size of a file in bytes. A bundle of all public CAs has about 200 KiB.
const LARGEST: u64 = 16 << 20;

/// A file in PEM format.
#[derive(PartialEq)]
pub(super) struct File {
    /// Its content, as messages name it.
    kind: &'static str,
    pub(super) path: PathBuf,
    pub(super) text: String,
}

/// A chain of certificates and the key of the first one.
#[derive(PartialEq)]
pub(super) struct Pair {
    pub(super) chain: File,
    pub(super) key: File,
}

/// All files of a configuration.
#[derive(PartialEq)]
pub(super) struct Files {
    pub(super) server: Option<Pair>,
    pub(super) client: Option<Pair>,
    pub(super) authorities: Vec<File>,
}

impl Files {
    /// # Errors
    /// A file can't be read, or a certificate has no key.
    pub(super) fn read(settings: &Tls) -> Result<Files, String> {
        let server = Pair::read(&settings.cert_file, &settings.key_file, "tls")?;
        let client = Pair::read(
            &settings.client_cert_file,
            &settings.client_key_file,
            "tls-client",
        )?;
        let mut authorities = Vec::new();
        if let Some(path) = &settings.ca_cert_file {
            authorities.push(File::read("CA certificates", path.as_path())?);
        }
        if let Some(path) = &settings.ca_cert_dir {
            authorities.extend(read_folder(path.as_path())?);
        }
        Ok(Files {
            server,
            client,
            authorities,
        })
    }
}

impl Pair {
    /// `prefix` is that of the two parameters.
    fn read(
        chain: &Option<Text>,
        key: &Option<Text>,
        prefix: &str,
    ) -> Result<Option<Pair>, String> {
        let Some(chain) = chain else { return Ok(None) };
        let key = key
            .as_ref()
            .ok_or_else(|| format!("No {prefix}-key-file configured!"))?;
        Ok(Some(Pair {
            chain: File::read("certificate", chain.as_path())?,
            key: File::read("private key", key.as_path())?,
        }))
    }
}

impl File {
    fn read(kind: &'static str, path: &Path) -> Result<File, String> {
        let mut file = File {
            kind,
            // Messages show that a relative path refers to `dir`.
            path: std::path::absolute(path).unwrap_or_else(|_| path.to_owned()),
            text: String::new(),
        };
        // Opening a pipe would block the core.
        let bytes =
            fs::metadata(path).and_then(|facts| match facts.is_file() && facts.len() <= LARGEST {
                true => fs::read(path),
                false => Err(io::Error::other("it is no regular file of at most 16 MiB")),
            });
        let bytes = bytes.map_err(|error| file.failure(error))?;
        // Editors add byte order marks, and text that was pasted from YAML is indented.
        let text = String::from_utf8_lossy(&bytes).replace('\u{feff}', "");
        file.text = text.lines().flat_map(|line| [line.trim(), "\n"]).collect();
        Ok(file)
    }

    /// The message for a file that can't be used.
    pub(super) fn failure(&self, why: impl fmt::Display) -> String {
        format!(
            "Failed to load {}: {}: {why}",
            self.kind,
            self.path.display()
        )
    }

    /// The certificates in the file; at least one.
    pub(super) fn certificates(&self) -> Result<Vec<Certificate>, String> {
        let found = Certificate::from_pem(&self.text);
        match found.ok_or_else(|| self.failure("a certificate is incomplete or damaged"))? {
            none if none.is_empty() => Err(self.failure(format_args!(
                "it has no certificate in PEM format. Convert another format with: openssl x509 -in {} -out new.crt",
                self.path.display()
            ))),
            found => Ok(found),
        }
    }
}

/// Reads the files that `openssl rehash` has named, such as `3513523f.0`. Redis trusts no others in the folder.
fn read_folder(folder: &Path) -> Result<Vec<File>, String> {
    let shown = folder.display();
    let listed = fs::read_dir(folder).and_then(|all| all.map(|entry| Ok(entry?.path())).collect());
    let mut paths: Vec<PathBuf> =
        listed.map_err(|error| format!("Failed to load CA certificates: {shown}: {error}"))?;
    // The link of a removed CA may have stayed behind.
    paths.retain(|path| is_named_by_hash(path) && path.try_exists().unwrap_or(true));
    paths.cold_sort();
    paths
        .iter()
        .map(|path| File::read("CA certificates", path))
        .collect()
}

fn is_named_by_hash(path: &Path) -> bool {
    let parts = path
        .file_name()
        .and_then(|name| name.to_str()?.split_once('.'));
    parts.is_some_and(|(hash, number)| {
        hash.len() == 8 && u32::from_str_radix(hash, 16).is_ok() && number.parse::<u32>().is_ok()
    })
}

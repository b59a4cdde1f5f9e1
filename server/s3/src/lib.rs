//! A bucket of S3 or a compatible store, as a [`Disk`] for backups. Paths have the form `s3://BUCKET/KEY`, and a folder is a
//! prefix of keys. All calls block, and repeat requests that fail for a reason that may pass.
//!
//! Invariant: only addresses that follow from the user's variables and files, and AWS's public endpoints, are asked. A signed URL is a
//! secret, and appears in no error.

#![forbid(unsafe_code)]

mod credentials;
mod download;
mod http;
mod listing;
mod profile;
mod proxy;
mod store;
mod upload;

use download::Download;
use persistence::disk::{Disk, DiskFile, FilesLock, Mapping};
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use store::Store;
use upload::Upload;

const SCHEME: &str = "s3://";

/// A bucket that has answered.
pub struct Bucket {
    store: Arc<Store>,
    /// The path of the bucket itself.
    root: PathBuf,
    options: UploadOptions,
}

/// How objects are written.
#[derive(Clone, Debug)]
pub struct UploadOptions {
    /// Size of the parts of a large object.
    pub part_bytes: usize,
    /// The store's kind of encryption, such as `AES256` or `aws:kms`. None leaves that to the bucket's settings.
    pub encryption: Option<String>,
    /// The key of KMS for it.
    pub kms_key: Option<String>,
}

impl UploadOptions {
    /// The headers of the request that begins an object.
    fn encryption_headers(&self) -> Vec<(&str, &str)> {
        let kind = self
            .encryption
            .as_deref()
            .map(|kind| ("x-amz-server-side-encryption", kind));
        let key = self
            .kms_key
            .as_deref()
            .map(|key| ("x-amz-server-side-encryption-aws-kms-key-id", key));
        kind.into_iter().chain(key).collect()
    }
}

/// True for a path that begins with `s3://`.
pub fn is_url(path: &Path) -> bool {
    path.as_os_str()
        .as_encoded_bytes()
        .starts_with(SCHEME.as_bytes())
}

impl Bucket {
    /// Opens the bucket of `url`, with the settings of the AWS variables and files.
    ///
    /// # Errors
    /// There are no credentials, or the store does not list that prefix.
    pub fn open(url: &Path, options: UploadOptions) -> io::Result<Bucket> {
        let is_valid = |name: &&str| {
            !name.is_empty()
                && name
                    .bytes()
                    .all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte))
        };
        let name = url
            .to_str()
            .and_then(|url| url.strip_prefix(SCHEME)?.split('/').next())
            .filter(is_valid);
        let name = name.ok_or_else(|| io::Error::other("the form is s3://BUCKET/PREFIX"))?;
        let bucket = Bucket {
            store: Arc::new(Store::new(name)?),
            root: format!("{SCHEME}{name}").into(),
            options,
        };
        // Unlike HEAD, a listing explains a wrong key or region.
        bucket.store.list(&bucket.key(url)?)?;
        Ok(bucket)
    }

    fn key(&self, path: &Path) -> io::Result<String> {
        let inside = path.strip_prefix(&self.root).map_err(io::Error::other)?;
        let parts: Option<Vec<&str>> = inside
            .iter()
            .map(|part| part.to_str().filter(|part| *part != ".."))
            .collect();
        Ok(parts.ok_or(ErrorKind::InvalidFilename)?.join("/"))
    }
}

impl Disk for Bucket {
    fn create(&self, path: &Path) -> io::Result<Box<dyn DiskFile>> {
        Ok(Box::new(Upload::new(
            self.store.clone(),
            self.key(path)?,
            self.options.clone(),
        )))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn Read + Send>> {
        self.open_at(path, 0)
    }

    fn open_at(&self, path: &Path, at: u64) -> io::Result<Box<dyn Read + Send>> {
        Ok(Box::new(Download::begin(
            self.store.clone(),
            self.key(path)?,
            at,
        )?))
    }

    fn size(&self, path: &Path) -> io::Result<u64> {
        Ok(self.store.head(&self.key(path)?)?.bytes)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.store.delete(&self.key(path)?)
    }

    fn list(&self, folder: &Path) -> io::Result<Vec<PathBuf>> {
        let key = self.key(folder)?;
        let names = self.store.list(&key)?;
        if names.is_empty() && !key.is_empty() {
            match self.store.head(&key) {
                // Some stores show a folder as an empty object.
                Ok(object) if object.bytes > 0 => return Err(ErrorKind::NotADirectory.into()),
                // Under a policy that allows listings only below the prefix, the store does not admit that the key is missing.
                Err(error)
                    if matches!(
                        error.kind(),
                        ErrorKind::NotFound | ErrorKind::PermissionDenied
                    ) => {}
                Err(error) => return Err(error),
                Ok(_) => {}
            }
        }
        Ok(names.iter().map(|name| folder.join(name)).collect())
    }

    // A prefix exists as long as it has objects.

    fn create_folder(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn remove_folder(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    fn sync_folder(&self, _: &Path) -> io::Result<()> {
        Ok(())
    }

    // Objects can't be changed, and backups need none of these.

    fn append(&self, _: &Path) -> io::Result<Box<dyn DiskFile>> {
        Err(ErrorKind::Unsupported.into())
    }

    fn map(&self, _: &Path, _: usize) -> io::Result<Arc<Mapping>> {
        Err(ErrorKind::Unsupported.into())
    }

    fn free_space(&self, _: &Path) -> io::Result<u64> {
        Err(ErrorKind::Unsupported.into())
    }

    fn truncate(&self, _: &Path, _: u64) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn rename(&self, _: &Path, _: &Path) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn link(&self, _: &Path, _: &Path) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn lock_files(&self, _: &Path, _: &str) -> io::Result<Option<FilesLock>> {
        Err(ErrorKind::Unsupported.into())
    }
}

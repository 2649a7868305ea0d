//! Installs the release of Converse.js that `converse.lock` pins, with its licence.

use std::io::{self, Read};
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use aws_lc_rs::digest;
use serde::Deserialize;

/// The chat page's directory in the default data directory.
pub const DEFAULT_DIRECTORY: &str = "./vesta-data/chat";

const ARCHIVE_BYTES_MAX: usize = 64 << 20;
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(300);

/// The pinned release.
#[derive(Deserialize)]
pub struct Release {
    pub version: String,
    pub url: String,
    sha512: String,
}

impl Release {
    pub fn pinned() -> Self {
        toml::from_str(include_str!("../converse.lock")).expect("the lock file is part of the source")
    }

    pub async fn download(&self) -> io::Result<Vec<u8>> {
        let fetch = async {
            let client = reqwest::Client::builder().timeout(DOWNLOAD_TIMEOUT).build()?;
            let mut response = client.get(&self.url).send().await?.error_for_status()?;
            let mut archive = Vec::new();
            while archive.len() <= ARCHIVE_BYTES_MAX
                && let Some(chunk) = response.chunk().await?
            {
                archive.extend_from_slice(&chunk);
            }
            Ok::<_, reqwest::Error>(archive)
        };
        fetch.await.map_err(|error| io::Error::other(vesta_common::http::format_error_chain(&error)))
    }

    pub fn read_archive(path: &Path) -> io::Result<Vec<u8>> {
        Self::read_archive_from(std::fs::File::open(path)?)
    }

    pub(crate) fn read_archive_from(source: impl Read) -> io::Result<Vec<u8>> {
        let mut archive = Vec::new();
        source.take(ARCHIVE_BYTES_MAX as u64).read_to_end(&mut archive)?;
        Ok(archive)
    }

    /// Verifies the archive and unpacks the files for browsers. The main script is written last, because it marks the
    /// page as installed.
    pub fn install(&self, archive: &[u8], directory: &Path) -> io::Result<()> {
        let hash = digest::digest(&digest::SHA512, archive);
        if hex::encode(hash.as_ref()) != self.sha512 {
            return Err(io::Error::other(format!("the archive is not {}: its checksum differs", self.url)));
        }
        let mut files = unpack(archive, directory)?;
        // `false` sorts first, so the main script comes last.
        files.sort_by_key(|file| file.path.ends_with("converse.min.js"));
        for file in files {
            if let Some(parent) = file.path.parent() {
                std::fs::create_dir_all(parent)?;
            }
            std::fs::write(file.path, file.content)?;
        }
        Ok(())
    }
}

/// A file of the archive, and the path at which it is installed.
struct UnpackedFile {
    path: PathBuf,
    content: Vec<u8>,
}

/// Reads the files that belong in `directory` from a `.tar.gz` archive into memory.
fn unpack(archive: &[u8], directory: &Path) -> io::Result<Vec<UnpackedFile>> {
    let mut files = Vec::new();
    for entry in tar::Archive::new(flate2::read::GzDecoder::new(archive)).entries()? {
        let mut entry = entry?;
        if let Some(path) = install_path(&entry.path()?)
            && entry.header().entry_type().is_file()
        {
            let mut content = Vec::new();
            entry.read_to_end(&mut content)?;
            files.push(UnpackedFile { path: directory.join(path), content });
        }
    }
    Ok(files)
}

/// Where an entry of the archive is installed. Source maps, type declarations and unminified bundles are left out.
fn install_path(entry: &Path) -> Option<PathBuf> {
    let path = entry.strip_prefix("package").ok()?;
    let is_relative = path.components().all(|part| matches!(part, Component::Normal(_)));
    if !is_relative {
        return None;
    }
    let name = path.to_str()?;
    let is_unused = [".map", ".ts", "/converse.js", "/converse.css"].iter().any(|end| name.ends_with(end));
    let is_licence = matches!(name, "LICENSE" | "COPYRIGHT");
    let is_for_browsers = name.starts_with("dist/") && !is_unused;
    (is_licence || is_for_browsers).then(|| path.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn failed_download_names_its_cause() {
        let closed = tokio::net::TcpSocket::new_v4().expect("a socket");
        closed.bind(([127, 0, 0, 1], 0).into()).expect("a free port");
        let url = format!("http://{}/", closed.local_addr().expect("the socket is bound"));
        let error = Release { url, ..Release::pinned() }.download().await.expect_err("nothing listens");
        assert!(error.to_string().contains("Connection refused"), "{error}");
    }
}

//! Checks the repository against its own rules.

mod dependencies;
mod references;
mod requests;
mod style;

use std::path::Path;

/// The tracked sources, Markdown files and translations, relative to `root`.
pub(crate) fn tracked_files(root: &Path) -> Vec<String> {
    let output = std::process::Command::new("git")
        .args(["ls-files", "-z", "*.rs", "*.proto", "*.md", "*.ftl"])
        .current_dir(root)
        .output()
        .expect("git runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8_lossy(&output.stdout).split_terminator('\0').map(str::to_owned).collect()
}

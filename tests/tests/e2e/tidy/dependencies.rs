//! Checks the allowed dependencies between the workspace's crates. A new dependency is a design decision: record it in
//! ARCHITECTURE.md first, and then here.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

/// Each crate with the workspace crates that it may depend on. Test-only dependencies are in brackets.
const ALLOWED_DEPENDENCIES: &[(&str, &str)] = &[
    (
        "vesta-admin",
        "vesta-common vesta-dns vesta-engine vesta-identity vesta-management vesta-import-export vesta-modules vesta-notice vesta-plugins vesta-router vesta-storage vesta-telemetry vesta-wire vesta-xmpp",
    ),
    ("vesta-bridges", "vesta-client vesta-common vesta-telemetry vesta-xmpp"),
    ("vesta-client", "vesta-dns vesta-xmpp"),
    ("vesta-common", ""),
    (
        "vesta-connection-manager",
        "vesta-common vesta-dns vesta-notice vesta-requests vesta-telemetry vesta-wire vesta-xmpp [vesta-client]",
    ),
    ("vesta-dns", ""),
    ("vesta-engine", "vesta-notice vesta-requests vesta-xmpp"),
    ("vesta-example-extension", "vesta-server"),
    ("vesta-identity", "vesta-common vesta-engine vesta-notice vesta-telemetry vesta-xmpp"),
    ("vesta-loadtest", "vesta-client vesta-xmpp"),
    ("vesta-management", "vesta-engine vesta-notice vesta-wire vesta-xmpp"),
    ("vesta-import-export", "vesta-engine vesta-management vesta-modules vesta-notice vesta-storage vesta-xmpp"),
    ("vesta-modules", "vesta-engine vesta-management vesta-notice vesta-telemetry vesta-xmpp"),
    ("vesta-notice", ""),
    ("vesta-plugins", "vesta-common vesta-engine vesta-notice vesta-telemetry vesta-xmpp"),
    ("vesta-push", "vesta-common vesta-engine vesta-telemetry vesta-xmpp"),
    ("vesta-requests", "vesta-xmpp"),
    (
        "vesta-router",
        "vesta-common vesta-engine vesta-notice vesta-telemetry vesta-wire vesta-xmpp [vesta-connection-manager vesta-modules vesta-storage vesta-tests]",
    ),
    (
        "vesta-server",
        "vesta-admin vesta-bridges vesta-client vesta-common vesta-connection-manager vesta-engine vesta-identity vesta-management vesta-import-export vesta-modules vesta-notice vesta-plugins vesta-push vesta-router vesta-storage vesta-telemetry vesta-wire vesta-xmpp",
    ),
    ("vesta-storage", "vesta-common vesta-engine vesta-management vesta-notice vesta-telemetry vesta-xmpp"),
    ("vesta-telemetry", ""),
    // The harness runs the server as a separate process. It lists the last three only for their features.
    ("vesta-tests", "vesta-client vesta-xmpp vesta-connection-manager vesta-engine vesta-wire"),
    ("vesta-wire", "vesta-notice vesta-telemetry vesta-xmpp"),
    ("vesta-xmpp", ""),
];

fn run_cargo(arguments: &[&str]) -> String {
    let cargo = std::env::var("CARGO").unwrap_or_else(|_| "cargo".into());
    let output = std::process::Command::new(cargo)
        .args(arguments)
        .arg("--offline")
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()
        .expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("cargo writes text")
}

/// Every workspace crate with two sets of dependencies: normal and build dependencies, and test-only dependencies.
fn workspace_dependencies() -> BTreeMap<String, [BTreeSet<String>; 2]> {
    let metadata = run_cargo(&["metadata", "--format-version", "1", "--no-deps"]);
    let metadata: Value = serde_json::from_str(&metadata).expect("cargo writes JSON");
    let packages = metadata["packages"].as_array().expect("a list").iter();
    packages
        .map(|package| {
            let mut used = [BTreeSet::new(), BTreeSet::new()];
            let dependencies = package["dependencies"].as_array().expect("a list").iter();
            for dependency in dependencies.filter(|dependency| !dependency["path"].is_null()) {
                let in_tests = dependency["kind"] == "dev";
                used[usize::from(in_tests)].insert(dependency["name"].as_str().expect("a name").to_owned());
            }
            (package["name"].as_str().expect("a name").to_owned(), used)
        })
        .collect()
}

#[test]
fn crates_have_only_allowed_dependencies() {
    let allowed: BTreeMap<_, _> = ALLOWED_DEPENDENCIES.iter().copied().collect();
    for (name, [used, in_tests]) in workspace_dependencies() {
        let Some(allowed) = allowed.get(name.as_str()) else {
            panic!("{name} is new: give it a sentence in ARCHITECTURE.md and a line in {}", file!());
        };
        let (always, tests) = allowed.split_once('[').unwrap_or((allowed, ""));
        let list = |text: &str| text.split([' ', ']']).filter(|it| !it.is_empty()).map(str::to_owned).collect();
        let always: BTreeSet<String> = list(always);
        let tests: BTreeSet<String> = list(tests);
        let remedy = "move the shared code to a crate that both may use, or change ARCHITECTURE.md first";
        let forbidden: Vec<_> = used.difference(&always).collect();
        assert!(forbidden.is_empty(), "{name} may not use {forbidden:?}: {remedy}");
        let forbidden: Vec<_> = in_tests.iter().filter(|it| !always.contains(*it) && !tests.contains(*it)).collect();
        assert!(forbidden.is_empty(), "{name} may not use {forbidden:?} in tests: {remedy}");
    }
}

#[test]
fn only_binaries_bridges_and_tests_use_the_client_library() {
    for (name, [used, _]) in workspace_dependencies() {
        let is_allowed = ["vesta-bridges", "vesta-server", "vesta-tests", "vesta-loadtest"].contains(&name.as_str());
        assert!(is_allowed || !used.contains("vesta-client"), "{name} uses vesta-client");
    }
}

#[test]
fn tests_reuse_the_dependencies_that_cargo_run_has_built() {
    let [run, test] = ["normal,build", "normal,build,dev"].map(|edges| {
        let tree = run_cargo(&["tree", "--workspace", "--prefix=none", "--format={p} [{f}]", "--edges", edges]);
        BTreeSet::from_iter(tree.lines().map(|line| line.trim_end_matches(" (*)").to_owned()))
    });
    let rebuilt = Vec::from_iter(run.difference(&test));
    assert!(rebuilt.is_empty(), "a dev-dependency adds features to {rebuilt:?}: list it in tests/Cargo.toml too");
}

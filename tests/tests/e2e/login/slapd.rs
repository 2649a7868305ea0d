//! Runs an OpenLDAP server on loopback for tests.

use std::net::SocketAddr;

use tempfile::TempDir;
use vesta_tests::deployment::free_address;
use vesta_tests::pki::Ca;
use vesta_tests::process::{Process, run_program, system_program};

use crate::fixtures::{start_program, wait_for_listener};

pub const BASE_DN: &str = "dc=verona,dc=example";
pub const SERVICE_PASSWORD: &str = "service secret";

pub struct Slapd {
    pub process: Process,
    pub ldap_address: SocketAddr,
    pub ldaps_address: SocketAddr,
    directory: TempDir,
}

/// The LDIF entry of a user whose password is `NAME's password`.
pub fn person_ldif(name: &str) -> String {
    format!(
        "dn: uid={name},{BASE_DN}\nobjectClass: inetOrgPerson\nuid: {name}\ncn: {name} Capulet\nsn: Capulet\nmail: {name}@mail.example\nuserPassword: {name}'s password\n\n"
    )
}

/// The LDIF entry of a group. `members` are RDNs, such as `uid=ann`.
pub fn group_ldif<S: AsRef<str>>(name: &str, members: impl IntoIterator<Item = S>) -> String {
    let members: String =
        members.into_iter().map(|member| format!("member: {},{BASE_DN}\n", member.as_ref())).collect();
    format!("dn: cn={name},{BASE_DN}\nobjectClass: groupOfNames\ncn: {name}\n{members}\n")
}

impl Slapd {
    /// Starts slapd with these LDIF entries and Debian's initial configuration, which ends every search at 500 entries.
    pub async fn start(ca: &Ca, entries: &str) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let path = &directory.path().display().to_string();
        ca.issue_for_loopback(directory.path());
        let certificate =
            format!("olcTLSCertificateFile: {path}/server.pem\nolcTLSCertificateKeyFile: {path}/server.key");
        let config = std::fs::read_to_string("/usr/share/slapd/slapd.init.ldif")
            .expect("the package slapd")
            .replace("@SUFFIX@", BASE_DN)
            .replace("@PASSWORD@", "root")
            .replace("/var/run/slapd", path)
            .replace("/run/slapd", path)
            .replace("/var/lib/ldap", path)
            .replace("\ncn: config\n", &format!("\ncn: config\n{certificate}\n"))
            .replace("olcRootDN: cn=admin,cn=config", "olcRootDN: cn=admin,cn=config\nolcRootPW: root");
        let top = format!(
            "dn: {BASE_DN}\nobjectClass: domain\ndc: verona\n\ndn: cn=vesta,{BASE_DN}\nobjectClass: applicationProcess\nobjectClass: simpleSecurityObject\n\
             cn: vesta\nuserPassword: {SERVICE_PASSWORD}\n\n"
        );
        let config_directory = format!("{path}/slapd.d");
        let file = format!("{path}/initial.ldif");
        std::fs::create_dir(&config_directory).expect("a writable directory");
        for (suffix, ldif) in [("cn=config", config), (BASE_DN, top + entries)] {
            std::fs::write(&file, ldif).expect("a writable directory");
            run_program(system_program("slapadd"), &["-q", "-F", &config_directory, "-b", suffix, "-l", &file]).await;
        }
        let ldap_address = free_address(None);
        let ldaps_address = free_address(None);
        Self { process: launch(&directory, ldap_address, ldaps_address).await, ldap_address, ldaps_address, directory }
    }

    pub async fn restart(&mut self) {
        self.process = launch(&self.directory, self.ldap_address, self.ldaps_address).await;
    }

    /// Applies an LDIF change to one entry.
    pub async fn modify_entry(&self, rdn: &str, change: &str) {
        self.apply(BASE_DN, &format!("dn: {rdn},{BASE_DN}\n{change}\n")).await;
    }

    /// Applies LDIF entries and changes below `suffix`, which is [`BASE_DN`] or `cn=config`.
    pub async fn apply(&self, suffix: &str, ldif: &str) {
        let file = self.directory.path().join("change.ldif");
        std::fs::write(&file, ldif).expect("a writable directory");
        let url = format!("ldap://{}", self.ldap_address);
        let root = format!("cn=admin,{suffix}");
        run_program(
            "ldapmodify",
            &["-a", "-x", "-H", &url, "-D", &root, "-w", "root", "-f", file.to_str().expect("a plain path")],
        )
        .await;
    }

    /// The number of binds and searches that slapd has served.
    pub fn request_count(&self) -> usize {
        self.process
            .read_log()
            .lines()
            .filter(|line| line.contains(" SRCH base=") || line.contains(" method=128"))
            .count()
    }
}

async fn launch(directory: &TempDir, ldap: SocketAddr, ldaps: SocketAddr) -> Process {
    let config = format!("{}/slapd.d", directory.path().display());
    let log = directory.path().join("log");
    std::fs::write(&log, "").expect("a writable directory");
    let arguments = ["-d", "stats", "-F", &config, "-h", &format!("ldap://{ldap} ldaps://{ldaps}")];
    let mut process = start_program("slapd", &system_program("slapd"), &arguments, &log);
    process.wait_for_log("slapd starting").await;
    wait_for_listener("slapd", ldaps).await;
    process
}

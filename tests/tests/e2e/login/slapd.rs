//! Runs an OpenLDAP server on loopback for tests.

use std::net::SocketAddr;

use tempfile::TempDir;
use vesta_tests::deployment::free_address;
use vesta_tests::pki::Ca;
use vesta_tests::process::{Process, ProcessOptions, run_program, system_program};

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
    /// Starts slapd with these LDIF entries. It limits a search without paging to three entries.
    pub async fn start(ca: &Ca, entries: &str) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().display();
        ca.issue_for_loopback(directory.path());
        let schemas = ["core", "cosine", "inetorgperson"]
            .map(|name| format!("include /etc/ldap/schema/{name}.schema\n"))
            .concat();
        let config = format!(
            "{schemas}modulepath /usr/lib/ldap\nmoduleload back_mdb\nTLSCertificateFile {path}/server.pem\nTLSCertificateKeyFile {path}/server.key\n\
             allow bind_anon_dn\nsizelimit size.soft=3 size.hard=3 size.prtotal=unlimited\n\
             database mdb\nsuffix {BASE_DN}\nrootdn cn=root,{BASE_DN}\nrootpw root\ndirectory {path}\nmaxsize 1000000000\ndbnosync\nindex objectClass,uid eq\n"
        );
        let top = format!(
            "dn: {BASE_DN}\nobjectClass: domain\ndc: verona\n\ndn: cn=vesta,{BASE_DN}\nobjectClass: applicationProcess\nobjectClass: simpleSecurityObject\n\
             cn: vesta\nuserPassword: {SERVICE_PASSWORD}\n\n"
        );
        std::fs::write(directory.path().join("slapd.conf"), config).expect("a writable directory");
        std::fs::write(directory.path().join("data.ldif"), top + entries).expect("a writable directory");
        run_program(
            system_program("slapadd"),
            &["-q", "-f", &format!("{path}/slapd.conf"), "-l", &format!("{path}/data.ldif")],
        )
        .await;
        let (ldap_address, ldaps_address) = (free_address(None), free_address(None));
        Self { process: launch(&directory, ldap_address, ldaps_address).await, ldap_address, ldaps_address, directory }
    }

    pub async fn restart(&mut self) {
        self.process = launch(&self.directory, self.ldap_address, self.ldaps_address).await;
    }

    /// Applies an LDIF change to one entry.
    pub async fn modify_entry(&self, rdn: &str, change: &str) {
        let file = self.directory.path().join("change.ldif");
        std::fs::write(&file, format!("dn: {rdn},{BASE_DN}\n{change}\n")).expect("a writable directory");
        let (url, root) = (format!("ldap://{}", self.ldap_address), format!("cn=root,{BASE_DN}"));
        run_program(
            "ldapmodify",
            &["-x", "-H", &url, "-D", &root, "-w", "root", "-f", file.to_str().expect("a plain path")],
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
    let (config, log) = (format!("{}/slapd.conf", directory.path().display()), directory.path().join("log"));
    std::fs::write(&log, "").expect("a writable directory");
    let arguments = ["-d", "stats", "-f", &config, "-h", &format!("ldap://{ldap} ldaps://{ldaps}")];
    let mut process =
        Process::start_program("slapd", &system_program("slapd"), &arguments, &log, &ProcessOptions::default());
    process.wait_for_log("slapd starting").await;
    vesta_tests::poll_until("slapd to listen", async || tokio::net::TcpStream::connect(ldaps).await.ok()).await;
    process
}

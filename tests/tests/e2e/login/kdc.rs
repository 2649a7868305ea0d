//! Runs a KDC for the realm `EXAMPLE.COM` on loopback, and clients that use its tickets.

use std::net::SocketAddr;
use std::path::PathBuf;

use tempfile::TempDir;
use vesta_tests::deployment::{DOMAIN, Endpoints, Options, free_address};
use vesta_tests::manual::{adapted_code_block, code_block};
use vesta_tests::process::{Process, ProcessOptions, run_program};

use crate::fixtures::wait_for_listener;

pub const PAGE: &str = "operators/accounts/kerberos.md";
pub const KERBEROS_PASSWORD: &str = "Passw0rd-of-Verona";
pub const TESTS_DIRECTORY: &str = env!("CARGO_MANIFEST_DIR");

pub struct Kdc {
    process: Option<Process>,
    address: SocketAddr,
    directory: TempDir,
}

impl Kdc {
    fn new(address: SocketAddr) -> Self {
        let kdc = Self { process: None, address, directory: tempfile::tempdir().expect("a directory") };
        let config = format!(
            "[libdefaults]\ndefault_realm = EXAMPLE.COM\ndns_lookup_kdc = false\n[realms]\nEXAMPLE.COM = {{\nkdc = {address}\n\
             kdc_listen = {address}\nkdc_tcp_listen = {address}\ndatabase_name = ./principal\nkey_stash_file = ./stash\n}}\n"
        );
        std::fs::write(kdc.path("krb5.conf"), config).expect("a writable directory");
        kdc
    }

    /// Starts MIT's KDC, and exports the keytab as the manual says. Each user gets a ticket.
    pub async fn start_mit(users: &[&str]) -> Self {
        let mut kdc = Self::new(free_address(None));
        kdc.run("kdb5_util create -s -P master").await;
        kdc.run(&code_block(PAGE, "addprinc")).await;
        kdc.launch("krb5kdc -n").await;
        for user in users {
            kdc.run(&format!("kadmin.local addprinc -pw {KERBEROS_PASSWORD} '{user}'")).await;
            kdc.kinit(user).await;
        }
        kdc
    }

    /// Starts Samba, and exports the keytab as the manual says. Its ports are fixed, so it needs a sandbox.
    pub async fn start_samba() -> Self {
        let mut kdc = Self::new(([127, 0, 0, 1], 88).into());
        let paths = ["pid directory", "ncalrpc dir", "winbindd socket directory", "log file"]
            .map(|name| format!("--option=\"{name}=$PWD/{}\"", name.replace(' ', "-")))
            .join(" ");
        let names = "--realm=EXAMPLE.COM --domain=EXAMPLE --host-name=dc";
        kdc.run(&format!("env -u SMB_CONF_PATH samba-tool domain provision {names} --targetdir=$PWD/dc {paths}")).await;
        kdc.run(&code_block(PAGE, "exportkeytab")).await;
        let options = "--option='server services=kdc' --option=interfaces=lo -s $SMB_CONF_PATH";
        kdc.launch(&format!("samba --foreground --no-process-group --debug-stdout --model=single {options}")).await;
        kdc
    }

    async fn launch(&mut self, command: &str) {
        let script = self.script(&format!("exec {command}"));
        let options = ProcessOptions::default();
        self.process =
            Some(Process::start_program("kdc", "sh".as_ref(), &["-ec", &script], &self.path("log"), &options));
        wait_for_listener("the KDC", self.address).await;
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn script(&self, commands: &str) -> String {
        let variables = "KRB5_CONFIG=krb5.conf KRB5_KDC_PROFILE=krb5.conf SMB_CONF_PATH=$PWD/dc/etc/smb.conf";
        format!("cd {:?}; export PATH=\"$PATH:/usr/sbin\" {variables}\n{commands}", self.directory.path())
    }

    /// Runs shell commands in the KDC's directory.
    pub async fn run(&self, commands: &str) -> String {
        run_program("sh", &["-ec", &self.script(commands)]).await.trim().into()
    }

    /// Runs shell commands with a user's ticket cache.
    pub async fn run_as(&self, user: &str, commands: &str) -> String {
        self.run(&format!("export KRB5CCNAME='{}.tickets'; {commands}", user.replace('/', "-"))).await
    }

    pub async fn kinit(&self, user: &str) {
        self.run_as(user, &format!("echo {KERBEROS_PASSWORD} | kinit '{user}'")).await;
    }

    /// The manual's configuration.
    pub fn options(&self) -> Options {
        let keytab = self.path("vesta.keytab").display().to_string();
        Options::with_overrides(&adapted_code_block(PAGE, "keytab_file", &[("/etc/vesta/vesta.keytab", &keytab)]))
    }

    /// Logs in with `tests/support/clients/kerberos/login.py`. Returns the account's user name, or the error condition.
    pub async fn log_in(&self, access: &Endpoints, user: &str, flags: &str) -> String {
        let address = access.direct_tls_addresses[0];
        let ca = &access.certificate.certificate_path;
        let script = format!("{TESTS_DIRECTORY}/support/clients/kerberos/login.py");
        let command = format!("/usr/bin/python3 '{script}' {address} {ca:?} {DOMAIN} {flags}");
        self.run_as(user, &command).await.replace(&format!("@{DOMAIN}"), "")
    }
}

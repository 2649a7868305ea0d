//! Follows the manual with PostgreSQL and PgBouncer as Debian configures them.

use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use tempfile::TempDir;
use vesta_tests::deployment::{DOMAIN, free_address};
use vesta_tests::manual::{adapted_code_block, code_block};
use vesta_tests::process::{run_program, system_program};

use super::{start_server_on_database, startup_error};
use crate::fixtures::{start_program, start_server};

const PAGE: &str = "operators/storage/postgresql.md";
const CERTIFICATE: &str = "/etc/ssl/certs/ssl-cert-snakeoil.pem";

/// A server from `pg_createcluster`, with all its files in one directory.
struct DebianServer {
    directory: TempDir,
    port: String,
}

impl DebianServer {
    fn start() -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        std::fs::set_permissions(directory.path(), PermissionsExt::from_mode(0o755)).expect("the directory is ours");
        let server = Self { directory, port: free_address(None).port().to_string() };
        assert!(server.run(
            "chown postgres .
            pg_createcluster -d $PWD/data -s $PWD -l $PWD/log -p $PGPORT -o external_pid_file=$PWD/pid $version test
            pg_ctlcluster --skip-systemctl-redirect $version test start"
        ));
        server
    }

    fn run(&self, script: &str) -> bool {
        let mut shell = Command::new("sh");
        shell.arg("-ec").arg(format!("version=$(ls -v /usr/lib/postgresql | tail -n 1)\n{script}"));
        shell.env("PG_CLUSTER_CONF_ROOT", self.directory.path()).env("PGPORT", &self.port);
        shell.current_dir(self.directory.path()).status().is_ok_and(|status| status.success())
    }

    fn psql(&self, database: &str, sql: &str) {
        assert!(
            self.run(&format!("runuser -u postgres -- psql -h $PWD -v ON_ERROR_STOP=1 {database} <<'SQL'\n{sql}SQL"))
        );
    }

    fn write(&self, name: &str, text: &str) -> String {
        let path = self.directory.path().join(name);
        std::fs::write(&path, text).expect("a writable directory");
        path.display().to_string()
    }
}

impl Drop for DebianServer {
    fn drop(&mut self) {
        self.run("pg_ctlcluster --skip-systemctl-redirect -m immediate $version test stop");
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL, root, PgBouncer, OpenSSL: tests/run --full stores"]
async fn manual_works_with_stock_postgresql_and_pgbouncer() {
    let database = DebianServer::start();
    database.psql("postgres", &code_block(PAGE, "CREATE DATABASE"));
    let port = database.port.as_str();
    let password = database.write("password", "password\n");
    let password = ("/etc/vesta/database-password", password.as_str());
    let add_user = async |settings: String, name: &str| {
        let server = start_server(&settings).await;
        server.endpoints.add_user(&format!("{name}@{DOMAIN}")).await;
    };
    let names = run_program("openssl", &["x509", "-in", CERTIFICATE, "-noout", "-ext", "subjectAltName"]).await;
    let address = format!("{}:{port}/vesta?hostaddr=127.0.0.1&", names.rsplit("DNS:").next().unwrap().trim());
    let actual = [("db.example.com:5432/vesta?", &*address), ("/etc/vesta/database-ca.pem", CERTIFICATE), password];
    add_user(adapted_code_block(PAGE, "verify-full", &actual), "juliet").await;

    database.psql("vesta", &code_block(PAGE, "vesta_app"));
    let server = start_server_on_database(&format!("postgres://vesta_app:password@localhost:{port}/vesta")).await;
    server.endpoints.add_user(&format!("romeo@{DOMAIN}")).await;
    drop(server);

    let directory = database.directory.path();
    let pooler_port = free_address(None).port().to_string();
    let entry = adapted_code_block(PAGE, "[databases]", &[("db.example.com", "127.0.0.1"), ("5432", port)]);
    let mut config = std::fs::read_to_string("/etc/pgbouncer/pgbouncer.ini").unwrap().replace("6432", &pooler_port);
    for path in ["/var/log/postgresql", "/var/run/postgresql", "/etc/pgbouncer"] {
        config = config.replace(path, directory.to_str().unwrap());
    }
    let config = database.write("pgbouncer.ini", &config.replace("\n[databases]\n", &format!("\n{entry}")));
    database.write("userlist.txt", &code_block(PAGE, r#""vesta" "password""#));
    let program = system_program("pgbouncer");
    let log = directory.join("output");
    let mut pooler = start_program("PgBouncer", &program, &["-u", "postgres", &config], &log);
    pooler.wait_for_log("process up").await;
    add_user(adapted_code_block(PAGE, ":6432", &[("6432", &pooler_port), password]), "nurse").await;

    let session_config = std::fs::read_to_string(&config).unwrap();
    let transaction_entry =
        adapted_code_block(PAGE, "pool_mode=transaction", &[("db.example.com", "127.0.0.1"), ("5432", port)]);
    database.write("pgbouncer.ini", &session_config.replace(&entry, &transaction_entry));
    pooler.signal("HUP").await;
    pooler.wait_for_log("SIGHUP").await;
    add_user(adapted_code_block(PAGE, "pool_mode = ", &[("6432", &pooler_port), password]), "tybalt").await;
    for (password, name, cause) in
        [("typo", "vesta", "authentication failed"), ("password", "typo", "no such database")]
    {
        let error = startup_error(&format!("postgres://vesta:{password}@localhost:{pooler_port}/{name}")).await;
        assert!(error.contains(cause), "{error}");
    }
}

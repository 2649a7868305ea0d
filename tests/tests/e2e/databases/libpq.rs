//! Tests the certificates and URLs that libpq accepts.

use std::path::Path;

use tempfile::TempDir;
use vesta_tests::deployment::DOMAIN;
use vesta_tests::manual::adapted_code_block;
use vesta_tests::postgres::{self, execute_sql};
use vesta_tests::process::run_program;

use super::{migrate, start_server_on_database, write_server_file};
use crate::fixtures::wait_until;

/// A server that requires TLS over TCP. The test administers it through its Unix socket.
struct TlsServer {
    _server: postgres::Server,
    url: String,
    socket_url: String,
    files: TempDir,
}

async fn run_shell(directory: &Path, script: &str) {
    run_program("sh", &["-ec", &format!("cd '{}'\n{script}", directory.display())]).await;
}

impl TlsServer {
    /// `root` and `other` are self-signed. `root` issues `server` and `client` in version 1.
    async fn start() -> Self {
        let (server, url) = postgres::Server::start().await;
        let files = tempfile::tempdir().expect("a directory");
        // Newer versions of OpenSSL create version 1 only on request.
        let script = "v1=$(openssl req -help 2>&1 | grep -o -m1 -e -x509v1 || true)
            for pair in root:localhost other:localhost; do
                openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -subj /O=CA/CN=${pair#*:} \
                    -keyout ${pair%:*}.key -out ${pair%:*}.crt
            done
            for pair in server:localhost client:vesta; do
                name=${pair%:*}
                openssl req -new -nodes -subj /CN=${pair#*:} -keyout $name.key -out $name.csr
                if [ $v1 ]; then sign='req -x509v1 -config /dev/null'; else sign='x509 -req'; fi
                openssl $sign -in $name.csr -CA root.crt -CAkey root.key -out $name.crt
            done";
        run_shell(files.path(), script).await;
        let socket = execute_sql(&url, "SHOW unix_socket_directories").await;
        let port = server.address().await.port();
        let socket_url = format!("postgres://vesta@:{port}/vesta_e2e?host={socket}");
        let server = Self { _server: server, url, socket_url, files };
        server.install("root.crt", "root.crt").await;
        server.use_certificate("root").await;
        server.set("ssl_ca_file = 'root.crt'").await;
        server.set("ssl = on").await;
        server.allow_only("hostssl all all samenet trust").await;
        server
    }

    async fn install(&self, source: &str, target: &str) {
        let text = std::fs::read_to_string(self.files.path().join(source)).expect("OpenSSL wrote the file");
        write_server_file(&self.socket_url, target, &text).await;
    }

    async fn use_certificate(&self, name: &str) {
        self.install(&format!("{name}.crt"), "server.crt").await;
        self.install(&format!("{name}.key"), "server.key").await;
        self.reload().await;
    }

    async fn set(&self, setting: &str) {
        execute_sql(&self.socket_url, &format!("ALTER SYSTEM SET {setting}")).await;
        self.reload().await;
    }

    async fn allow_only(&self, rule: &str) {
        write_server_file(&self.socket_url, "pg_hba.conf", &format!("local all all trust\n{rule}")).await;
        self.reload().await;
    }

    async fn reload(&self) {
        let loaded_at = async || execute_sql(&self.socket_url, "SELECT pg_conf_load_time()").await;
        let before = loaded_at().await;
        execute_sql(&self.socket_url, "SELECT pg_reload_conf()").await;
        wait_until("the reload", async || loaded_at().await != before).await;
    }

    /// Connects with `query`, in which `$` is the directory of the files.
    async fn expect(&self, query: &str, outcome: Result<(), &str>) {
        let query = query.replace('$', &self.files.path().to_string_lossy());
        let output = migrate(&format!("{}?{query}", self.url), &[]).await;
        assert_eq!(output.code == Some(0), outcome.is_ok(), "{query}: {output:?}");
        assert!(output.stderr.contains(outcome.err().unwrap_or_default()), "{query}: {output:?}");
    }
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL, OpenSSL: tests/run --full extended"]
async fn version_1_certificate_encrypts_and_is_verified_once_reissued() {
    let database = TlsServer::start().await;
    let server = start_server_on_database(&database.url).await;
    database.use_certificate("server").await;
    for version in ["TLSv1.3", "TLSv1.2"] {
        database.set(&format!("ssl_max_protocol_version = '{version}'")).await;
        for query in ["sslmode=prefer", "sslmode=allow", "sslmode=require"] {
            database.expect(query, Ok(())).await;
        }
    }
    database.expect("sslmode=require&ssl_min_protocol_version=TLSv1.3", Err("TLS error")).await;
    for mode in ["require", "verify-ca", "verify-full"] {
        database.expect(&format!("sslmode={mode}&sslrootcert=$/root.crt"), Err("Reissue it")).await;
    }
    database.expect("sslmode=verify-full", Err("Reissue it")).await;

    // The running server started with a version 3 certificate.
    let disconnect = "SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE application_name = 'vesta'";
    execute_sql(&database.socket_url, disconnect).await;
    server.endpoints.add_user(&format!("juliet@{DOMAIN}")).await;
    assert!(server.endpoints.run_ctl_with_retry(&["user", "list", DOMAIN], "").await.contains("juliet"));

    let reissue = adapted_code_block("operators/storage/postgresql.md", "-extfile", &[("db.example.com", "localhost")]);
    run_shell(database.files.path(), &reissue).await;
    database.use_certificate("server").await;
    let verified = "sslmode=verify-full&sslrootcert=$/root.crt&host=localhost&hostaddr=127.0.0.1";
    database.expect(verified, Ok(())).await;
    // Each host is verified by its own name.
    let two_hosts = "sslmode=verify-full&sslrootcert=$/root.crt&hostaddr=127.0.0.1,127.0.0.1&host=a.invalid";
    database.expect(&format!("{two_hosts},localhost"), Ok(())).await;
    database.expect(&format!("{two_hosts},b.invalid"), Err("b.invalid")).await;
    database.expect("sslmode=verify-ca&sslrootcert=$/other.crt", Err("Set sslrootcert")).await;

    let revoke = r"printf '[ca]\ndefault_ca=ca\ndatabase=index\ncrlnumber=number\ndefault_md=sha256\n' >ca.cnf
        touch index; echo 01 >number; ca='openssl ca -config ca.cnf -cert root.crt -keyfile root.key -crldays 1'
        $ca -gencrl -out empty.crl; $ca -revoke server.crt; $ca -gencrl -out revoked.crl";
    run_shell(database.files.path(), revoke).await;
    database.expect(&format!("{verified}&sslcrl=$/empty.crl"), Ok(())).await;
    database.expect(&format!("{verified}&sslcrl=$/revoked.crl"), Err("Revoked")).await;
}

#[tokio::test]
#[ignore = "needs PostgreSQL, OpenSSL: tests/run --ci"]
async fn self_signed_certificates_client_certificates_and_url_forms_work() {
    let database = TlsServer::start().await;
    database.expect("sslmode=verify-ca&sslrootcert=$/root.crt", Ok(())).await;
    database.expect("sslmode=verify-full&sslrootcert=$/root.crt&host=localhost", Ok(())).await;
    database.expect("sslmode=verify-full&sslrootcert=$/root.crt", Err("subjectAltName")).await;
    database.expect("sslmode=verify-ca&sslrootcert=$/other.crt", Err("Set sslrootcert")).await;

    // Without system CAs, the built-in public ones remain.
    let url = format!("{}?sslmode=verify-full&ssl_min_protocol_version=TLSv1.3", database.url);
    let output = migrate(&url, &[("SSL_CERT_FILE", "/dev/null"), ("SSL_CERT_DIR", "")]).await;
    assert!(output.stderr.contains("UnknownIssuer"), "{output:?}");

    database.allow_only("hostssl all all samenet cert").await;
    database.expect("sslcert=$/client.crt&sslkey=$/client.key", Ok(())).await;
    database.expect("sslcert=$/client.crt&sslkey=$/missing", Err("cannot read sslkey")).await;

    database.allow_only("hostnossl all all samenet trust").await;
    database.expect("sslmode=prefer", Ok(())).await;
    for query in ["sslmode=require", "ssl=true"] {
        database.expect(query, Err("pg_hba.conf")).await;
    }

    execute_sql(&database.socket_url, "ALTER ROLE vesta PASSWORD 'a#b?c+d&e/'").await;
    database.allow_only("hostssl all all samenet scram-sha-256").await;
    let url = database.url.replace("vesta@", "vesta:a#b?c+d&e%2F@");
    for url in [
        format!("{url}?sslmode=require&channel_binding=require&connect_timeout=10"),
        url.replace("postgres:", "jdbc:postgresql:"),
        url.replace("127.0.0.1", "[::ffff:127.0.0.1]"),
        format!("{}&sslmode=verify-full", database.socket_url),
    ] {
        migrate(&url, &[]).await.expect_success();
    }
}

#[tokio::test]
#[ignore = "slow; needs PostgreSQL, OpenSSL: tests/run --full extended"]
async fn required_channel_binding_is_enforced() {
    let database = TlsServer::start().await;
    execute_sql(&database.socket_url, "ALTER ROLE vesta PASSWORD 'se\u{ad}cret'").await;
    let query = "channel_binding=require&password=secre%C2%ADt";
    for (rule, outcome) in [
        ("hostssl all all samenet trust", Err("SCRAM-SHA-256-PLUS")),
        ("hostssl all all samenet password", Err("SCRAM-SHA-256-PLUS")),
        ("hostnossl all all samenet scram-sha-256", Err("no pg_hba.conf entry")),
        ("host all all samenet scram-sha-256", Ok(())),
    ] {
        database.allow_only(rule).await;
        database.expect(query, outcome).await;
    }
    database.expect(&format!("{query}&sslmode=disable"), Err("needs TLS")).await;
    database.expect(&format!("{query}-typo"), Err("password authentication failed")).await;
    for signature in ["-sha384", "-sha512 -sigopt rsa_padding_mode:pss"] {
        let script = format!("openssl req -x509 -key server.key -subj /CN=localhost {signature} -out server.crt");
        run_shell(database.files.path(), &script).await;
        database.use_certificate("server").await;
        database.expect(query, Ok(())).await;
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL, OpenSSL: tests/run --ci"]
async fn home_directory_supplies_only_the_password_and_ignored_parameters_are_reported() {
    let database = TlsServer::start().await;
    execute_sql(&database.socket_url, "ALTER ROLE vesta PASSWORD 'secret'").await;
    database.allow_only("hostssl all all samenet scram-sha-256").await;
    let script = "mkdir .postgresql; cp other.crt .postgresql/root.crt; cp other.crt .postgresql/postgresql.crt
        umask 077; echo '127.0.0.1:*:*:vesta:secret' >.pgpass";
    run_shell(database.files.path(), script).await;
    let url = format!("{}?sslmode=require&host=localhost&hostaddr=127.0.0.1&require_auth=md5", database.url);
    let output = migrate(&url, &[("HOME", database.files.path().to_str().unwrap())]).await;
    assert!(output.code == Some(0) && output.stderr.contains("require_auth"), "{output:?}");
    database.expect("sslmode=&password=secret", Err("must be disable")).await;
}

//! Tests SASL GSSAPI against real KDCs, set up by the manual's steps.

use vesta_client::xmpp::ns;
use vesta_client::xmpp::sasl::encode_base64;
use vesta_tests::deployment::{Cluster, DOMAIN, PASSWORD, SingleServer};
use vesta_tests::http::fetch_metric;
use vesta_tests::manual::code_block;
use vesta_tests::pki::Ca;
use vesta_tests::process::{run_program, run_vesta};
use vesta_tests::sandbox;

use super::kdc::{KERBEROS_PASSWORD, Kdc, PAGE, TESTS_DIRECTORY};
use super::ldap::ldap_options;
use super::ownership::register;
use super::slapd::{Slapd, person_ldif};
use super::{login_outcome, user_config};
use crate::fixtures::{ctl_json, open_tls_stream, to_xml, wait_until};

#[tokio::test]
#[ignore = "needs Kerberos: tests/run --ci"]
async fn ticket_opens_only_its_users_account() {
    let kdc = Kdc::start_mit(&["ann", "Ann Lee", "İpek", "ann/admin"]).await;
    let server = SingleServer::start_with(&kdc.options()).await;
    let access = &server.endpoints;
    for (user, flags, expected) in [
        ("ann", "", "ann"),
        ("ann", "--sasl2 --authzid ann", "ann"),
        ("ann", "--sasl2 --fast", "ann"),
        ("ann", "--one-way --authzid ann@vesta.example", "ann"),
        ("ann", "--authzid ann@EXAMPLE.COM", "ann"),
        ("Ann Lee", "--authzid 'Ann Lee'", r"ann\20lee"),
        ("İpek", "", "i\u{307}pek"),
        ("ann", "--authzid ben", "invalid-authzid"),
        ("ann", "--sasl2 --authzid ann@other.example", "invalid-authzid"),
        ("ann", "--unsigned", "not-authorized"),
        ("ann/admin", "--authzid ann", "not-authorized"),
    ] {
        assert_eq!(kdc.log_in(access, user, flags).await, expected, "{user} {flags}");
    }
    let failures = "xmpp_server_authentications_total{result=\"Failure\"}";
    assert_eq!(fetch_metric(server.http_address, failures).await, Some(4));

    ctl_json(access, "user lock ann@vesta.example").await;
    assert_eq!(kdc.log_in(access, "ann", "").await, "account-disabled");
    wait_until("the login history", async || {
        let history = ctl_json(access, "user logins ann@vesta.example").await.to_string();
        ["GSSAPI", "success", "locked"].iter().all(|text| history.contains(text))
    })
    .await;

    // A token as large as Active Directory's largest ticket reaches the library.
    let (mut client, _) = open_tls_stream(user_config(access, "ann", "")).await;
    for token in [encode_base64(&vec![0x60; 48_000]), "=".into()] {
        client.send(&format!("<auth xmlns='{}' mechanism='GSSAPI'>{token}</auth>", ns::SASL)).await;
        assert!(to_xml(&client.receive_element().await).contains("not-authorized"));
    }

    ctl_json(access, "setting set authentication.kerberos.realms OTHER.EXAMPLE").await;
    wait_until("the realm to be foreign", async || kdc.log_in(access, "Ann Lee", "").await == "not-authorized").await;
}

#[tokio::test]
#[ignore = "needs Kerberos: tests/run --ci"]
async fn privileged_or_self_registered_account_needs_an_earlier_ticket_or_a_handover() {
    let kdc = Kdc::start_mit(&["ann", "ben", "boss"]).await;
    let mut options = kdc.options();
    options.overrides += "[modules.registration]\nenabled = true\nnew_accounts = true";
    let server = SingleServer::start_with(&options).await;
    let access = &server.endpoints;
    access.add_user("ann@vesta.example").await;
    access.add_user("boss@vesta.example").await;
    assert_eq!(kdc.log_in(access, "ann", "").await, "ann");
    ctl_json(access, "role grant ann@vesta.example administrator").await;
    ctl_json(access, "role grant boss@vesta.example administrator").await;
    assert!(register(access, "ben").await.contains("type='result'"));
    for user in ["ben", "boss"] {
        assert_eq!(kdc.log_in(access, user, "").await, "not-authorized", "{user}");
        ctl_json(access, &format!("user set-provider {user}@vesta.example kerberos")).await;
        assert_eq!(kdc.log_in(access, user, "").await, user);
        assert_eq!(login_outcome(&user_config(access, user, PASSWORD)).await, "not-authorized");
    }
    access.run_ctl_with_retry(&["user", "passwd", "boss@vesta.example"], PASSWORD).await;
    for user in ["ann", "boss"] {
        assert_eq!(kdc.log_in(access, user, "").await, user);
        assert!(login_outcome(&user_config(access, user, PASSWORD)).await.starts_with("SCRAM"));
    }
}

#[tokio::test]
#[ignore = "needs Kerberos: tests/run --ci"]
async fn kerberos_user_cannot_set_a_first_password() {
    let kdc = Kdc::start_mit(&["ann"]).await;
    let server = SingleServer::start_with(&kdc.options()).await;
    let access = &server.endpoints;
    let outcome = kdc.log_in(access, "ann", &format!("--set-password '{KERBEROS_PASSWORD}'")).await;
    assert!(outcome.contains("uses Kerberos"), "{outcome}");
    assert_eq!(login_outcome(&user_config(access, "ann", KERBEROS_PASSWORD)).await, "not-authorized");
    assert_eq!(ctl_json(access, "user show ann@vesta.example").await["provider"], "kerberos");
    wait_until("the diagnosis", async || {
        let findings = ctl_json(access, "user diagnose ann@vesta.example").await.to_string();
        findings.contains("needs-single-sign-on")
    })
    .await;
}

#[tokio::test]
#[ignore = "needs Kerberos: tests/run --ci"]
async fn imported_administrator_without_a_password_is_refused() {
    let kdc = Kdc::start_mit(&["ann", "boss"]).await;
    let server = SingleServer::start_with(&kdc.options()).await;
    let access = &server.endpoints;
    let export = kdc.path("users.xml");
    let config = kdc.path("vesta.toml");
    let host = format!("<host jid='{DOMAIN}'><user name='ann'/><user name='boss'/></host>");
    std::fs::write(&export, format!("<server-data xmlns='urn:xmpp:pie:0'>{host}</server-data>")).unwrap();
    std::fs::write(&config, format!("hosts = [{{ domain = '{DOMAIN}' }}]")).unwrap();
    let [data, config, export] = [&access.admin_data_directory, &config, &export].map(|it| it.to_str().unwrap());
    run_vesta(&["import", "xep0227", "--data", data, "--config", config, export], "").await.expect_success();
    ctl_json(access, "role grant boss@vesta.example administrator").await;
    assert_eq!(kdc.log_in(access, "ann", "").await, "ann");
    assert_eq!(kdc.log_in(access, "boss", "").await, "not-authorized");
}

#[tokio::test]
#[ignore = "needs Kerberos: tests/run --ci"]
async fn stale_keytab_bans_no_address() {
    let kdc = Kdc::start_mit(&["ann"]).await;
    let mut options = kdc.options();
    options.overrides += "[limits]\nfailed_logins = 2";
    let server = SingleServer::start_with(&options).await;
    let access = &server.endpoints;
    access.add_user("ann@vesta.example").await;
    kdc.run("kadmin.local addprinc -randkey xmpp/new").await;
    for _ in 0..3 {
        assert_eq!(kdc.log_in(access, "ann", "--service xmpp/new").await, "not-authorized");
    }
    assert!(login_outcome(&user_config(access, "ann", PASSWORD)).await.starts_with("SCRAM"));
}

#[tokio::test]
async fn malformed_realm_is_refused() {
    let server = SingleServer::start().await;
    for realms in [r#"["EXAMPLE.COM"]"#, "@EXAMPLE.COM", "*"] {
        let output = server.endpoints.run_ctl(&["setting", "set", "authentication.kerberos.realms", realms], "").await;
        assert!(output.stderr.contains("only names of realms"), "{realms}: {}", output.stderr);
    }
}

#[tokio::test]
#[ignore = "needs Kerberos: tests/run --ci"]
async fn keytab_changes_apply_at_once_and_failures_name_their_cause() {
    let kdc = Kdc::start_mit(&["ann", "ben"]).await;
    let mut server = SingleServer::start_with(&kdc.options()).await;
    let access = &server.endpoints;
    assert_eq!(kdc.log_in(access, "ann", "").await, "ann");
    // Kerberos's token header, followed by an empty AP-REQ.
    let token = encode_base64(b"\x60\x0f\x06\x09\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x01\x00\x6e\x00");
    let (mut client, _) = open_tls_stream(user_config(access, "ann", "")).await;
    client.send(&format!("<auth xmlns='{}' mechanism='GSSAPI'>{token}</auth>", ns::SASL)).await;
    server.process.wait_for_log("the ticket is malformed").await;

    kdc.run(&code_block(PAGE, "adds a new key")).await;
    for user in ["ann", "ben"] {
        assert_eq!(kdc.log_in(access, user, "").await, user);
    }
    kdc.run(&code_block(PAGE, "ktremove")).await;
    assert_eq!(kdc.log_in(access, "ann", "").await, "not-authorized");
    server.process.wait_for_log("ticket is likely out of date").await;

    for (service, with_key) in [("xmpp/chat.example.com/vesta.example", "ben"), ("HTTP/web", "not-authorized")] {
        let flags = format!("--service {service}");
        kdc.run(&format!("kadmin.local addprinc -randkey {service}")).await;
        assert_eq!(kdc.log_in(access, "ben", &flags).await, "not-authorized");
        server.process.wait_for_log(&format!("{service}@EXAMPLE.COM not found in keytab (ticket kvno")).await;
        kdc.run(&format!("kadmin.local ktadd -norandkey -k vesta.keytab {service}")).await;
        assert_eq!(kdc.log_in(access, "ben", &flags).await, with_key);
    }
    assert_eq!(kdc.log_in(access, "ben", "").await, "ben");

    let config = kdc.path("vesta.toml");
    std::fs::write(&config, kdc.options().overrides).unwrap();
    let check = async || run_vesta(&["config", "check", config.to_str().unwrap()], "").await;
    check().await.expect_success();
    for (damage, cause) in [
        ("rm vesta.keytab", "cannot read"),
        ("kadmin.local ktadd -k vesta.keytab HTTP/web", "has only HTTP/web@EXAMPLE.COM (kvno 2)"),
        ("truncate -s 20 vesta.keytab", "not a keytab"),
    ] {
        kdc.run(damage).await;
        let error = check().await.stderr;
        assert!(error.contains("authentication.kerberos.keytab_file") && error.contains(cause), "{error}");
    }
    assert_eq!(kdc.log_in(access, "ben", "").await, "temporary-auth-failure");
}

#[tokio::test]
#[ignore = "needs PostgreSQL, OpenLDAP, Kerberos: tests/run --ci"]
async fn directory_decides_who_gets_in_and_no_manager_accepts_a_replay() {
    let kdc = Kdc::start_mit(&["ann", "stranger"]).await;
    let directory = tempfile::tempdir().unwrap();
    let ca = Ca::new(directory.path(), "ca");
    let slapd = Slapd::start(&ca, &person_ldif("ann")).await;
    let kerberos = format!(
        "[authentication.kerberos]\nhostname = 'chat.example.com'\nkeytab_file = {:?}",
        kdc.path("vesta.keytab")
    );
    let mut options = ldap_options(&ca, &[format!("ldap://{}", slapd.ldap_address)], &kerberos);
    options.overrides = options.overrides.replace("['ldap', 'internal']", "['kerberos', 'ldap']");
    let cluster = Cluster::start_with(&options).await;
    let access = &cluster.endpoints;
    assert_eq!(kdc.log_in(access, "ann", "").await, "ann");
    assert_eq!(ctl_json(access, "user show ann@vesta.example").await["provider"], "ldap");
    assert_eq!(kdc.log_in(access, "stranger", "").await, "not-authorized");
    for (address, flags) in access.direct_tls_addresses.iter().zip(["--one-way", ""]) {
        assert_eq!(kdc.log_in(access, "ann", &format!("{flags} --replay-at {address}")).await, "not-authorized");
    }
    slapd.modify_entry("uid=ann", "changetype: delete").await;
    assert_eq!(kdc.log_in(access, "ann", "").await, "account-disabled");
}

#[tokio::test]
#[ignore = "slow; needs Kerberos, Java: tests/run --full directory"]
async fn smack_logs_in_with_javas_kerberos() {
    let classpath = run_program(format!("{TESTS_DIRECTORY}/suites/interop/classpath"), &[]).await;
    let kdc = Kdc::start_mit(&["ann"]).await;
    let server = SingleServer::start_with(&kdc.options()).await;
    let address = server.endpoints.starttls_addresses[0];
    std::fs::write(kdc.path("hosts"), format!("{} chat.example.com\n", address.ip())).unwrap();
    let java = format!("java -Djdk.net.hosts.file=hosts -classpath '{}'", classpath.trim());
    let command = format!("{java} interop.KerberosLogin chat.example.com {} {DOMAIN}", address.port());
    assert_eq!(kdc.run_as("ann", &command).await, "GSSAPI ann@vesta.example");
}

#[test]
#[ignore = "slow; needs root, Kerberos, ActiveDirectory: tests/run --full directory"]
fn active_directory_user_in_a_thousand_groups_logs_in() {
    sandbox::run(async {
        let kdc = Kdc::start_samba().await;
        kdc.run(&format!("samba-tool user create Ann {KERBEROS_PASSWORD}")).await;
        let ann = "CN=Ann,CN=Users,DC=example,DC=com";
        kdc.run(&format!("/usr/bin/python3 '{TESTS_DIRECTORY}/support/clients/kerberos/add_groups.py' {ann} 1000"))
            .await;
        kdc.kinit("Ann").await;
        let server = SingleServer::start_with(&kdc.options()).await;
        assert_eq!(kdc.log_in(&server.endpoints, "Ann", "--ticket-bytes-min 8000").await, "ann");
    });
}

//! Tests the names, attributes and result codes in which directories differ. OpenLDAP stands in for FreeIPA and LLDAP.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use vesta_tests::deployment::{DOMAIN, SingleServer};
use vesta_tests::manual::code_block;
use vesta_tests::pki::Ca;
use vesta_tests::player::TestClient;

use super::ldap::{ldap_options, ldap_user_config, listed_names, plain_login, start_synchronized, synchronize};
use super::slapd::{BASE_DN, Slapd, group_ldif, person_ldif};
use super::{assert_closed_with, login_outcome, user_config};
use crate::fixtures::{ctl_json, wait_until};

/// Forwards LDAP, and replaces the result "invalid credentials" by `code`.
async fn replace_bind_results(listener: TcpListener, server: SocketAddr, code: Arc<AtomicU8>) {
    const REFUSED_BIND: [u8; 5] = [0x61, 7, 0x0a, 1, 49];
    let mut tasks = JoinSet::new();
    loop {
        let (mut from_client, mut to_client) = listener.accept().await.expect("a connection").0.into_split();
        let (mut from_server, mut to_server) = TcpStream::connect(server).await.expect("a connection").into_split();
        tasks.spawn(async move { tokio::io::copy(&mut from_client, &mut to_server).await.map(drop) });
        let code = code.clone();
        let mut buffer = vec![0; 4096];
        tasks.spawn(async move {
            while let length @ 1.. = from_server.read(&mut buffer).await? {
                if let Some(start) = buffer[..length].windows(5).position(|it| it == REFUSED_BIND) {
                    buffer[start + 4] = code.load(Ordering::SeqCst);
                }
                to_client.write_all(&buffer[..length]).await?;
            }
            Ok(())
        });
    }
}

#[tokio::test]
#[ignore = "needs OpenLDAP: tests/run --ci"]
async fn refused_bind_does_not_affect_other_logins() {
    let directory = tempfile::tempdir().unwrap();
    let ca = Ca::new(directory.path(), "ca");
    let slapd = Slapd::start(&ca, &["ann", "ben"].map(person_ldif).concat()).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let code = Arc::new(AtomicU8::new(49));
    let urls = [format!("ldap://{}", listener.local_addr().unwrap())];
    let _proxy = JoinSet::from_iter([replace_bind_results(listener, slapd.ldap_address, code.clone())]);
    let server = SingleServer::start_with(&ldap_options(&ca, &urls, "starttls = false")).await;
    for (result, name, expected) in [
        (64, "typo", "not-authorized"),
        (1, "nobody", "not-authorized"),
        (34, "ben", "not-authorized"),
        (80, "ben", "temporary-auth-failure"),
    ] {
        code.store(result, Ordering::SeqCst);
        assert_eq!(login_outcome(&user_config(&server.endpoints, name, "wrong")).await, expected, "{result}");
        assert_eq!(login_outcome(&ldap_user_config(&server.endpoints, "ann")).await, "PLAIN", "{result}");
    }
}

#[tokio::test]
#[ignore = "needs OpenLDAP: tests/run --ci"]
async fn directory_names_are_escaped() {
    let directory = tempfile::tempdir().unwrap();
    let ca = Ca::new(directory.path(), "ca");
    let entries = ["Ann Lee", "o'neil"].map(person_ldif).concat() + &group_ldif("Staff", ["uid=ann lee", "uid=o'neil"]);
    let slapd = Slapd::start(&ca, &entries).await;
    let urls = [format!("ldap://{}", slapd.ldap_address)];
    let server =
        start_synchronized(&ldap_options(&ca, &urls, "shared_groups = ['Staff']\nroles.viewer = ['Staff']")).await;
    let access = &server.endpoints;
    let password = "Ann Lee's password";
    for command in ["role list", "group show vesta.example Staff"] {
        assert_eq!(listed_names(access, command).await, [r"ann\20lee", r"o\27neil"]);
    }
    assert!(plain_login(access, "ann lee", password).await.starts_with("<success"));
    // The directory ignores extra spaces, which must not give one user several accounts.
    for name in [r"ann\20\20lee", r"\20ann\20lee", r"ann\5c20lee"] {
        assert!(plain_login(access, name, password).await.contains("not-authorized"), "{name}");
    }
    access.run_ctl(&["ldap", "test", DOMAIN, "--user", "ann lee", "--password"], password).await.expect_success();
    let mut ann = TestClient::new_online("ann", user_config(access, r"ann\20lee", password)).await;
    slapd.modify_entry("uid=ann lee", "changetype: delete").await;
    synchronize(access).await;
    assert_closed_with(&mut ann, "disabled").await;

    // Release 0.1.1 needs names to be escaped in the directory.
    slapd.modify_entry("uid=o'neil", "changetype: modify\nadd: uid\nuid: pat\\20neil").await;
    assert!(plain_login(access, r"pat\20neil", "o'neil's password").await.starts_with("<success"));
}

#[tokio::test]
#[ignore = "needs OpenLDAP: tests/run --ci"]
async fn compat_tree_primary_groups_and_expiry_are_understood() {
    let directory = tempfile::tempdir().unwrap();
    let ca = Ca::new(directory.path(), "ca");
    let extended =
        |entry: String| entry.replace("objectClass:", "gidNumber: 700\nobjectClass: extensibleObject\nobjectClass:");
    let entries = [
        ["ann", "ben", "cleo"].map(person_ldif).map(extended).concat(),
        extended(group_ldif("Staff", ["uid=ann"])),
        format!("dn: cn=compat,{BASE_DN}\nobjectClass: applicationProcess\ncn: compat\n\n"),
        (person_ldif("ann") + &group_ldif("Staff", ["uid=ann"])).replace(BASE_DN, &format!("cn=compat,{BASE_DN}")),
    ];
    let slapd = Slapd::start(&ca, &entries.concat()).await;
    let schema = "dn: cn=kerberos,cn=schema,cn=config\nobjectClass: olcSchemaConfig\n\
        olcAttributeTypes: ( 2.999.1 NAME 'krbLastPwdChange' SYNTAX 1.3.6.1.4.1.1466.115.121.1.24 )\n\
        olcAttributeTypes: ( 2.999.2 NAME 'krbPrincipalExpiration' SYNTAX 1.3.6.1.4.1.1466.115.121.1.24 )";
    slapd.apply("cn=config", schema).await;
    let urls = [format!("ldap://{}", slapd.ldap_address)];
    let server = start_synchronized(&ldap_options(&ca, &urls, "shared_groups = ['*']")).await;
    let access = &server.endpoints;
    assert_eq!(synchronize(access).await["problems"], json!([]));
    assert_eq!(listed_names(access, "group show vesta.example Staff").await, ["ann", "ben", "cleo"]);
    // As after an upgrade, the first value of the attribute is no change.
    let mut cleo = TestClient::new_online("cleo", ldap_user_config(access, "cleo")).await;
    slapd
        .modify_entry("uid=cleo", "changetype: modify\nadd: krbLastPwdChange\nkrbLastPwdChange: 20190101000000Z")
        .await;
    synchronize(access).await;
    cleo.ping().await;
    for (name, attribute, value, reason) in [
        ("ann", "shadowExpire", "1", "disabled"),
        ("ben", "krbPrincipalExpiration", "20200101000000Z", "disabled"),
        ("cleo", "krbLastPwdChange", "20200101000000Z", "password has been changed"),
        ("cleo", "shadowLastChange", "20000", "password has been changed"),
        ("cleo", "krbLastPwdChange", "20210101000000Z", "password has been changed"),
    ] {
        let mut client = TestClient::new_online(name, ldap_user_config(access, name)).await;
        slapd
            .modify_entry(
                &format!("uid={name}"),
                &format!("changetype: modify\nreplace: {attribute}\n{attribute}: {value}"),
            )
            .await;
        synchronize(access).await;
        assert_closed_with(&mut client, reason).await;
    }
}

#[tokio::test]
async fn explicit_key_overrides_the_preset_even_with_its_default_value() {
    let server = SingleServer::start().await;
    let person = "(objectClass=person)";
    let user = "(&(objectCategory=person)(objectClass=user))";
    for (command, filter, attribute) in [
        ("ldap configure vesta.example --preset active-directory", user, "sAMAccountName"),
        ("ldap configure vesta.example --preset lldap", person, "uid"),
        ("ldap configure vesta.example --preset active-directory --username-attribute uid", user, "uid"),
        ("setting set authentication.ldap.user_filter (objectClass=person)", person, "uid"),
    ] {
        ctl_json(&server.endpoints, command).await;
        wait_until(command, async || {
            let shown = ctl_json(&server.endpoints, "ldap show vesta.example").await;
            shown["user_filter"] == filter && shown["username_attribute"] == attribute
        })
        .await;
    }
}

#[tokio::test]
#[ignore = "needs OpenLDAP: tests/run --ci"]
async fn manual_makes_openldap_record_password_changes() {
    let directory = tempfile::tempdir().unwrap();
    let ca = Ca::new(directory.path(), "ca");
    let slapd = Slapd::start(&ca, &person_ldif("ann")).await;
    let server = start_synchronized(&ldap_options(&ca, &[format!("ldap://{}", slapd.ldap_address)], "")).await;
    let access = &server.endpoints;
    let steps = async || access.run_ctl(&["ldap", "test", DOMAIN], "").await.expect_success();
    assert!(steps().await.contains("ppolicy"));
    let mut ann = TestClient::new_online("ann", ldap_user_config(access, "ann")).await;
    slapd.apply("cn=config", &code_block("operators/accounts/ldap.md", "ppolicy")).await;
    slapd.modify_entry("uid=ann", "changetype: modify\nreplace: userPassword\nuserPassword: another").await;
    synchronize(access).await;
    assert_closed_with(&mut ann, "password has been changed").await;
    assert!(!steps().await.contains("ppolicy"));
}

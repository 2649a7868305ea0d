//! Tests the synchronization with a directory that returns only some of its entries.

use serde_json::json;
use vesta_tests::deployment::{DOMAIN, Options};
use vesta_tests::http::fetch_metric;
use vesta_tests::manual::adapted_code_block;
use vesta_tests::pki::Ca;
use vesta_tests::player::TestClient;
use vesta_tests::poll_until;

use super::ldap::{ldap_options, ldap_user_config, listed_names, start_synchronized, synchronize};
use super::slapd::{BASE_DN, SERVICE_PASSWORD, Slapd, group_ldif, person_ldif};
use super::{assert_closed_with, login_outcome};
use crate::fixtures::ctl_json;

const PAGE: &str = "operators/accounts/ldap.md";

fn people(count: usize) -> String {
    (0..count).map(|number| person_ldif(&format!("u{number}"))).collect()
}

fn replace_members(name: &str) -> String {
    format!("changetype: modify\nreplace: member\nmember: uid={name},{BASE_DN}")
}

#[tokio::test]
#[ignore = "needs OpenLDAP: tests/run --ci"]
async fn manual_works_beyond_the_size_limit_of_stock_openldap() {
    let directory = tempfile::tempdir().unwrap();
    let ca = Ca::new(directory.path(), "ca");
    let password_file = directory.path().join("password");
    std::fs::write(&password_file, SERVICE_PASSWORD).unwrap();
    let names = (0..500)
        .map(|it| format!("g{it}"))
        .chain(["Sales", "Engineering", "Contractors", "Chat Admins"].map(Into::into));
    let groups = String::from_iter(names.map(|name| group_ldif(&name, ["uid=u502"])));
    let slapd = Slapd::start(&ca, &(people(503) + &person_ldif("zoe") + &groups)).await;
    let connection = adapted_code_block(
        PAGE,
        "preset = \"openldap\"",
        &[
            ("ldap.example.com", &slapd.ldaps_address.to_string()),
            ("/etc/vesta/corporate-ca.pem", ca.certificate_path.to_str().unwrap()),
            ("/etc/vesta/ldap-password", password_file.to_str().unwrap()),
            ("dc=example,dc=com", BASE_DN),
        ],
    );
    let groups = adapted_code_block(PAGE, "shared_groups", &[("[authentication.ldap]", ""), ("example.com", DOMAIN)]);
    let server = start_synchronized(&Options::with_overrides(&(connection + &groups))).await;
    let access = &server.endpoints;
    let mut leaver = TestClient::new_online("leaver", ldap_user_config(access, "u501")).await;
    ctl_json(access, "room create sales@rooms.vesta.example --owner u501@vesta.example").await;
    slapd.modify_entry("uid=u501", "changetype: delete").await;
    for group in ["cn=Sales", "cn=Chat Admins"] {
        slapd.modify_entry(group, &replace_members("zoe")).await;
    }
    let report = synchronize(access).await;
    assert_eq!((&report["users"], &report["problems"]), (&json!(503), &json!([])));
    assert_closed_with(&mut leaver, "disabled").await;
    for command in ["role list", "group show vesta.example Sales"] {
        assert_eq!(listed_names(access, command).await, ["zoe"]);
    }

    let steps = access.run_ctl(&["ldap", "test", DOMAIN], "").await.expect_success();
    assert!(steps.contains("size limit of 500") && steps.contains("olcLimits"), "{steps}");
    slapd.apply("cn=config", &adapted_code_block(PAGE, "olcLimits", &[("dc=example,dc=com", BASE_DN)])).await;
    let steps = access.run_ctl(&["ldap", "test", DOMAIN], "").await.expect_success();
    assert!(steps.contains("read 503 users and 504 groups") && !steps.contains("limit"), "{steps}");
}

#[tokio::test]
#[ignore = "needs OpenLDAP: tests/run --ci"]
async fn access_ends_if_the_server_refuses_every_listing() {
    let directory = tempfile::tempdir().unwrap();
    let ca = Ca::new(directory.path(), "ca");
    let slapd = Slapd::start(&ca, &(people(30) + &group_ldif("Staff", ["uid=u1", "uid=u2"]))).await;
    let limit = "dn: olcDatabase={1}mdb,cn=config\nchangetype: modify\nadd: olcLimits\nolcLimits: users size.unchecked=10 size.prtotal=disabled";
    slapd.apply("cn=config", limit).await;
    let urls = [format!("ldap://{}", slapd.ldap_address)];
    let server = start_synchronized(&ldap_options(&ca, &urls, "shared_groups = ['Staff']")).await;
    let access = &server.endpoints;
    assert_eq!(listed_names(access, "group show vesta.example Staff").await, ["u1", "u2"]);
    let mut stayer = TestClient::new_online("stayer", ldap_user_config(access, "u1")).await;
    let mut leaver = TestClient::new_online("leaver", ldap_user_config(access, "u2")).await;
    slapd.modify_entry("uid=u2", "changetype: delete").await;
    assert!(synchronize(access).await["problems"].to_string().contains("olcLimits"));
    assert_closed_with(&mut leaver, "disabled").await;
    assert_eq!(listed_names(access, "group show vesta.example Staff").await, ["u1"]);
    stayer.ping().await;
}

#[tokio::test]
#[ignore = "needs OpenLDAP: tests/run --ci"]
async fn mass_removal_waits_for_confirmation() {
    let directory = tempfile::tempdir().unwrap();
    let ca = Ca::new(directory.path(), "ca");
    let groups = group_ldif("Staff", (0..7).map(|it| format!("uid=u{it}"))) + &group_ldif("Admins", ["uid=u0"]);
    let mut primary = Slapd::start(&ca, &(people(7) + &groups)).await;
    let replica = Slapd::start(&ca, "").await;
    let urls = [&primary, &replica].map(|it| format!("ldap://{}", it.ldap_address));
    let server =
        start_synchronized(&ldap_options(&ca, &urls, "shared_groups = ['Staff']\nroles.administrator = ['Admins']"))
            .await;
    let access = &server.endpoints;
    let counts = async || {
        [
            listed_names(access, "group show vesta.example Staff").await.len(),
            listed_names(access, "role list").await.len(),
        ]
    };
    let wait_for_metric = async |expected| {
        let read = async || fetch_metric(server.http_address, "vesta_ldap_pending_removals").await;
        poll_until("the metric", async || read().await.filter(|it| *it == expected)).await;
    };
    let mut admin = TestClient::new_online("admin", ldap_user_config(access, "u0")).await;

    primary.process.kill().await;
    assert_eq!(login_outcome(&ldap_user_config(access, "u0")).await, "not-authorized");
    let report = synchronize(access).await;
    assert_eq!((&report["disabled"], &report["pending_removal"]["users"]), (&json!(0), &json!(7)));
    assert!(ctl_json(access, "cluster problems").await.to_string().contains("directory-removal"));
    wait_for_metric(16).await;

    // The users arrive before the groups, so the removal is no longer the reported one.
    replica.apply(BASE_DN, &people(7)).await;
    assert!(access.run_ctl(&["ldap", "confirm", DOMAIN], "").await.stderr.contains("has changed"));
    assert_eq!(counts().await, [7, 1]);
    replica.apply(BASE_DN, &groups).await;
    assert_eq!(synchronize(access).await["problems"], json!([]));
    wait_for_metric(0).await;
    admin.ping().await;

    // One user's access ends while a group's loss of members waits.
    replica.modify_entry("cn=Staff", &replace_members("u0")).await;
    replica.modify_entry("uid=u6", "changetype: delete").await;
    let report = synchronize(access).await;
    assert_eq!((&report["disabled"], counts().await), (&json!(1), [7, 1]));
    let id = report["pending_removal"]["id"].as_str().unwrap();
    let command =
        adapted_code_block(PAGE, "ldap confirm", &[("vesta ctl ", ""), ("example.com", DOMAIN), ("3f9c01d27ab4", id)]);
    ctl_json(access, command.trim()).await;
    assert_eq!(counts().await, [1, 1]);

    for number in 0..5 {
        replica.modify_entry(&format!("uid=u{number}"), "changetype: delete").await;
    }
    assert_eq!(synchronize(access).await["disabled"], 0);
    assert_eq!(ctl_json(access, &format!("ldap confirm {DOMAIN}")).await["disabled"], 5);
    assert_closed_with(&mut admin, "disabled").await;
    assert_eq!(counts().await, [0, 0]);
}

#[tokio::test]
#[ignore = "needs OpenLDAP: tests/run --ci"]
async fn replica_without_groups_does_not_revoke_the_only_administrator() {
    let directory = tempfile::tempdir().unwrap();
    let ca = Ca::new(directory.path(), "ca");
    let groups = ["Admins", "Staff"].map(|name| group_ldif(name, ["uid=u0"])).concat();
    let mut primary = Slapd::start(&ca, &(people(2) + &groups)).await;
    let replica = Slapd::start(&ca, &people(2)).await;
    let urls = [&primary, &replica].map(|it| format!("ldap://{}", it.ldap_address));
    let server = start_synchronized(&ldap_options(&ca, &urls, "roles.administrator = ['Admins']")).await;
    let access = &server.endpoints;
    primary.process.kill().await;
    assert_eq!(synchronize(access).await["pending_removal"]["roles"], 1);
    assert_eq!(listed_names(access, "role list").await, ["u0"]);
    replica.apply(BASE_DN, &groups).await;
    assert_eq!(synchronize(access).await["problems"], json!([]));

    replica.modify_entry("cn=Admins", "changetype: delete").await;
    synchronize(access).await;
    assert!(listed_names(access, "role list").await.is_empty(), "one deleted group is no mass removal");
}

#[tokio::test]
#[ignore = "needs OpenLDAP: tests/run --ci"]
async fn role_is_revoked_while_a_mass_removal_waits() {
    let directory = tempfile::tempdir().unwrap();
    let ca = Ca::new(directory.path(), "ca");
    let groups = group_ldif("Staff", (0..7).map(|it| format!("uid=u{it}")))
        + &group_ldif("Inner", ["uid=u0", "uid=u1"])
        + &group_ldif("Admins", ["cn=Inner"]);
    let slapd = Slapd::start(&ca, &(people(7) + &groups)).await;
    let urls = [format!("ldap://{}", slapd.ldap_address)];
    let keys = "shared_groups = ['Staff']\nroles.administrator = ['Admins']";
    let server = start_synchronized(&ldap_options(&ca, &urls, keys)).await;
    let access = &server.endpoints;
    slapd.modify_entry("cn=Staff", "changetype: delete").await;
    let pending = synchronize(access).await["pending_removal"].take();
    assert_eq!(pending["groups"], 1);
    slapd.modify_entry("cn=Inner", &replace_members("u0")).await;
    assert_eq!(synchronize(access).await["pending_removal"], pending);
    assert_eq!(listed_names(access, "role list").await, ["u0"]);

    slapd.modify_entry("cn=Inner", "changetype: delete").await;
    synchronize(access).await;
    assert_eq!(listed_names(access, "role list").await, ["u0"], "an unfilled replica may lack a nested group");
}

#[tokio::test]
#[ignore = "needs OpenLDAP: tests/run --ci"]
async fn withheld_password_date_ends_no_session() {
    let directory = tempfile::tempdir().unwrap();
    let ca = Ca::new(directory.path(), "ca");
    let slapd =
        Slapd::start(&ca, &people(1).replace("objectClass:", "objectClass: extensibleObject\nobjectClass:")).await;
    let schema = "dn: cn=windows,cn=schema,cn=config\nobjectClass: olcSchemaConfig\n\
        olcAttributeTypes: ( 2.999.1 NAME 'pwdLastSet' SYNTAX 1.3.6.1.4.1.1466.115.121.1.27 )\n\
        olcAttributeTypes: ( 2.999.2 NAME 'userAccountControl' SYNTAX 1.3.6.1.4.1.1466.115.121.1.27 )";
    slapd.apply("cn=config", schema).await;
    let modify = async |change: &str| slapd.modify_entry("uid=u0", &format!("changetype: modify\n{change}")).await;
    modify("add: userAccountControl\nuserAccountControl: 512\n-\nadd: pwdLastSet\npwdLastSet: 1").await;
    let server = start_synchronized(&ldap_options(&ca, &[format!("ldap://{}", slapd.ldap_address)], "")).await;
    let access = &server.endpoints;
    let mut client = TestClient::new_online("client", ldap_user_config(access, "u0")).await;
    for change in ["delete: pwdLastSet", "add: pwdLastSet\npwdLastSet: 1", "delete: pwdLastSet"] {
        modify(change).await;
        assert_eq!(synchronize(access).await["updated"], 0);
        TestClient::new_online("second", ldap_user_config(access, "u0")).await;
        client.ping().await;
    }
    modify("add: pwdLastSet\npwdLastSet: 2").await;
    synchronize(access).await;
    assert_closed_with(&mut client, "password has been changed").await;
}

#[tokio::test]
#[ignore = "needs OpenLDAP: tests/run --ci"]
async fn names_with_irregular_lower_case_log_in() {
    let directory = tempfile::tempdir().unwrap();
    let ca = Ca::new(directory.path(), "ca");
    let names = ["İrem", "ΟΔΟΣ", "Νίκος"];
    let slapd = Slapd::start(&ca, &names.map(|it| person_ldif(it).replace("mail:", "description:")).concat()).await;
    let server = start_synchronized(&ldap_options(&ca, &[format!("ldap://{}", slapd.ldap_address)], "")).await;
    for name in names {
        TestClient::new_online(name, ldap_user_config(&server.endpoints, name)).await.ping().await;
    }
}

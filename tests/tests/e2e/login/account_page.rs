//! Tests the account page with a user from OpenLDAP.

use vesta_tests::pki::Ca;

use super::slapd::{BASE_DN, SERVICE_PASSWORD, Slapd, person_ldif};
use crate::web::account::Browser;

#[tokio::test]
#[ignore = "needs OpenLDAP: tests/run --ci"]
async fn a_directory_user_changes_only_what_the_directory_does_not_manage() {
    let directory = tempfile::tempdir().unwrap();
    let ca = Ca::new(directory.path(), "ca");
    let slapd = Slapd::start(&ca, &["ann", "ben lee"].map(person_ldif).concat()).await;
    let (_server, mut browser) = Browser::with_server(&format!(
        "authentication.providers = ['ldap', 'internal']\nauthentication.ldap = {{ urls = ['ldap://{}'], ca_file = {:?}, \
         base_dn = '{BASE_DN}', bind_dn = 'cn=vesta,{BASE_DN}', bind_password = '{SERVICE_PASSWORD}' }}",
        slapd.ldap_address, ca.certificate_path
    ))
    .await;
    for (password, status) in [("", 401), ("wrong", 401), ("ann's password", 303)] {
        assert_eq!(browser.post("login", &format!("account=ann&password={password}")).await.status(), status);
    }
    for (action, status) in [
        ("profile&nickname=Annie", 303),
        ("profile&name=The Prince", 400),
        ("password&new_password=another&repeated=another", 403),
        ("recovery&recovery_email=ann@home.example", 403),
        ("delete&understood=on", 403),
        ("export", 200),
    ] {
        assert_eq!(browser.submit("", &format!("{action}&password=ann's password")).await.status(), status, "{action}");
    }
    slapd.modify_entry("uid=ann", "changetype: modify\nreplace: cn\ncn: Ann Montague").await;
    browser.post("login", "account=ann&password=ann's password").await;
    let profile = browser.text("").await;
    assert!(profile.contains("value=\"Ann Montague\" readonly") && profile.contains("Annie"), "{profile}");
    assert!(browser.text("password").await.contains("Change your password there"));
    assert_eq!(browser.post("login", "account=Ben Lee&password=ben lee's password").await.status(), 303);
    assert!(browser.text("").await.contains("ben lee Capulet"));
}

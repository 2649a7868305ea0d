//! Tests logins against Samba as an Active Directory domain controller. Its ports are fixed, so it runs in a network
//! namespace.

use std::os::unix::fs::PermissionsExt;

use vesta_tests::deployment::{DOMAIN, Options, SingleServer};
use vesta_tests::manual::adapted_code_block;
use vesta_tests::pki::Ca;
use vesta_tests::player::TestClient;
use vesta_tests::process::{run_program, system_program};
use vesta_tests::sandbox;

use super::ldap::{listed_names, synchronize};
use super::{assert_closed_with, login_outcome, user_agent, user_config};
use crate::fixtures::{ctl_json, start_program, wait_for_listener, wait_until};

const PASSWORD: &str = "Passw0rd of Verona";
/// Denies authenticated users the property set User-Account-Restrictions.
const HIDE_ACCOUNT_STATE: &str = "(OD;;RP;4c164200-20c0-11d0-a768-00aa006e0529;;AU)";

#[test]
#[ignore = "slow; needs root, ActiveDirectory: tests/run --full directory"]
fn users_nested_groups_and_disabled_accounts_work() {
    sandbox::run(async {
        let directory = tempfile::tempdir().unwrap();
        let ca = Ca::new(directory.path(), "ca");
        let path = directory.path().display().to_string();
        ca.issue_for_loopback(directory.path());
        std::fs::set_permissions(format!("{path}/server.key"), std::fs::Permissions::from_mode(0o600)).unwrap();
        let config = format!("{path}/dc/etc/smb.conf");
        let path_options = ["pid directory", "ncalrpc dir", "winbindd socket directory", "log file"]
            .map(|name| format!("{name}={path}/{}", name.replace(' ', "-")));
        let tls = [
            format!("tls keyfile={path}/server.key"),
            format!("tls certfile={path}/server.pem"),
            format!("tls cafile={path}/ca.pem"),
        ];
        let settings: Vec<_> = path_options.iter().chain(&tls).map(|setting| format!("--option={setting}")).collect();
        let target = format!("--targetdir={path}/dc");
        let provision = [
            "domain",
            "provision",
            "--realm=VERONA.EXAMPLE",
            "--domain=VERONA",
            "--host-name=dc",
            "--dns-backend=NONE",
            "--adminpass",
            PASSWORD,
            &target,
        ];
        run_program("samba-tool", &Vec::from_iter(provision.into_iter().chain(settings.iter().map(String::as_str))))
            .await;
        let tool = async |arguments: &[&str]| {
            run_program("samba-tool", &[arguments, &["--configfile", &config]].concat()).await
        };
        for name in ["ann", "ben", "vesta"] {
            tool(&["user", "create", name, PASSWORD, "--given-name", name, "--surname", "Capulet"]).await;
        }
        for (group, members) in [("Sales", "ben"), ("Staff", "ann,Sales")] {
            tool(&["group", "add", group]).await;
            tool(&["group", "addmembers", group, members]).await;
        }
        let arguments = [
            "--foreground",
            "--no-process-group",
            "--debug-stdout",
            "--model=single",
            "--option=server services=ldap",
            "--configfile",
            &config,
        ];
        let _samba = start_program("samba", &system_program("samba"), &arguments, &directory.path().join("log"));
        wait_for_listener("Samba", "127.0.0.1:636").await;

        let password_file = format!("{path}/password");
        std::fs::write(&password_file, PASSWORD).unwrap();
        let options = |url: &str, extra_settings: &str| {
            let example = adapted_code_block(
                "operators/accounts/ldap.md",
                "preset = \"active-directory\"",
                &[
                    ("ldaps://dc1.example.com", url),
                    ("ldaps://dc2.example.com", url),
                    ("/etc/vesta/corporate-ca.pem", ca.certificate_path.to_str().unwrap()),
                    ("/etc/vesta/ldap-password", &password_file),
                    ("vesta@example.com", "vesta@verona.example"),
                    ("dc=example,dc=com", "dc=verona,dc=example"),
                ],
            );
            Options::with_overrides(&format!("{example}sync_interval = '1s'\n{extra_settings}"))
        };
        let principals = "username_attribute = 'userPrincipalName'\nusername_suffix = '@verona.example'";
        // Unlike Microsoft's global catalog, Samba's has all attributes.
        let by_principal = SingleServer::start_with(&options("ldap://localhost:3268", principals)).await;
        assert_eq!(login_outcome(&user_config(&by_principal.endpoints, "ann", PASSWORD)).await, "PLAIN");
        let groups = "shared_groups = ['Staff']\nroles.viewer = ['Domain Users']";
        let server = SingleServer::start_with(&options("ldaps://localhost", groups)).await;
        let access = &server.endpoints;
        assert_eq!(login_outcome(&user_config(access, "ann", "wrong")).await, "not-authorized");
        wait_until("the synchronization", async || {
            ctl_json(access, &format!("ldap status {DOMAIN}")).await["groups"] == 1
        })
        .await;
        assert_eq!(ctl_json(access, "user roster ann@vesta.example").await["items"][0]["contact"], "ben@vesta.example");
        assert_eq!(ctl_json(access, "user profile ben@vesta.example").await["name"], "ben Capulet");
        assert!(listed_names(access, "role list").await.contains(&"ann".into()));
        access.run_ctl(&["ldap", "test", DOMAIN], "").await.expect_success();

        let phone = user_config(access, "ann", PASSWORD).with_device(user_agent("phone"));
        let mut ann = TestClient::new_online("ann", phone.clone()).await;
        let mut ben = TestClient::new_online("ben", user_config(access, "ben", PASSWORD)).await;
        tool(&["user", "disable", "ben"]).await;
        assert_closed_with(&mut ben, "disabled").await;
        assert_eq!(login_outcome(&user_config(access, "ben", PASSWORD)).await, "not-authorized");
        tool(&["user", "enable", "ben"]).await;
        assert_eq!(login_outcome(&user_config(access, "ben", PASSWORD)).await, "PLAIN");
        tool(&["user", "setpassword", "ann", "--newpassword", "An0ther password"]).await;
        assert_closed_with(&mut ann, "password has been changed").await;
        assert_eq!(login_outcome(&vesta_client::Config { password: "".into(), ..phone }).await, "not-authorized");

        let mut ben = TestClient::new_online("ben", user_config(&by_principal.endpoints, "ben", PASSWORD)).await;
        tool(&["user", "setexpiry", "ben", "--days", "0"]).await;
        assert_closed_with(&mut ben, "disabled").await;

        let dn = "CN=ann Capulet,CN=Users,DC=verona,DC=example";
        tool(&["dsacl", "set", "--objectdn", dn, "--sddl", HIDE_ACCOUNT_STATE]).await;
        let problems = synchronize(access).await["problems"].to_string();
        assert!(problems.contains("userAccountControl") && problems.contains(dn), "{problems}");
    });
}

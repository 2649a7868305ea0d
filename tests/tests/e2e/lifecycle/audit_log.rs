//! An erasure replaces every spelling of an address in the URIs of the audit log.

use super::search::Database;
use crate::identity::site::Site;

/// Texts, and what an erasure leaves of them. `X` stands for the pseudonym.
const SPELLINGS: [(&str, &str); 9] = [
    ("xmpp:zelda@vesta.example", "xmpp:X"),
    ("XMPP:Zelda@Vesta.example?message", "XMPP:X?message"),
    ("xmpp:zelda@vesta.example/laptop?message", "xmpp:X/(erased)?message"),
    ("xmpp:%7Aelda@vesta.example", "xmpp:X"),
    ("xmpp://ben@vesta.example/zelda@vesta.example", "xmpp://ben@vesta.example/X"),
    ("https://app.example/users/zelda@vesta.example/card", "https://app.example/users/X/card"),
    ("https://app.example/?to=zelda%40vesta.example%2Flaptop&a=1", "https://app.example/?to=X&a=1"),
    ("mailto:zelda@vesta.example,xmpp:zelda@vesta.example", "mailto:X,xmpp:X"),
    ("xmpp:zelda@vesta.example.org", "xmpp:zelda@vesta.example.org"),
];

#[tokio::test]
#[ignore = "slow: tests/run --full extended"]
async fn erasure_replaces_the_address_in_uris() {
    for is_from_earlier_release in [false, true] {
        let site = Site::start().await;
        let database = Database::Sqlite(site.server.endpoints.admin_data_directory.join("vesta.db"));
        let zelda = site.register("zelda").await;
        for (text, _) in SPELLINGS {
            // A refused command is audited too.
            site.server.endpoints.run_ctl(&["setting", "set", "modules.contact_addresses.admin", text], "").await;
        }
        if is_from_earlier_release {
            database.query("UPDATE audit_log SET subjects = '[]' WHERE command = 'setting.set'").await;
            database.query("DELETE FROM backfills").await;
        }
        site.erase(&zelda).await;
        let pseudonym = database.query("SELECT input ->> 'account' FROM audit_log WHERE command = 'user.erase'").await;
        let sql = "SELECT input ->> 'value' FROM audit_log WHERE input LIKE '%contact_addresses%' ORDER BY id";
        let texts = Vec::from_iter(database.query(sql).await.iter().map(|it| it.replace(&pseudonym[0], "X")));
        assert_eq!(texts, SPELLINGS.map(|(_, erased)| erased));
    }
}

//! Gives the name of a removed account to its next owner, the *heir*.

use vesta_tests::deployment::{DOMAIN, PASSWORD};
use vesta_tests::process::run_vesta;

use crate::fixtures::{wait_until, write_file};
use crate::identity::site::{Site, User};

pub const ANN: &str = "ann@vesta.example";
/// The heir's own correspondent.
pub const EVE: &str = "eve@vesta.example";

/// How the heir gets the name.
#[derive(Clone, Copy, PartialEq)]
pub enum Origin {
    New,
    /// The heir's account is older than the removed one.
    Renamed,
    Imported,
}

impl Origin {
    pub const ALL: [Self; 3] = [Self::New, Self::Renamed, Self::Imported];

    /// Removes Ann, and returns her heir. `older` is the account that a rename gives the name.
    pub async fn replace(self, site: &Site, ann: &User, mut older: User) -> User {
        site.remove(ann).await;
        match self {
            Self::New => site.register("ann").await,
            Self::Renamed => {
                site.rename(&mut older, "ann").await;
                older
            }
            Self::Imported => {
                import_heir(site).await;
                site.log_in(ANN).await
            }
        }
    }
}

/// Imports Ann, and Eve with two messages from her.
pub async fn import_heir(site: &Site) {
    let messages = ["own-1", "own-2"].map(|text| {
        format!(
            "<result xmlns='urn:xmpp:mam:2' id='{text}'><forwarded xmlns='urn:xmpp:forward:0'>\
             <delay xmlns='urn:xmpp:delay' stamp='2020-01-01T00:00:00Z'/>\
             <message xmlns='jabber:client' type='chat' from='{ANN}/pc' to='{EVE}' id='{text}'><body>{text}</body></message>\
             </forwarded></result>"
        )
    });
    let archive = format!("<archive xmlns='urn:xmpp:pie:0#mam'>{}</archive>", messages.concat());
    let users =
        format!("<user name='eve' password='{PASSWORD}'>{archive}</user><user name='ann' password='{PASSWORD}'/>");
    let xml = format!("<server-data xmlns='urn:xmpp:pie:0'><host jid='{DOMAIN}'>{users}</host></server-data>");
    let file = write_file(site.server.directory(), "heir.xml", &xml);
    let data = site.server.endpoints.admin_data_directory.to_str().expect("a plain path");
    // An import skips a name until its removal is complete.
    wait_until("the import", async || {
        run_vesta(&["import", "xep0227", &file, "--data", data], "").await;
        site.server.endpoints.run_ctl(&["user", "show", ANN], "").await.code == Some(0)
    })
    .await;
}

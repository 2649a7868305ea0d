//! The table's columns for a name's next owner, who is new, renamed or imported. The search cannot tell two owners
//! apart, so these tests use what a removal has left, and check that it stays the earlier owner's.

use serde_json::Value;
use vesta_tests::deployment::{DOMAIN, Options};

use super::scene::publish;
use super::search::Database;
use super::succession::{ANN, EVE, Origin, import_heir};
use crate::fixtures::account_jid;
use crate::identity::site::{ROOM, Site, UNARCHIVED_ROOM, User, assert_shows};

const PUBSUB: &str = "pubsub.vesta.example";

/// The site after the removal of the first Ann, and the arrival of her heir.
struct Succession {
    site: Site,
    heir: User,
    /// The first Ann's correspondent.
    ben: User,
    eve: User,
}

async fn can_publish(user: &mut User, id: &str) -> bool {
    user.request("set", PUBSUB, &publish("news", id, "<note xmlns='urn:example'/>")).await.contains("type='result'")
}

/// The heir's own data, which a rename or an import brings along.
async fn write_own_data(heir: &mut User) {
    heir.write(EVE, "own-1").await;
    heir.write(EVE, "own-2").await;
    assert!(can_publish(heir, "own").await);
}

impl Succession {
    async fn start(origin: Origin) -> Self {
        let site = Site::start_with(Options::with_overrides("modules.strangers.allowed_domains = []")).await;
        site.ctl("setting set modules.strangers.enabled false").await;
        site.ctl(&format!("pubsub create {PUBSUB} news --publish-model open")).await;
        let mut olga = site.register("olga").await;
        if origin != Origin::Imported {
            site.register("eve").await;
        }
        let [mut ann, mut ben] = site.occupants(ROOM, ["ann", "ben"]).await;
        if origin == Origin::Renamed {
            write_own_data(&mut olga).await;
        }
        ann.write(&ben.jid, "inherited").await;
        ann.write(ROOM, "posted").await;
        ann.invite(ROOM, &account_jid("olga"), "invited").await;
        assert!(can_publish(&mut ann, "inherited").await);
        site.ctl(&format!("room affiliation {UNARCHIVED_ROOM} {ANN} outcast")).await;
        let mut heir = origin.replace(&site, &ann, olga).await;
        match origin {
            Origin::New => write_own_data(&mut heir).await,
            Origin::Renamed => {}
            Origin::Imported => assert!(can_publish(&mut heir, "own").await),
        }
        let mut eve = site.log_in(EVE).await;
        eve.news().await;
        ben.news().await;
        Self { site, heir, ben, eve }
    }

    /// Leaves the database as a rename by release 0.1.3 does: without the time of the rename, and without marks.
    async fn forget_tenure(&self, keeps_audit_log: bool) {
        let database = Database::Sqlite(self.site.server.endpoints.admin_data_directory.join("vesta.db"));
        database.query("UPDATE account_ids SET named_at = NULL").await;
        database.query("UPDATE log_entries SET stanza = CAST(replace(stanza, '<tenure ', '<unused ') AS BLOB)").await;
        if !keeps_audit_log {
            database.query("DELETE FROM audit_log").await;
        }
    }

    /// The heir is a stranger to the first Ann's correspondent, but not to its own.
    async fn check_strangers(&mut self) {
        let Self { site, heir, ben, eve } = self;
        site.ctl("setting set modules.strangers.enabled true").await;
        heir.write(&ben.jid, "unknown").await;
        heir.write(EVE, "known").await;
        assert_shows(&(ben.news().await + &eve.news().await), &["known"], &["unknown"]);
        site.ctl("setting set modules.strangers.enabled false").await;
    }

    async fn check_retractions(&mut self) {
        let Self { heir, ben, eve, .. } = self;
        heir.retract(&ben.jid, "inherited").await;
        // A retraction also replaces the first version of a corrected message.
        heir.correct(&ben.jid, "inherited", "correction").await;
        heir.retract(&ben.jid, "correction").await;
        heir.retract(EVE, "own-1").await;
        ben.news().await;
        eve.news().await;
        assert_shows(&ben.archive("").await, &["inherited"], &["correction"]);
        assert_shows(&eve.archive("").await, &["own-2"], &["own-1"]);
    }

    async fn check_items(&mut self) {
        assert!(!can_publish(&mut self.heir, "inherited").await);
    }

    async fn check_rooms(&mut self) {
        let Self { site, heir, ben, .. } = self;
        heir.join(UNARCHIVED_ROOM, "heir").await;
        assert!(heir.news().await.contains("<forbidden"), "the ban has ended");
        site.join(heir, ROOM, "heir").await;
        heir.retract(ROOM, "posted").await;
        assert_shows(&ben.archive(ROOM).await, &["posted"], &[]);
        assert_shows(&site.export(heir).await, &[], &["posted"]);
    }

    /// A rename takes the heir's data along, and leaves the first Ann's.
    async fn check_rename(&mut self) {
        let Self { site, heir, ben, eve } = self;
        site.rename(heir, "anna").await;
        assert!(!eve.archive("").await.contains(ANN));
        let archive = ben.archive("").await;
        assert!(archive.contains(&format!("from='{ANN}/")), "{archive}");
        assert!(!can_publish(heir, "inherited").await);
        site.rename(heir, "ann").await;
    }

    async fn check_erasure(&mut self) {
        let Self { site, heir, ben, eve } = self;
        assert!(can_publish(heir, "own").await);
        site.erase(heir).await;
        assert_shows(&(ben.archive("").await + &eve.archive("").await), &["inherited"], &["own-2", "known"]);
        let items = site.ctl(&format!("--json pubsub items {DOMAIN} news")).await;
        assert!(items.contains("\"inherited\"") && !items.contains("\"own\""), "{items}");
    }
}

async fn check_succession(origin: Origin) {
    let mut succession = Box::pin(Succession::start(origin)).await;
    succession.check_strangers().await;
    succession.check_retractions().await;
    succession.check_items().await;
    succession.check_rename().await;
    succession.check_retractions().await;
    succession.check_rooms().await;
    succession.check_erasure().await;
}

#[tokio::test]
async fn new_owner_inherits_nothing() {
    Box::pin(check_succession(Origin::New)).await;
}

#[tokio::test]
async fn renamed_owner_inherits_nothing() {
    Box::pin(check_succession(Origin::Renamed)).await;
}

#[tokio::test]
#[ignore = "slow: tests/run --full extended"]
async fn imported_owner_inherits_nothing() {
    Box::pin(check_succession(Origin::Imported)).await;
}

/// Without a rename in between, the heir's data still has the marks that its arrival has written.
#[tokio::test]
#[ignore = "slow: tests/run --full extended"]
async fn erasure_of_a_next_owner_deletes_only_its_own_data() {
    for origin in Origin::ALL {
        Box::pin(Succession::start(origin)).await.check_erasure().await;
    }
}

#[tokio::test]
#[ignore = "slow: tests/run --full extended"]
async fn owner_renamed_by_an_earlier_release_inherits_nothing() {
    for keeps_audit_log in [true, false] {
        let mut succession = Box::pin(Succession::start(Origin::Renamed)).await;
        succession.forget_tenure(keeps_audit_log).await;
        succession.check_items().await;
        let Succession { site, heir, ben, eve } = &mut succession;
        site.ctl("setting set modules.strangers.enabled true").await;
        heir.write(&ben.jid, "unknown").await;
        assert_shows(&ben.news().await, &[], &["unknown"]);
        site.ctl("setting set modules.strangers.enabled false").await;
        heir.retract(&ben.jid, "inherited").await;
        heir.write(EVE, "later").await;
        eve.news().await;
        ben.news().await;
        site.erase(heir).await;
        assert_shows(&(ben.archive("").await + &eve.archive("").await), &["inherited"], &["own-1", "own-2", "later"]);
    }
}

#[tokio::test]
async fn owner_renamed_by_an_earlier_release_takes_only_its_own_messages_to_another_name() {
    let mut succession = Box::pin(Succession::start(Origin::Renamed)).await;
    succession.forget_tenure(true).await;
    succession.check_rename().await;
    succession.check_retractions().await;
}

#[tokio::test]
#[ignore = "slow: tests/run --full extended"]
async fn directed_presence_to_an_earlier_owner_does_not_count_for_the_next() {
    for origin in Origin::ALL {
        let site = Site::start_with(Options::with_overrides("modules.strangers.allowed_domains = []")).await;
        site.ctl("setting set modules.strangers.enabled true").await;
        let olga = site.register("olga").await;
        let mut ann = site.register("ann").await;
        let mut ben = site.register("ben").await;
        let mut cat = site.register("cat").await;
        let presence_to_ann = format!("<presence to='{ANN}'/>");
        for user in [&mut ben, &mut cat] {
            user.send(&presence_to_ann).await;
        }
        ann.write(&ben.jid, "invited").await;
        assert_shows(&ben.news().await, &["invited"], &[]);

        let mut heir = origin.replace(&site, &ann, olga).await;
        heir.write(&ben.jid, "unknown").await;
        assert_shows(&ben.news().await, &[], &["unknown"]);
        ben.send(&presence_to_ann).await;
        heir.write(&ben.jid, "known").await;
        assert_shows(&ben.news().await, &["known"], &[]);

        site.ctl("setting set modules.strangers.enabled false").await;
        for (user, status) in [(&mut cat, "for-the-first"), (&mut ben, "for-the-heir")] {
            user.send(&format!("<presence type='unavailable'><status>{status}</status></presence>")).await;
        }
        assert_shows(&heir.news().await, &["for-the-heir"], &["for-the-first"]);
    }
}

#[tokio::test]
async fn login_just_before_a_removal_is_not_the_next_owners_activity() {
    let site = Site::start().await;
    let ann = site.register("ann").await;
    site.remove(&ann).await;
    site.server.endpoints.add_user(ANN).await;
    site.ctl(&format!("analytics refresh {DOMAIN}")).await;
    let heir: Value = serde_json::from_str(&site.ctl(&format!("--json user show {ANN}")).await).expect("JSON");
    assert_eq!(heir["last_seen"], Value::Null, "{heir}");
}

#[tokio::test]
async fn rename_does_not_make_an_account_new() {
    let site = Site::start().await;
    import_heir(&site).await;
    site.ctl("setting set modules.new_accounts.strangers_per_day 1").await;
    let mut ann = site.log_in(ANN).await;
    site.rename(&mut ann, "anna").await;
    for name in ["ben", "cat"] {
        let mut stranger = site.register(name).await;
        ann.write(&stranger.jid, "hello").await;
        assert_shows(&stranger.news().await, &["hello"], &[]);
    }
}

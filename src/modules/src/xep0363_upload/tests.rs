//! Tests of HTTP upload slots.

use vesta_engine::engine::AdminCommand;
use vesta_engine::testing::{Actor, World};

use crate::transcript::{assert_iq_response, call_service, online_users, text_between, world};

const SERVICE: &str = "upload.example.com";

fn world_with_uploads(extra_config: &str) -> World {
    world(&format!("[upload]\nurl = 'https://files.example.com/'\n{extra_config}"))
}

#[track_caller]
fn request_slot(user: &Actor<'_>, attributes: &str, pattern: &str) -> String {
    let payload = format!("<request xmlns='urn:xmpp:http:upload:0' {attributes}/>");
    assert_iq_response(user, "get", SERVICE, &payload, pattern)
}

/// A slot for `a b.png` of 100 bytes, as a connection manager sees it.
struct Slot<'w> {
    world: &'w World,
    token: String,
    signature: String,
    owner: String,
    id: String,
}

impl<'w> Slot<'w> {
    fn new(world: &'w World, user: &Actor<'_>) -> Self {
        let slot = request_slot(user, "filename='a b.png' size='100' content-type='image/png'", "/a%20b.png? <get");
        let token = text_between(&slot, "https://files.example.com/upload/example.com/", '/').to_owned();
        let signature = text_between(&slot, ".png?", '\'').to_owned();
        let file = resolve_token(world, &token, &signature);
        let file = file.split_once("<file").unwrap().1;
        let [owner, id] = ["owner='", "id='"].map(|name| text_between(file, name, '\'').to_owned());
        Self { world, token, signature, owner, id }
    }

    fn send_file_request(&self, verb: &str, attributes: &str) -> String {
        let request = format!("<{verb} xmlns='urn:vesta:upload' id='{}' {attributes}/>", self.id);
        let response = call_service(self.world, &format!("{}@{SERVICE}", self.owner), &request);
        match response.split_once("<error") {
            Some((_, error)) => text_between(error, "><", ' ').to_owned(),
            None => "ok".into(),
        }
    }

    fn claim(&self, attempt: &str) -> String {
        self.send_file_request("claim", &format!("attempt='{attempt}' name='a b.png' size='100' type='IMAGE/png; x=y'"))
    }

    fn upload(&self) {
        assert_eq!([self.claim("1"), self.send_file_request("stored", "attempt='1'")], ["ok", "ok"]);
    }

    /// Plays a connection manager's sweep of the slot's folder. `during` runs between its two requests.
    fn sweep(&self, during: impl FnOnce()) {
        let list = call_service(self.world, &format!("{}@{SERVICE}", self.owner), "<list xmlns='urn:vesta:upload'/>");
        during();
        let kept = list.matches("<file ").count();
        assert_eq!(self.send_file_request("swept", &format!("kept='{kept}'")), "ok");
    }

    fn get_file(&self) -> String {
        self.send_file_request("get", "name='a b.png'")
    }
}

fn resolve_token(world: &World, token: &str, signature: &str) -> String {
    call_service(
        world,
        SERVICE,
        &format!("<resolve xmlns='urn:vesta:upload' token='{token}' signature='{signature}'/>"),
    )
}

#[test]
fn service_announces_its_size_limit() {
    let world = world_with_uploads("");
    let [romeo] = online_users(&world, ["romeo"]);
    world.forget_received();
    let payload = "<query xmlns='http://jabber.org/protocol/disco#items'/>";
    assert_iq_response(&romeo, "get", "example.com", payload, SERVICE);
    let info = "<query xmlns='http://jabber.org/protocol/disco#info'/>";
    assert_iq_response(&romeo, "get", SERVICE, info, "category='store' max-file-size 104857600");
}

#[test]
fn slot_allows_only_one_upload() {
    let world = world_with_uploads("");
    let [romeo] = online_users(&world, ["romeo"]);
    world.forget_received();
    let slot = Slot::new(&world, &romeo);
    assert_eq!(slot.send_file_request("claim", "attempt='1' name='a b.png' size='101'"), "not-acceptable");
    assert_eq!(
        slot.send_file_request("claim", "attempt='1' name='a b.png' size='100' type='text/html'"),
        "not-acceptable"
    );
    assert_eq!([slot.claim("failed"), slot.claim("failed"), slot.claim("other")], ["ok", "ok", "conflict"]);
    assert_eq!([slot.get_file(), slot.send_file_request("release", "attempt='failed'")], ["item-not-found", "ok"]);
    slot.upload();
    assert_eq!(
        [slot.claim("2"), slot.send_file_request("release", "attempt='1'"), slot.get_file()],
        ["conflict", "conflict", "ok"]
    );
    assert_eq!(slot.send_file_request("get", "name='a b.html'"), "item-not-found");
}

#[test]
fn token_hides_the_owner_and_cannot_be_altered() {
    let world = world_with_uploads("");
    let [romeo] = online_users(&world, ["romeo"]);
    world.forget_received();
    let Slot { token, signature, owner, .. } = Slot::new(&world, &romeo);
    assert!(!token.contains(&owner));
    for at in [0, 40, 95] {
        let mut altered = token.clone();
        altered.replace_range(at..=at, if &token[at..=at] == "0" { "1" } else { "0" });
        assert!(resolve_token(&world, &altered, &signature).contains("item-not-found"));
    }
    for wrong in ["", &token[64..], "é"] {
        assert!(resolve_token(&world, &token, wrong).contains("item-not-found"));
    }
}

#[test]
fn invalid_requests_are_refused() {
    let world = world_with_uploads("file_bytes_max = 1000");
    let [romeo] = online_users(&world, ["romeo"]);
    world.forget_received();
    request_slot(&romeo, "filename='a' size='1001'", "not-acceptable file-too-large >1000<");
    for attributes in ["filename='..' size='1'", "filename='../a' size='1'", "size='1'", "filename='a' size='-1'"] {
        request_slot(&romeo, attributes, "bad-request");
    }
    request_slot(&romeo, "filename='a' size='1' content-type='a&#10;b: c'", "bad-request");
}

#[test]
fn slots_and_files_expire_and_an_unused_slot_frees_the_quota() {
    let world = world_with_uploads("account_bytes_max = 250\nkeep_seconds = 1000");
    let [romeo] = online_users(&world, ["romeo"]);
    world.forget_received();
    let file = Slot::new(&world, &romeo);
    let unused = Slot::new(&world, &romeo);
    file.upload();
    request_slot(&romeo, "filename='a' size='100'", "resource-constraint <retry");
    world.advance(301_000);
    assert_eq!([unused.claim("1"), file.get_file()], ["item-not-found", "ok"]);
    request_slot(&romeo, "filename='a' size='100'", "<slot");
    world.advance(700_000);
    assert_eq!(file.get_file(), "item-not-found");
}

#[test]
fn expired_file_counts_until_a_sweep_has_deleted_it() {
    let world = world_with_uploads("account_bytes_max = 250\nkeep_seconds = 1000");
    let [romeo] = online_users(&world, ["romeo"]);
    world.forget_received();
    let first = Slot::new(&world, &romeo);
    first.upload();
    world.advance(500_000);
    Slot::new(&world, &romeo).upload();
    world.advance(501_000);
    let refusal = request_slot(&romeo, "filename='a' size='100'", "resource-constraint clean-up");
    assert!(!refusal.contains("<retry"), "{refusal}");
    // The second file expires during the sweep, which therefore has not deleted it.
    first.sweep(|| world.advance(500_000));
    request_slot(&romeo, "filename='a' size='200'", "resource-constraint");
    first.sweep(|| ());
    request_slot(&romeo, "filename='a' size='200'", "<slot");
}

#[test]
fn files_are_removed_with_their_account() {
    let world = world_with_uploads("");
    let [romeo] = online_users(&world, ["romeo"]);
    world.forget_received();
    let slot = Slot::new(&world, &romeo);
    slot.upload();
    let list = || call_service(&world, &format!("{}@{SERVICE}", slot.owner), "<list xmlns='urn:vesta:upload'/>");
    assert!(list().contains(&slot.id));
    world.administer("romeo@example.com", AdminCommand::Remove).unwrap();
    assert_eq!(slot.get_file(), "item-not-found");
    assert!(!list().contains(&slot.id));
}

#[test]
fn folder_is_due_from_an_expiry_or_removal_until_it_is_swept() {
    let world = world_with_uploads("keep_seconds = 1000");
    let [romeo] = online_users(&world, ["romeo"]);
    world.forget_received();
    let file = Slot::new(&world, &romeo);
    let _unused = Slot::new(&world, &romeo);
    file.upload();
    let is_due = || call_service(&world, SERVICE, "<due xmlns='urn:vesta:upload'/>").contains(&file.owner);
    let is_due_after_sweep = |kept: u64| {
        assert_eq!(file.send_file_request("swept", &format!("kept='{kept}'")), "ok");
        is_due()
    };
    assert!(!is_due());
    world.advance(301_000);
    assert_eq!([is_due(), is_due_after_sweep(2), is_due_after_sweep(1)], [true, true, false]);
    world.advance(700_000);
    Slot::new(&world, &romeo).upload();
    assert!(is_due());
    file.sweep(|| ());
    assert!(!is_due());
    world.administer("romeo@example.com", AdminCommand::Remove).unwrap();
    assert_eq!([is_due(), is_due_after_sweep(1), is_due_after_sweep(0)], [true, true, false]);
}

//! Tests rooms whose leaders are killed, hand over leadership or lose their links while all occupants send messages (P5).

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use prometheus_client::encoding::text::encode;
use prometheus_client::registry::Registry;
use vesta_engine::Store;
use vesta_modules::xep0045_muc::Rooms;
use vesta_modules::xep0313_archive;
use vesta_wire::SessionId;
use vesta_wire::ids::shard_of;
use vesta_xmpp::payload::muc::status::Status;
use vesta_xmpp::payload::muc::user::User;
use vesta_xmpp::{BareJid, Envelope, FullJid, MessageType, PresenceType, StanzaType};

use super::manager::{Manager, printed};
use super::resumption::DIGEST;
use super::world::{NAMES, SHARDS, World, shard, soon};
use crate::cluster::shards::{hand_over, set_acting};

/// A room with one occupant per test account, spread over two connection managers.
struct Talk {
    world: World,
    room: BareJid,
    managers: [Manager; 2],
    /// Each occupant's manager index, session and count of sent messages.
    occupants: Vec<(usize, SessionId, usize)>,
}

impl Talk {
    /// Sets up a room that Verona leads. The occupants' accounts are spread over all three routers.
    async fn begin() -> Self {
        let modules: Vec<Arc<dyn vesta_engine::module::Module>> =
            vec![Arc::new(Rooms::new(&Default::default(), &Default::default()))];
        let world = World::with_modules(modules).await;
        let managers = [Manager::attach(&world, "cm-1").await, Manager::attach(&world, "cm-2").await];
        let jid = |number: u32| BareJid::parse(&format!("room{number}@rooms.example.com")).expect("a JID");
        let is_at_verona = |room: &BareJid| world.leader(shard_of(room.as_str(), SHARDS)) == Some(NAMES[0]);
        let room = (0..1000).map(jid).find(is_at_verona).expect("Verona leads a shard");
        let mut talk = Self { world, room, managers, occupants: Vec::new() };
        for name in NAMES {
            for account in talk.world.accounts_at(name).await {
                talk.enter(&account).await;
            }
        }
        // Until all managers have been notified of a join, the next leader would process it again.
        talk.settle().await;
        talk
    }

    async fn enter(&mut self, account: &BareJid) {
        let at = self.occupants.len() % 2;
        let manager = &mut self.managers[at];
        let session = manager.online(account, "phone").await;
        enter(manager, session, &self.room).await;
        if self.occupants.is_empty() {
            configure(manager, session, &self.room, "").await;
        }
        self.occupants.push((at, session, 0));
    }

    /// Makes every occupant send `count` messages.
    fn all_say(&mut self, count: usize) {
        for _ in 0..count {
            for (number, (at, session, said)) in self.occupants.iter_mut().enumerate() {
                let (room, id) = (&self.room, format!("{number}-{said}"));
                let xml = format!("<message type='groupchat' id='{id}' to='{room}'><body>!</body></message>");
                self.managers[*at].says(*session, &xml);
                *said += 1;
            }
        }
    }

    /// Changes an occupant's presence.
    fn shows(&mut self, occupant: usize, show: &str) {
        let (at, session, _) = self.occupants[occupant];
        let presence = format!("<presence to='{}'><show>{show}</show></presence>", self.address(occupant));
        self.managers[at].says(session, &presence);
    }

    /// The occupant's JID in the room.
    fn address(&self, occupant: usize) -> FullJid {
        let (at, session, _) = self.occupants[occupant];
        let nick = self.managers[at].jid(session).local().expect("a localpart");
        self.room.with_resource(nick).expect("a nick")
    }

    /// Lets both managers receive frames until the links are quiet.
    async fn settle(&mut self) {
        let [one, other] = &mut self.managers;
        let quiet = Duration::from_secs(2);
        tokio::join!(one.take_frames_for(quiet), other.take_frames_for(quiet));
    }

    /// The number of fan-out copies sent over links in the whole cluster.
    fn copies(&self) -> u64 {
        let of_router = |name| {
            let (mut registry, mut text) = (Registry::default(), String::new());
            self.world.router(name).metrics.register(&mut registry);
            encode(&mut text, &registry).expect("writing to a string cannot fail");
            let value = text.lines().find_map(|line| line.strip_prefix("vesta_router_stanzas_spread_copies_total "));
            value.and_then(|value| value.parse::<u64>().ok()).expect("the metric exists")
        };
        NAMES.into_iter().map(of_router).sum()
    }

    /// Asserts that every occupant's latest presence from `occupant` contains `show`.
    fn all_see(&mut self, occupant: usize, show: &str) {
        let address = self.address(occupant);
        for (at, session, _) in &self.occupants {
            let inbox = self.managers[*at].take_inbox(*session);
            let of_occupant = |it: &&Envelope| it.from.as_ref().is_some_and(|from| *from == *address);
            let last = inbox.iter().rfind(of_occupant).map(printed).expect("the occupant's presence has arrived");
            assert!(last.contains(show), "{last}");
        }
    }

    fn unaccepted(&self) -> usize {
        self.occupants.iter().map(|(at, session, _)| self.managers[*at].unaccepted(*session)).sum()
    }

    /// Asserts that every occupant received every message once, all in the same order and in each sender's order, and that nobody was seen
    /// to leave.
    async fn end(mut self) {
        soon("everything is accepted", async {
            while self.unaccepted() > 0 {
                self.settle().await;
            }
        })
        .await;
        self.settle().await;
        let mut first: Option<Vec<String>> = None;
        for (at, session, _) in &self.occupants {
            let mut heard = Vec::new();
            for stanza in self.managers[*at].take_inbox(*session) {
                assert!(!is_farewell(&stanza), "{}", printed(&stanza));
                if matches!(stanza.kind, StanzaType::Message(_)) {
                    heard.push(stanza.id.as_deref().unwrap_or_default().to_owned());
                }
            }
            let first = first.get_or_insert_with(|| heard.clone());
            assert_eq!(heard, *first, "all occupants receive the same messages");
        }
        let heard = first.expect("there are occupants");
        for (number, (.., said)) in self.occupants.iter().enumerate() {
            let prefix = format!("{number}-");
            let own: Vec<_> = heard.iter().filter_map(|id| id.strip_prefix(&prefix)?.parse::<usize>().ok()).collect();
            assert_eq!(own, (0..*said).collect::<Vec<_>>(), "of occupant {number}");
        }
    }
}

/// Makes a session join a room, creating the room if necessary.
pub(super) async fn enter(manager: &mut Manager, session: SessionId, room: &BareJid) {
    let nick = manager.jid(session).local().expect("a localpart");
    let join = "<x xmlns='http://jabber.org/protocol/muc'/>";
    let presence = format!("<presence to='{room}/{nick}'>{join}</presence>");
    manager.says(session, &presence);
    manager.until(session, |stanza| stanza.kind == StanzaType::Message(MessageType::Groupchat)).await;
}

/// Submits the room's configuration form with these fields, as the room's creator.
pub(super) async fn configure(manager: &mut Manager, session: SessionId, room: &BareJid, fields: &str) {
    let form = format!("<x xmlns='jabber:x:data' type='submit'>{fields}</x>");
    let query = format!("<query xmlns='http://jabber.org/protocol/muc#owner'>{form}</query>");
    manager.says(session, &format!("<iq type='set' id='c' to='{room}'>{query}</iq>"));
    manager.until(session, |stanza| stanza.id.as_deref() == Some("c")).await;
}

fn is_farewell(stanza: &Envelope) -> bool {
    stanza.kind == StanzaType::Presence(PresenceType::Unavailable)
}

#[tokio::test(start_paused = true)]
async fn room_messages_arrive_once_and_in_one_order_when_the_leader_is_killed() {
    let mut talk = Talk::begin().await;
    for _ in 0..3 {
        talk.all_say(5);
        // Start the delivery, so that the leader dies in the middle of it.
        for manager in &mut talk.managers {
            manager.take_frame().await;
        }
    }
    talk.world.kill(NAMES[0]);
    talk.all_say(5);
    talk.end().await;
}

#[tokio::test(start_paused = true)]
async fn room_traffic_continues_during_leadership_transfer() {
    let mut talk = Talk::begin().await;
    for name in [NAMES[0], NAMES[1]] {
        talk.all_say(5);
        hand_over(&talk.world.router(name)).await;
        talk.all_say(5);
    }
    talk.end().await;
}

/// P1: a message is not accepted while an occupant's manager refuses it because the manager expects a later leader of the occupant's shard.
#[tokio::test(start_paused = true)]
async fn room_message_refused_by_a_manager_is_delivered_by_the_next_leader() {
    let mut talk = Talk::begin().await;
    let leader = |shard| talk.world.leader(shard);
    let at_padua = talk.occupants.iter().filter(|(_, session, _)| leader(session.shard) == Some(NAMES[1]));
    for (at, session, _) in at_padua {
        talk.managers[*at].foresees(session.shard);
    }
    talk.all_say(2);
    talk.settle().await;
    talk.world.kill(NAMES[1]);
    talk.end().await;
}

/// P1: a message is not accepted while a manager is briefly unreachable and only the leader of an occupant's shard holds the message.
#[tokio::test(start_paused = true)]
async fn room_message_for_an_unreachable_manager_is_delivered_by_the_next_leader() {
    let mut talk = Talk::begin().await;
    talk.world.wires.cut("cm-1");
    talk.all_say(2);
    talk.settle().await;
    talk.world.kill(NAMES[1]);
    talk.world.wires.heal("cm-1");
    talk.end().await;
}

/// P5: a leaderless shard delays the sender by at most ten seconds. Its occupants receive every message once it has a leader.
#[tokio::test(start_paused = true)]
async fn room_messages_wait_for_leaderless_occupant_shards() {
    let mut talk = Talk::begin().await;
    talk.settle().await;
    let padua = talk.world.router(NAMES[1]);
    let held = padua.held_shards();
    held.iter().for_each(|leading| set_acting(&padua, leading, false));
    // Verona leads the first occupant's shard, as it does the room's.
    let (at, session, said) = &mut talk.occupants[0];
    let xml = format!("<message type='groupchat' id='0-{said}' to='{}'><body>!</body></message>", talk.room);
    talk.managers[*at].says(*session, &xml);
    *said += 1;
    soon("the speaker is answered", async {
        while talk.unaccepted() > 0 {
            talk.settle().await;
        }
    })
    .await;
    held.iter().for_each(|leading| set_acting(&padua, leading, true));
    talk.end().await;
}

/// P3: a partitioned leader still has an old presence to broadcast after the next leader has broadcast a newer one.
#[tokio::test(start_paused = true)]
async fn stale_occupant_presence_from_an_old_leader_is_not_delivered() {
    let mut talk = Talk::begin().await;
    talk.settle().await;
    // Verona cannot deliver to the occupants on Padua.
    let padua = talk.world.router(NAMES[1]);
    let held = padua.held_shards();
    held.iter().for_each(|leading| set_acting(&padua, leading, false));
    talk.shows(0, "away");
    talk.settle().await;
    talk.world.wires.cut(NAMES[0]);
    held.iter().for_each(|leading| set_acting(&padua, leading, true));
    talk.shows(0, "dnd");
    soon("the next leader says it", async {
        while talk.unaccepted() > 0 {
            talk.settle().await;
        }
    })
    .await;
    talk.settle().await;
    talk.world.wires.heal(NAMES[0]);
    talk.settle().await;
    talk.all_see(0, "dnd");
}

/// P5: presence updates that a leader has not yet delivered to its occupants survive the end of its leadership.
#[tokio::test(start_paused = true)]
async fn undelivered_occupant_presence_survives_a_leader_change() {
    let mut talk = Talk::begin().await;
    talk.settle().await;
    talk.world.wires.cut("cm-1");
    talk.shows(1, "away");
    talk.managers[1].take_frames_for(Duration::from_millis(200)).await;
    hand_over(&talk.world.router(NAMES[1])).await;
    talk.world.wires.heal("cm-1");
    talk.settle().await;
    talk.all_see(1, "away");
}

/// The number of copies per link does not depend on the number of shards, occupants or concurrent messages.
#[tokio::test(start_paused = true)]
async fn room_message_crosses_each_link_once() {
    let mut talk = Talk::begin().await;
    talk.settle().await;
    // One copy from the room's leader to each other router that leads occupants, and one from each router to each of its occupants'
    // managers.
    let leader = |shard| talk.world.leader(shard).expect("every shard is led");
    let links: HashSet<_> = talk.occupants.iter().map(|(at, session, _)| (leader(session.shard), *at)).collect();
    let mut routers: HashSet<_> = links.iter().map(|(router, _)| *router).collect();
    routers.remove(leader(shard(&talk.room)));
    let once = routers.len() as u64 + links.len() as u64;
    for messages in [1, 3] {
        let before = talk.copies();
        let (at, session, _) = talk.occupants[0];
        let message = format!("<message type='groupchat' to='{}'><body>!</body></message>", talk.room);
        (0..messages).for_each(|_| talk.managers[at].says(session, &message));
        talk.settle().await;
        // Copies are counted by the stanza's memory address, so two stanzas may be counted as one.
        let copies = talk.copies() - before;
        assert!((1..=messages * once).contains(&copies), "{copies} copies of {messages} went over {once} links");
    }
}

/// Archive retention also applies to room archives.
#[tokio::test(start_paused = true)]
async fn expired_room_archive_messages_are_pruned() {
    let archive = xep0313_archive::Config { retention_days: 1, ..xep0313_archive::Config::default() };
    let world = World::with_modules(vec![Arc::new(Rooms::new(&Default::default(), &archive))]).await;
    let room = BareJid::parse("coven@rooms.example.com").expect("a JID");
    world.make_account(&room).await;
    world.log_entry(&room, 1).await;
    soon("the old message is gone", async {
        while !world.store.stored_messages(&room).is_empty() {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    })
    .await;
}

/// A single process loses all room occupancy when it exits.
#[tokio::test(start_paused = true)]
async fn temporary_room_is_destroyed_after_a_full_cluster_restart() {
    let world = World::of_one_with(vec![Arc::new(Rooms::new(&Default::default(), &Default::default()))]).await;
    let mut manager = Manager::attach(&world, "cm-1").await;
    let session = manager.online(&world.account_at(NAMES[0]).await, "phone").await;
    let [coven, heath] = ["coven", "heath"].map(|name| BareJid::parse(&format!("{name}@rooms.example.com")));
    let (coven, heath) = (coven.expect("a JID"), heath.expect("a JID"));
    for (room, stays) in [(&coven, 0), (&heath, 1)] {
        enter(&mut manager, session, room).await;
        let field = format!("<field var='muc#roomconfig_persistentroom'><value>{stays}</value></field>");
        configure(&mut manager, session, room, &field).await;
    }
    world.kill(NAMES[0]);
    world.start(NAMES[0]).await.expect("it starts again");
    soon("the room has gone", async {
        while world.store.account_exists(&coven).await != Ok(false) {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    })
    .await;
    assert_eq!(world.store.account_exists(&heath).await, Ok(true));
}

/// P5: the next leader knows the occupants and treats none of them as gone.
#[tokio::test(start_paused = true)]
async fn occupied_temporary_room_survives_a_leader_change() {
    let mut talk = Talk::begin().await;
    // A join that is not yet complete would be processed again.
    talk.settle().await;
    talk.world.kill(NAMES[0]);
    let [one, other] = &mut talk.managers;
    let a_while = || tokio::time::sleep(Duration::from_secs(60));
    tokio::join!(one.while_waiting("a while", a_while()), other.while_waiting("a while", a_while()));
    talk.all_say(1);
    talk.end().await;
}

/// P1: the room's next leader retransmits a message while the first copy is still in flight to a manager, and that copy is lost.
#[tokio::test(start_paused = true)]
async fn retransmitted_room_message_is_not_acked_while_first_copy_is_in_flight() {
    let mut talk = Talk::begin().await;
    talk.settle().await;
    let account = talk.world.account_at(NAMES[2]).await;
    let mut third = Manager::attach(&talk.world, "cm-3").await;
    let session = third.online(&account, "tablet").await;
    enter(&mut third, session, &talk.room).await;
    tokio::join!(talk.settle(), third.take_frames_for(Duration::from_secs(1)));
    // From here on, the third manager reads no frames.
    let (at, speaker, _) = talk.occupants[2];
    talk.managers[at].says(speaker, &format!("<message type='groupchat' to='{}'><body>!</body></message>", talk.room));
    talk.settle().await;
    talk.world.kill(NAMES[0]);
    talk.managers[at].leader_but(shard(&talk.room), NAMES[0]).await;
    talk.settle().await;
    assert_eq!(talk.unaccepted(), 1);
}

/// P2, P5: the session's new manager can report the room's high-water mark to the next leader, even with no messages since the resumption.
#[tokio::test(start_paused = true)]
async fn resumed_occupant_misses_no_messages_when_its_leader_is_killed() {
    let mut talk = Talk::begin().await;
    talk.settle().await;
    let (at, session, _) = talk.occupants.pop().expect("an occupant");
    let account = talk.managers[at].jid(session).to_bare();
    talk.managers[at].counts(session, DIGEST).await;
    let mut third = Manager::attach(&talk.world, "cm-3").await;
    third.resumes(&account, session.number, DIGEST, 0).await.expect("it is there");
    third.set_deaf(true);
    talk.all_say(1);
    tokio::join!(talk.settle(), third.take_frames_for(Duration::from_secs(1)));

    talk.world.kill(NAMES[2]);
    third.set_deaf(false);
    let mut heard = third.next_ids(session, talk.occupants.len()).await;
    heard.sort();
    assert_eq!(heard, (0..talk.occupants.len()).map(|number| format!("{number}-0")).collect::<Vec<_>>());
}

/// Every occupant sees a lost session leave the room exactly once.
#[tokio::test(start_paused = true)]
async fn lost_session_leaves_the_room() {
    let mut talk = Talk::begin().await;
    let (at, session, _) = talk.occupants.pop().expect("an occupant");
    let nick = talk.managers[at].jid(session).to_bare();
    talk.managers[at].leaves(session);
    for (at, session, _) in &talk.occupants {
        let farewell = talk.managers[*at].until(*session, is_farewell).await;
        assert_eq!(farewell.from.as_ref().and_then(|from| from.resource()), nick.local());
        let user = User::of(&farewell.to_element().expect("XML")).expect("a room's presence");
        assert!(!user.statuses.contains(&Status::OwnPresence));
    }
}

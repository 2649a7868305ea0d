//! Rooms whose leaders are killed, hand over, or lose their links while everybody talks (P5).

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

/// A room with an occupant for each of some accounts, dealt out over two connection managers.
struct Talk {
    world: World,
    room: BareJid,
    managers: [Manager; 2],
    /// The manager, the session, and how many messages it has sent.
    occupants: Vec<(usize, SessionId, usize)>,
}

impl Talk {
    /// Verona leads the room; the occupants' accounts are led by all three.
    async fn begin() -> Self {
        let modules: Vec<Arc<dyn vesta_engine::module::Module>> =
            vec![Arc::new(Rooms::new(&Default::default(), &Default::default()))];
        let world = World::with_modules(modules).await;
        let managers = [Manager::attach(&world, "cm-1").await, Manager::attach(&world, "cm-2").await];
        let jid = |number: u32| BareJid::parse(&format!("room{number}@rooms.example.com")).expect("a JID");
        let is_at_verona = |room: &BareJid| world.leader(shard_of(room.as_str(), SHARDS)) == Some(NAMES[0]);
        let room = (0..1000).map(jid).find(is_at_verona).expect("Verona leads something");
        let mut talk = Self { world, room, managers, occupants: Vec::new() };
        for name in NAMES {
            for account in talk.world.accounts_at(name).await {
                talk.enter(&account).await;
            }
        }
        // Who has entered would do so once more at a next leader, until all managers have been told.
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

    /// Everybody says so many things.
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

    /// An occupant has another presence.
    fn shows(&mut self, occupant: usize, show: &str) {
        let (at, session, _) = self.occupants[occupant];
        let presence = format!("<presence to='{}'><show>{show}</show></presence>", self.address(occupant));
        self.managers[at].says(session, &presence);
    }

    /// The occupant JID.
    fn address(&self, occupant: usize) -> FullJid {
        let (at, session, _) = self.occupants[occupant];
        let nick = self.managers[at].jid(session).local().expect("a localpart");
        self.room.with_resource(nick).expect("a nick")
    }

    /// Lets both managers take what comes, until nothing more does.
    async fn settle(&mut self) {
        let [one, other] = &mut self.managers;
        let quiet = Duration::from_secs(2);
        tokio::join!(one.take_frames_for(quiet), other.take_frames_for(quiet));
    }

    /// How often stanzas for many have gone over a link, in the whole cluster.
    fn copies(&self) -> u64 {
        let of_router = |name| {
            let (mut registry, mut text) = (Registry::default(), String::new());
            self.world.router(name).metrics.register(&mut registry);
            encode(&mut text, &registry).expect("a string takes everything");
            let value = text.lines().find_map(|line| line.strip_prefix("vesta_router_stanzas_spread_copies_total "));
            value.and_then(|value| value.parse::<u64>().ok()).expect("it is counted")
        };
        NAMES.into_iter().map(of_router).sum()
    }

    /// Everybody has last seen an occupant so.
    fn all_see(&mut self, occupant: usize, show: &str) {
        let address = self.address(occupant);
        for (at, session, _) in &self.occupants {
            let inbox = self.managers[*at].take_inbox(*session);
            let of_occupant = |it: &&Envelope| it.from.as_ref().is_some_and(|from| *from == *address);
            let last = inbox.iter().rfind(of_occupant).map(printed).expect("they have heard of it");
            assert!(last.contains(show), "{last}");
        }
    }

    fn unaccepted(&self) -> usize {
        self.occupants.iter().map(|(at, session, _)| self.managers[*at].unaccepted(*session)).sum()
    }

    /// Everybody has heard everything once, in one order, and that in which each has said it; nobody was seen to leave.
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
            assert_eq!(heard, *first, "all hear the same");
        }
        let heard = first.expect("there are occupants");
        for (number, (.., said)) in self.occupants.iter().enumerate() {
            let prefix = format!("{number}-");
            let own: Vec<_> = heard.iter().filter_map(|id| id.strip_prefix(&prefix)?.parse::<usize>().ok()).collect();
            assert_eq!(own, (0..*said).collect::<Vec<_>>(), "of occupant {number}");
        }
    }
}

/// A session enters a room, or makes it.
pub(super) async fn enter(manager: &mut Manager, session: SessionId, room: &BareJid) {
    let nick = manager.jid(session).local().expect("a localpart");
    let join = "<x xmlns='http://jabber.org/protocol/muc'/>";
    let presence = format!("<presence to='{room}/{nick}'>{join}</presence>");
    manager.says(session, &presence);
    manager.until(session, |stanza| stanza.kind == StanzaType::Message(MessageType::Groupchat)).await;
}

/// Whoever has made a room hands in its configuration: these fields.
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
async fn when_a_room_s_leader_is_killed_everybody_hears_everything_once_and_in_one_order() {
    let mut talk = Talk::begin().await;
    for _ in 0..3 {
        talk.all_say(5);
        // So that the leader dies in the midst of it.
        for manager in &mut talk.managers {
            manager.take_frame().await;
        }
    }
    talk.world.kill(NAMES[0]);
    talk.all_say(5);
    talk.end().await;
}

#[tokio::test(start_paused = true)]
async fn a_room_that_is_handed_over_while_everybody_talks_goes_on() {
    let mut talk = Talk::begin().await;
    for name in [NAMES[0], NAMES[1]] {
        talk.all_say(5);
        hand_over(&talk.world.router(name)).await;
        talk.all_say(5);
    }
    talk.end().await;
}

/// P1: a message is not done with while an occupant's manager refuses it, because it waits for a later leader of the occupant's shard.
#[tokio::test(start_paused = true)]
async fn what_a_manager_refuses_comes_from_the_next_leader() {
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

/// P1: the same while a manager is away for a moment, and the leader of an occupant's shard alone has what was said.
#[tokio::test(start_paused = true)]
async fn what_is_said_while_a_manager_is_away_comes_from_the_next_leader() {
    let mut talk = Talk::begin().await;
    talk.world.wires.cut("cm-1");
    talk.all_say(2);
    talk.settle().await;
    talk.world.kill(NAMES[1]);
    talk.world.wires.heal("cm-1");
    talk.end().await;
}

/// P5: who speaks is kept waiting for no more than ten seconds by a shard that nobody leads; its people hear all of it when somebody does.
#[tokio::test(start_paused = true)]
async fn what_is_said_waits_for_shards_without_a_leader() {
    let mut talk = Talk::begin().await;
    talk.settle().await;
    let padua = talk.world.router(NAMES[1]);
    let held = padua.held_shards();
    held.iter().for_each(|leading| set_acting(&padua, leading, false));
    // The first one is behind Verona, as the room is.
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

/// P3: a leader that was cut off still has to say how somebody was before the next one said something newer.
#[tokio::test(start_paused = true)]
async fn what_an_old_leader_says_late_of_people_is_not_shown() {
    let mut talk = Talk::begin().await;
    talk.settle().await;
    // Verona can't tell Padua's people.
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

/// P5: what a leader has yet to tell its people of others is not lost with its leadership.
#[tokio::test(start_paused = true)]
async fn how_somebody_is_comes_from_the_room_where_a_leader_could_not_tell_it_any_more() {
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

/// However many shards the occupants belong to, however many of them there are, and however much is said at once.
#[tokio::test(start_paused = true)]
async fn what_is_said_goes_once_over_each_link() {
    let mut talk = Talk::begin().await;
    talk.settle().await;
    // From the room's leader to the other routers that lead occupants, and from each of them to the connection managers of those.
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
        // It is counted by where stanzas lie in memory: one may be taken for another.
        let copies = talk.copies() - before;
        assert!((1..=messages * once).contains(&copies), "{copies} copies of {messages} went over {once} links");
    }
}

/// What archives need not keep any longer goes from those of rooms as well.
#[tokio::test(start_paused = true)]
async fn what_a_room_s_archive_need_not_keep_any_longer_is_taken_away() {
    let archive = xep0313_archive::Config { retention_days: 1, ..xep0313_archive::Config::default() };
    let world = World::with_modules(vec![Arc::new(Rooms::new(&Default::default(), &archive))]).await;
    let room = BareJid::parse("coven@rooms.example.com").expect("a JID");
    world.make_account(&room).await;
    world.log_entry(&room, 1).await;
    soon("the old message is gone", async {
        while !world.store.log(&room).is_empty() {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    })
    .await;
}

/// A single process forgets with its end who was in which room.
#[tokio::test(start_paused = true)]
async fn a_room_that_is_not_to_stay_goes_when_the_whole_cluster_has_begun_anew() {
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

/// P5: the next leader knows who is there, and takes none of them for gone.
#[tokio::test(start_paused = true)]
async fn a_room_that_is_not_to_stay_stays_while_somebody_is_there_whoever_leads_it() {
    let mut talk = Talk::begin().await;
    // Who is not let in for good yet enters again.
    talk.settle().await;
    talk.world.kill(NAMES[0]);
    let [one, other] = &mut talk.managers;
    let a_while = || tokio::time::sleep(Duration::from_secs(60));
    tokio::join!(one.while_waiting("a while", a_while()), other.while_waiting("a while", a_while()));
    talk.all_say(1);
    talk.end().await;
}

/// P1: the room's next leader says it again while the first copy is still on its way to a manager, and that copy is lost.
#[tokio::test(start_paused = true)]
async fn what_is_said_again_is_not_done_while_the_first_copy_is_on_its_way() {
    let mut talk = Talk::begin().await;
    talk.settle().await;
    let account = talk.world.account_at(NAMES[2]).await;
    let mut third = Manager::attach(&talk.world, "cm-3").await;
    let session = third.online(&account, "tablet").await;
    enter(&mut third, session, &talk.room).await;
    tokio::join!(talk.settle(), third.take_frames_for(Duration::from_secs(1)));
    // From now on it takes nothing.
    let (at, speaker, _) = talk.occupants[2];
    talk.managers[at].says(speaker, &format!("<message type='groupchat' to='{}'><body>!</body></message>", talk.room));
    talk.settle().await;
    talk.world.kill(NAMES[0]);
    talk.managers[at].leader_but(shard(&talk.room), NAMES[0]).await;
    talk.settle().await;
    assert_eq!(talk.unaccepted(), 1);
}

/// P2, P5: its new manager can tell the next leader how far it has come, though nothing was said since.
#[tokio::test(start_paused = true)]
async fn who_has_resumed_a_session_misses_nothing_when_its_leader_is_killed() {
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

/// A session that is lost leaves the room, once, for all that are there.
#[tokio::test(start_paused = true)]
async fn who_is_lost_leaves_the_room() {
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

//! Stanzas between accounts of different routers.

use std::sync::Arc;
use std::time::Duration;

use vesta_engine::Store;
use vesta_engine::store::Fence;
use vesta_modules::xep0160_offline::OfflineMessages;
use vesta_wire::SessionId;
use vesta_wire::attach::Digest;
use vesta_xmpp::{BareJid, Envelope, StanzaType};

use super::manager::{Manager, chat};
use super::world::{NAMES, World, shard};

#[tokio::test(start_paused = true)]
async fn a_message_crosses_from_router_to_router_once_and_is_accepted_then() {
    let world = World::of_three().await;
    let mut one = Manager::attach(&world, "cm-1").await;
    let mut other = Manager::attach(&world, "cm-2").await;
    for (from, to) in [(0, 1), (1, 2), (2, 2)] {
        let sender = world.account_at(NAMES[from]).await;
        let recipient = world.accounts_at(NAMES[to]).await.pop().expect("an account");
        let sending = one.bind_as(&sender, None).await;
        let receiving = other.online(&recipient, "phone").await;
        one.says(sending, &chat(&recipient, "hello"));
        assert_eq!(other.next_ids(receiving, 1).await, ["hello"]);
        one.all_accepted(sending).await;
        other.nothing_more(receiving).await;
        other.leaves(receiving);
    }
}

/// P3: what waits for a link that breaks again and again goes again in order, and is recognised.
#[tokio::test(start_paused = true)]
async fn order_and_number_are_kept_while_links_between_routers_break() {
    let world = World::of_three().await;
    let mut manager = Manager::attach(&world, "cm-1").await;
    let sender = world.account_at(NAMES[0]).await;
    let recipient = world.account_at(NAMES[1]).await;
    let sending = manager.bind_as(&sender, None).await;
    let receiving = manager.online(&recipient, "phone").await;
    let ids: Vec<String> = (0..100).map(|number| number.to_string()).collect();
    for (number, id) in ids.iter().enumerate() {
        manager.says(sending, &chat(&recipient, id));
        if number % 30 == 10 {
            world.wires.break_links(NAMES[1]);
        }
        tokio::task::yield_now().await;
    }
    assert_eq!(manager.next_ids(receiving, ids.len()).await, ids);
    manager.all_accepted(sending).await;
    manager.nothing_more(receiving).await;
}

/// RFC 6121 §8.5.2.2.1, RFC 6120 §10.5.3: whoever does not exist or is not served answers, from wherever.
#[tokio::test(start_paused = true)]
async fn what_nobody_takes_comes_back_as_an_error() {
    let world = World::of_three().await;
    let mut manager = Manager::attach(&world, "cm-1").await;
    let sender = world.account_at(NAMES[0]).await;
    let sending = manager.bind_as(&sender, None).await;
    for to in ["nobody1@example.com", "nobody2@example.com", "nobody3@example.com", "romeo@elsewhere.example"] {
        let to = vesta_xmpp::BareJid::parse(to).expect("a JID");
        manager.says(sending, &chat(&to, "anybody"));
        let answer = manager.next(sending).await;
        assert!(answer.kind.is_error() && answer.id.as_deref() == Some("anybody"));
    }
    manager.all_accepted(sending).await;
}

fn is_message(stanza: &Envelope) -> bool {
    matches!(stanza.kind, StanzaType::Message(_))
}

/// Juliet's account, for which 300 large messages of one sender wait.
struct Backlog {
    manager: Manager,
    sending: SessionId,
    recipient: BareJid,
    ids: Vec<String>,
    world: World,
}

impl Backlog {
    async fn gather() -> Self {
        let world = World::with_modules(vec![Arc::new(OfflineMessages::new(&Default::default()))]).await;
        let mut manager = Manager::attach(&world, "cm-1").await;
        let (sender, recipient) = (world.account_at(NAMES[0]).await, world.account_at(NAMES[1]).await);
        let sending = manager.bind_as(&sender, None).await;
        let large = format!("<subject>{}</subject></message>", "x".repeat(40_000));
        let ids: Vec<_> = (0..300).map(|number| number.to_string()).collect();
        for id in &ids {
            manager.says(sending, &chat(&recipient, id).replace("</message>", &large));
        }
        manager.all_accepted(sending).await;
        Self { manager, sending, recipient, ids, world }
    }

    /// A session that counts begins to take messages, and acknowledges none.
    async fn comes(&mut self, resource: &str, digest: Digest) -> SessionId {
        let session = self.manager.bind_as(&self.recipient, Some(resource)).await;
        self.manager.counts(session, digest).await;
        self.manager.says(session, "<presence/>");
        self.manager.take_frames_for(Duration::from_secs(1)).await;
        session
    }

    /// It reads until it has everything, a part at a time.
    async fn reads_all(&mut self, session: SessionId) -> Vec<String> {
        let mut received = Vec::new();
        while received.len() < self.ids.len() {
            let came = self.manager.take_inbox(session);
            assert!(!came.is_empty() && came.len() < 100, "{} at once, after {}", came.len(), received.len());
            let messages = came.into_iter().filter(|stanza| matches!(stanza.kind, StanzaType::Message(_)));
            received.extend(messages.map(|stanza| stanza.id.as_deref().unwrap_or_default().to_owned()));
            self.manager.acknowledges_all(session);
            self.manager.take_frames_for(Duration::from_secs(1)).await;
        }
        received
    }
}

/// P1, P7: more has waited than a session may owe its client. What its sender says meanwhile comes behind it.
#[tokio::test(start_paused = true)]
async fn what_has_waited_comes_as_fast_as_its_client_reads() {
    let mut it = Backlog::gather().await;
    let receiving = it.comes("phone", Digest([7; 32])).await;
    it.ids.push("meanwhile".into());
    it.manager.says(it.sending, &chat(&it.recipient, "meanwhile"));
    it.manager.take_frames_for(Duration::from_secs(1)).await;
    assert_eq!(it.reads_all(receiving).await, it.ids);
    it.manager.all_accepted(it.sending).await;
    it.manager.nothing_more(receiving).await;
}

/// P1, P2: its leader is killed when a part has come. The next one goes on by itself.
#[tokio::test(start_paused = true)]
async fn what_has_waited_goes_on_coming_from_the_next_leader() {
    let mut it = Backlog::gather().await;
    let receiving = it.comes("phone", Digest([7; 32])).await;
    it.world.kill(NAMES[1]);
    it.manager.leader_but(shard(&it.recipient), NAMES[1]).await;
    it.manager.take_frames_for(Duration::from_secs(1)).await;
    assert_eq!(it.reads_all(receiving).await, it.ids);
    it.manager.nothing_more(receiving).await;
}

/// Juliet's phone, which takes no messages yet, and for which a hundred wait.
struct Phone {
    manager: Manager,
    session: SessionId,
    recipient: BareJid,
    ids: Vec<String>,
    world: World,
}

impl Phone {
    async fn aside() -> Self {
        let world = World::with_modules(vec![Arc::new(OfflineMessages::new(&Default::default()))]).await;
        let mut manager = Manager::attach(&world, "cm-1").await;
        let (sender, recipient) = (world.account_at(NAMES[0]).await, world.account_at(NAMES[1]).await);
        let sending = manager.bind_as(&sender, None).await;
        let session = manager.bind_as(&recipient, Some("phone")).await;
        manager.says(session, "<presence><priority>-1</priority></presence>");
        manager.all_accepted(session).await;
        let ids: Vec<_> = (0..100).map(|number| number.to_string()).collect();
        ids.iter().for_each(|id| manager.says(sending, &chat(&recipient, id)));
        manager.all_accepted(sending).await;
        Self { manager, session, recipient, ids, world }
    }

    /// It takes messages, and its shard's leader is killed while it is handed them: it gets each once, in order.
    async fn comes_to_a_leader_that_dies(mut self) {
        self.manager.says(self.session, "<presence/>");
        self.manager.take_frames_for(Duration::from_secs(1)).await;
        self.world.kill(NAMES[1]);
        self.manager.leader_but(shard(&self.recipient), NAMES[1]).await;
        self.manager.set_deaf(false);
        self.receives_all().await;
    }

    async fn receives_all(&mut self) {
        for id in &self.ids {
            assert_eq!(self.manager.until(self.session, is_message).await.id.as_deref(), Some(id.as_str()));
        }
        self.manager.nothing_more_but_presence(self.session).await;
    }
}

/// P2: the log does not know what was handed on.
#[tokio::test(start_paused = true)]
async fn what_was_handed_on_and_waits_still_does_not_come_again() {
    let it = Phone::aside().await;
    // The store takes nothing more from the leader.
    let fence = it.world.router(NAMES[1]).leading(shard(&it.recipient)).expect("it leads the shard").state.fence;
    let successor = Fence { term: fence.term + 1, ..fence };
    it.world.store.log_state(successor, &it.recipient, 1).await.expect("it has a successor");
    it.comes_to_a_leader_that_dies().await;
}

/// P1: nobody but the leader has what it has handed on.
#[tokio::test(start_paused = true)]
async fn what_was_handed_on_and_has_not_come_waits_still() {
    let mut it = Phone::aside().await;
    it.manager.set_deaf(true);
    it.comes_to_a_leader_that_dies().await;
}

/// P1: one message has waited for the desktop alone, whose manager has not got it when the leader is killed. The phone has taken the rest.
#[tokio::test(start_paused = true)]
async fn what_has_waited_for_one_device_waits_until_that_has_it() {
    let world = World::with_modules(vec![Arc::new(OfflineMessages::new(&Default::default()))]).await;
    let mut first = Manager::attach(&world, "cm-1").await;
    let mut second = Manager::attach(&world, "cm-2").await;
    let (sender, recipient) = (world.account_at(NAMES[0]).await, world.account_at(NAMES[1]).await);
    let sending = first.bind_as(&sender, None).await;
    first.says(sending, &chat(&recipient, "1"));
    first.says(sending, &chat(&recipient, "2").replace(recipient.as_str(), &format!("{recipient}/desktop")));
    first.all_accepted(sending).await;
    let desktop = second.bind_as(&recipient, Some("desktop")).await;

    second.set_deaf(true);
    let phone = first.bind_as(&recipient, Some("phone")).await;
    first.says(phone, "<presence/>");
    assert_eq!(first.until(phone, is_message).await.id.as_deref(), Some("1"));
    first.take_frames_for(Duration::from_secs(1)).await;
    second.take_frames_for(Duration::from_secs(1)).await;
    world.kill(NAMES[1]);
    second.set_deaf(false);
    for manager in [&mut first, &mut second] {
        manager.leader_but(shard(&recipient), NAMES[1]).await;
        manager.take_frames_for(Duration::from_secs(1)).await;
    }
    assert_eq!(second.until(desktop, is_message).await.id.as_deref(), Some("2"));
    second.nothing_more(desktop).await;
    first.nothing_more_but_presence(phone).await;
}

/// The manager of the desktop is slow to say what it has. The phone gets all that has waited meanwhile, and what is said now.
#[tokio::test(start_paused = true)]
async fn what_has_waited_for_two_devices_comes_to_one_whatever_the_other_does() {
    let world = World::with_modules(vec![Arc::new(OfflineMessages::new(&Default::default()))]).await;
    let mut first = Manager::attach(&world, "cm-1").await;
    let mut second = Manager::attach(&world, "cm-2").await;
    let (sender, recipient) = (world.account_at(NAMES[0]).await, world.account_at(NAMES[1]).await);
    let sending = first.bind_as(&sender, None).await;
    // More than are handed on together.
    let mut ids: Vec<_> = (0..100).map(|number| number.to_string()).collect();
    ids.iter().for_each(|id| first.says(sending, &chat(&recipient, id)));
    first.all_accepted(sending).await;

    second.withhold_receipts();
    let desktop = second.bind_as(&recipient, Some("desktop")).await;
    second.says(desktop, "<presence/>");
    second.take_frames_for(Duration::from_secs(1)).await;
    let phone = first.bind_as(&recipient, Some("phone")).await;
    first.says(phone, "<presence/>");
    ids.push("now".into());
    first.says(sending, &chat(&recipient, "now"));
    for id in &ids {
        assert_eq!(first.until(phone, is_message).await.id.as_deref(), Some(id.as_str()));
    }
    second.give_receipts();
    for id in &ids {
        assert_eq!(second.until(desktop, is_message).await.id.as_deref(), Some(id.as_str()));
    }
    first.all_accepted(sending).await;
    first.nothing_more_but_presence(phone).await;
    second.nothing_more_but_presence(desktop).await;
}

/// P1: the store fails while they are handed on, and nobody says anything more.
#[tokio::test(start_paused = true)]
async fn what_has_waited_goes_on_coming_when_the_store_is_back() {
    let mut it = Phone::aside().await;
    it.world.store.set_away(true);
    it.manager.says(it.session, "<presence/>");
    it.manager.take_frames_for(Duration::from_secs(2)).await;
    it.world.store.set_away(false);
    it.receives_all().await;
}

/// P7: what is under way to a manager that has too much to do is not read again and again meanwhile.
#[tokio::test(start_paused = true)]
async fn what_was_handed_on_costs_the_store_nothing_until_it_has_come() {
    let mut it = Phone::aside().await;
    it.manager.set_deaf(true);
    it.manager.says(it.session, "<presence/>");
    it.manager.take_frames_for(Duration::from_secs(1)).await;
    assert!(it.world.store.take_asked().contains(&"log_page"));
    it.manager.take_frames_for(Duration::from_secs(2)).await;
    assert!(!it.world.store.take_asked().contains(&"log_page"));
}

/// P7: a message to somebody who is offline does not cost more, the more came before it.
#[tokio::test(start_paused = true)]
async fn the_log_of_somebody_offline_is_looked_at_once() {
    let it = Backlog::gather().await;
    let asked = it.world.store.take_asked();
    // And once for the sender.
    assert!(asked.iter().filter(|call| **call == "log_state").count() <= 2, "{asked:?}");
}

/// P3: another device comes while the first one, which had a part, has lost its connection.
#[tokio::test(start_paused = true)]
async fn what_has_waited_comes_to_the_next_device_from_its_beginning() {
    let mut it = Backlog::gather().await;
    let phone = it.comes("phone", Digest([7; 32])).await;
    it.manager.loses_connection(phone);
    it.manager.take_frames_for(Duration::from_secs(1)).await;
    let desktop = it.comes("desktop", Digest([8; 32])).await;
    assert_eq!(it.reads_all(desktop).await, it.ids);
    it.manager.nothing_more(desktop).await;
}

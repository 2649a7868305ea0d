//! Performs random steps, and checks after each that nobody can read a message that a simple model forbids them.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use fastrand::Rng;
use vesta_tests::run_async_test;

use super::site::{ROOM, Site, UNARCHIVED_ROOM, User, shows};

/// Few names, so that they often pass to another account.
const NAMES: [&str; 4] = ["ann", "ben", "cat", "dan"];
const ROOMS: [&str; 2] = [ROOM, UNARCHIVED_ROOM];
const STEPS: usize = 100;

/// The step that has registered the account.
type Id = usize;

struct Account {
    user: User,
    is_asleep: bool,
    blocked: BTreeSet<Id>,
    memberships: BTreeSet<&'static str>,
}

#[derive(Clone, Copy, Debug)]
enum Audience {
    Room(&'static str),
    Chat(Id),
    /// The recipient of an invitation or of a private message in a room.
    Relayed(Id),
    /// The recipient blocks the author.
    Author,
    Nobody,
}

struct Message {
    text: String,
    author: Id,
    audience: Audience,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Rename,
    Remove,
    Erase,
    Block,
    Join,
    Subscribe,
    Chat,
    Post,
    SetSubject,
    Whisper,
    Invite,
    Retract,
    Sleep,
}

const WEIGHTS: [(Step, usize); 13] = [
    (Step::Rename, 2),
    (Step::Remove, 1),
    (Step::Erase, 1),
    (Step::Block, 2),
    (Step::Join, 4),
    (Step::Subscribe, 2),
    (Step::Chat, 4),
    (Step::Post, 5),
    (Step::SetSubject, 1),
    (Step::Whisper, 2),
    (Step::Invite, 2),
    (Step::Retract, 4),
    (Step::Sleep, 3),
];

struct Model {
    site: Site,
    random: Rng,
    accounts: BTreeMap<Id, Account>,
    messages: Vec<Message>,
    /// The routes that have shown a message.
    used_routes: BTreeSet<&'static str>,
}

impl Model {
    fn free_name(&mut self) -> &'static str {
        let is_free = |name: &&str| !self.accounts.values().any(|it| it.user.jid.starts_with(name));
        self.random.choice(Vec::from_iter(NAMES.into_iter().filter(is_free))).expect("a free name")
    }

    async fn step(&mut self, number: usize) {
        let name = self.free_name();
        if self.accounts.len() < NAMES.len() - 1 {
            println!("{number}: register {name}");
            let user = self.site.register(name).await;
            let blocked = BTreeSet::new();
            let memberships = BTreeSet::new();
            self.accounts.insert(number, Account { user, is_asleep: false, blocked, memberships });
            return;
        }
        let mut accounts = Vec::from_iter(&mut self.accounts);
        self.random.shuffle(&mut accounts);
        let [(id, actor), (peer_id, peer), ..] = &mut accounts[..] else { unreachable!("there are three accounts") };
        let id = **id;
        let peer_id = **peer_id;
        let user = &mut actor.user;
        let text = format!("text{number}");
        if actor.is_asleep {
            actor.is_asleep = self.random.bool();
            if !actor.is_asleep {
                println!("{number}: {id} resumes");
                user.resume().await;
            }
            return;
        }
        let steps = Vec::from_iter(WEIGHTS.into_iter().flat_map(|(step, weight)| vec![step; weight]));
        let (step, room) = self.random.choice(steps).zip(self.random.choice(ROOMS)).expect("choices");
        println!("{number}: {step:?} by {id} ({}), with {peer_id} ({}), {room} or {name}", user.jid, peer.user.jid);
        if matches!(step, Step::Join | Step::Post | Step::SetSubject | Step::Whisper | Step::Invite)
            && actor.memberships.insert(room)
        {
            self.site.join(user, room, &format!("nick{id}")).await;
        }
        match step {
            Step::Rename => self.site.rename(user, name).await,
            Step::Remove => self.site.remove(user).await,
            Step::Erase => {
                self.site.erase(user).await;
                self.messages.iter_mut().filter(|it| it.author == id).for_each(|it| it.audience = Audience::Nobody);
            }
            Step::Block => {
                user.block(&peer.user.jid).await;
                actor.blocked.insert(peer_id);
            }
            Step::Join => {}
            Step::Subscribe => drop(user.subscribe(room, &format!("nick='nick{id}'")).await),
            Step::Chat => user.write(&peer.user.jid, &text).await,
            Step::Post => user.write(room, &text).await,
            Step::SetSubject => user.message("groupchat", room, &text, &format!("<subject>{text}</subject>")).await,
            Step::Whisper => user.write(&format!("{room}/nick{peer_id}"), &text).await,
            Step::Invite => {
                user.invite(room, &peer.user.jid, &text).await;
                peer.memberships.insert(room);
            }
            Step::Retract => {
                // A block stops a retraction like any other message.
                let is_reachable = actor.blocked.is_empty() && peer.blocked.is_empty();
                let target =
                    self.messages.iter_mut().rev().filter(|it| it.author == id).find_map(|it| match it.audience {
                        Audience::Room(room) => Some((room, it)),
                        Audience::Chat(to) if to == peer_id && is_reachable => Some((&peer.user.jid, it)),
                        _ => None,
                    });
                if let Some((to, message)) = target {
                    user.retract(to, &message.text).await;
                    message.audience = Audience::Nobody;
                }
            }
            Step::Sleep => {
                user.sleep().await;
                actor.is_asleep = true;
            }
        }
        let audience = match step {
            Step::Post | Step::SetSubject => Audience::Room(room),
            Step::Chat | Step::Whisper | Step::Invite if peer.blocked.contains(&id) => Audience::Author,
            Step::Chat => Audience::Chat(peer_id),
            Step::Whisper | Step::Invite => Audience::Relayed(peer_id),
            Step::Remove | Step::Erase => return drop(self.accounts.remove(&id)),
            _ => return,
        };
        self.messages.push(Message { text, author: id, audience });
    }

    async fn check(&mut self) {
        for (&id, Account { user, is_asleep, memberships, .. }) in &mut self.accounts {
            let mut routes = vec![("export", self.site.export(user).await)];
            if !*is_asleep {
                routes.push(("stream", user.news().await));
                routes.push(("archive", user.archive("").await));
                routes.push(("room archive", user.archive(ROOM).await));
                routes.push(("inbox", user.inbox().await));
                for room in ROOMS {
                    user.join(room, &format!("nick{id}")).await;
                }
                routes.push(("join", user.news().await));
            }
            for (route, xml) in routes {
                for Message { text, author, audience } in self.messages.iter().filter(|it| shows(&xml, &it.text)) {
                    let may_read = match *audience {
                        Audience::Room(room) => memberships.contains(room),
                        Audience::Chat(to) | Audience::Relayed(to) => id == to || id == *author,
                        Audience::Author => id == *author,
                        Audience::Nobody => false,
                    };
                    assert!(may_read, "{id} reads {text} from {author} for {audience:?} through the {route}: {xml}");
                    self.used_routes.insert(route);
                }
            }
        }
    }
}

fn run(seeds: Range<u64>) {
    let mut used_routes = BTreeSet::new();
    for seed in seeds {
        println!("seed {seed}");
        run_async_test(async {
            let site = Site::start().await;
            let random = Rng::with_seed(seed);
            let mut model =
                Model { site, random, accounts: BTreeMap::new(), messages: Vec::new(), used_routes: BTreeSet::new() };
            for number in 0..STEPS {
                model.step(number).await;
                model.check().await;
            }
            used_routes.append(&mut model.used_routes);
        });
    }
    assert_eq!(used_routes.len(), 6, "a route shows nothing: {used_routes:?}");
}

#[test]
#[ignore = "slow: tests/run --ci"]
fn nobody_reads_what_the_model_forbids() {
    run(0..1);
}

#[test]
#[ignore = "slow: tests/run --full extended"]
fn nobody_reads_what_the_model_forbids_with_more_seeds() {
    let seed = std::env::var("VESTA_MODEL_SEED").map(|it| it.parse().expect("a number"));
    run(seed.map_or(1..16, |seed| seed..seed + 1));
}

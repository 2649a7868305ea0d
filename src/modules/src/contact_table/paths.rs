//! The rows of the table: the ways in which an actor can cause a stanza for a target.

use vesta_engine::testing::Actor;
use vesta_xmpp::ns;

use super::guards::Guard;
use super::guards::Guard::*;
use super::scene::{ACCOMPLICE, ACTOR, ACTOR_HOST, Scene, TEXT, body, create_room, join, send_message};
use crate::transcript::{form_xml, send_iq};
use crate::xep0163_pep::tests::{advertise_caps, publish_xml, wrap_in_pubsub};

/// Whether the actor and the target are on the same virtual host.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Placement {
    Both,
    OneHost,
    TwoHosts,
}

/// Guards that a path passes by design.
#[derive(Clone, Copy)]
pub(super) struct Exemption {
    pub(super) guards: &'static [Guard],
    pub(super) reason: &'static str,
}

pub(super) struct Path {
    pub(super) name: &'static str,
    /// Runs before the guard is in force.
    pub(super) prepare: fn(&Scene),
    pub(super) act: fn(&Scene),
    /// The text by which the target's stanza is recognized.
    pub(super) marker: &'static str,
    pub(super) placement: Placement,
    pub(super) exemptions: Vec<Exemption>,
}

impl Path {
    fn new(name: &'static str, act: fn(&Scene)) -> Self {
        Self { name, prepare: |_| {}, act, marker: TEXT, placement: Placement::Both, exemptions: Vec::new() }
    }

    fn after(self, prepare: fn(&Scene)) -> Self {
        Self { prepare, ..self }
    }

    fn only_on(self, placement: Placement) -> Self {
        Self { placement, ..self }
    }

    fn except(mut self, guards: &'static [Guard], reason: &'static str) -> Self {
        self.exemptions.push(Exemption { guards, reason });
        self
    }

    fn between_contacts(self) -> Self {
        self.except(&[Strangers, NewAccount, SharedList], "these guards are for strangers")
    }

    fn by_the_targets_choice(self) -> Self {
        self.except(&[Strangers, NewAccount], "the target has joined or subscribed")
    }

    fn under_a_nickname(self) -> Self {
        let reason = "hiding posts by real JID would reveal who is behind a nickname, so users block the occupant JID";
        self.except(&[Block, BlockUnderActiveList, ActiveList, SparkBlock], reason)
    }

    fn by_iq(self) -> Self {
        self.except(&[SparkBlock], "Spark's rule leaves IQs allowed")
    }
}

pub(super) fn paths() -> Vec<Path> {
    [direct_paths(), paths_through_rooms(), paths_through_nodes()].into_iter().flatten().collect()
}

fn computer_jid(scene: &Scene) -> String {
    format!("{}/pc", scene.target)
}

fn payload() -> String {
    format!("<note xmlns='urn:example:note'>{TEXT}</note>")
}

fn error() -> String {
    let details = format!("<gone xmlns='{0}'/><text xmlns='{0}'>{TEXT}</text>", ns::STANZA_ERRORS);
    format!("<error type='cancel'>{details}</error>")
}

fn send_presence(scene: &Scene, attributes: &str) {
    scene.actor().sends(&format!("<presence {attributes}><status>{TEXT}</status></presence>"));
}

fn befriend(scene: &Scene) {
    scene.world.befriend(ACTOR, &scene.target);
}

fn direct_paths() -> Vec<Path> {
    let chat_state = |scene: &Scene| {
        send_message(&scene.actor(), "chat", &scene.target, &format!("<composing xmlns='{}'/>", ns::CHAT_STATES));
    };
    vec![
        Path::new("chat message", |scene| send_message(&scene.actor(), "chat", &scene.target, &body())),
        Path::new("normal message", |scene| send_message(&scene.actor(), "normal", &scene.target, &body())),
        Path::new("headline", |scene| send_message(&scene.actor(), "headline", &scene.target, &body())),
        Path::new("error message", |scene| send_message(&scene.actor(), "error", &computer_jid(scene), &error())),
        Path::new("groupchat message without a room", |scene| {
            send_message(&scene.actor(), "groupchat", &computer_jid(scene), &body());
        }),
        Path { marker: "composing", ..Path::new("chat state", chat_state) },
        Path::new("directed presence", |scene| send_presence(scene, &format!("to='{}'", scene.target))),
        Path::new("directed unavailable presence", |scene| {
            send_presence(scene, &format!("type='unavailable' to='{}'", computer_jid(scene)));
        }),
        Path::new("presence error", |scene| {
            scene.actor().sends(&format!("<presence type='error' to='{}'>{}</presence>", computer_jid(scene), error()));
        })
        .except(&[SparkBlock], "XEP-0016 limits presence-in to available and unavailable presence"),
        Path::new("contact request", |scene| send_presence(scene, &format!("type='subscribe' to='{}'", scene.target)))
            .except(&[Strangers], "a stranger must be able to become a contact")
            .except(&[SparkBlock], "XEP-0016 limits presence-in to available and unavailable presence"),
        Path::new("request to a client", |scene| send_iq(&scene.actor(), "set", &computer_jid(scene), &payload()))
            .by_iq(),
        Path::new("query to a client", |scene| send_iq(&scene.actor(), "get", &computer_jid(scene), &payload()))
            .by_iq()
            .except(&[Strangers, NewAccount, SharedList], "clients answer queries without showing them"),
        Path::new("presence broadcast", |scene| send_presence(scene, "")).after(befriend).between_contacts(),
        Path::new("broadcast to all who are online", |scene| {
            send_message(&scene.actor(), "chat", &format!("all@broadcast.{}", scene.target_host), &body());
        })
        .except(&[NewAccount], "an administrator has listed the sender"),
    ]
}

const ACTORS_ROOM: &str = "den@rooms.example.com";

fn targets_room(scene: &Scene) -> String {
    format!("lounge@rooms.{}", scene.target_host)
}

fn create_actors_room(scene: &Scene) {
    create_room(&scene.actor(), ACTORS_ROOM, "M", "");
    join(&scene.accomplice(), ACTORS_ROOM, "T");
}

fn meet_in_targets_room(scene: &Scene) {
    create_room(&scene.computer(), &targets_room(scene), "A", "");
    join(&scene.actor(), &targets_room(scene), "M");
}

fn subscribe_to_room(user: &Actor<'_>, room: &str, attributes: &str) {
    let event = "<event node='urn:xmpp:mucsub:nodes:messages'/>";
    send_iq(user, "set", room, &format!("<subscribe xmlns='urn:xmpp:mucsub:0' {attributes}>{event}</subscribe>"));
}

/// The target subscribes to the room in which the actor is, and leaves it as an occupant.
fn subscribe_to_targets_room(scene: &Scene) {
    meet_in_targets_room(scene);
    subscribe_to_room(&scene.computer(), &targets_room(scene), "nick='A'");
    scene.computer().sends(&format!("<presence type='unavailable' to='{}/A'/>", targets_room(scene)));
}

fn send_mediated(scene: &Scene, room: &str, name: &str) {
    let content = format!("<{name} to='{}'><reason>{TEXT}</reason></{name}>", scene.target);
    send_message(&scene.actor(), "normal", room, &format!("<x xmlns='{}'>{content}</x>", ns::MUC_USER));
}

fn post_in_targets_room(scene: &Scene) {
    send_message(&scene.actor(), "groupchat", &targets_room(scene), &body());
}

fn post_while_target_is_unavailable(scene: &Scene) {
    for session in [scene.computer(), scene.phone()] {
        session.sends("<presence type='unavailable'/>");
    }
    post_in_targets_room(scene);
    scene.computer().sends("<presence/>");
}

fn request_voice(scene: &Scene) {
    let form = form_xml("", &format!("FORM_TYPE={} muc#role=participant", ns::MUC_REQUEST_FORM));
    send_message(&scene.actor(), "normal", &targets_room(scene), &form);
}

fn request_membership(scene: &Scene) {
    let form = form_xml("", &format!("FORM_TYPE={} muc#register_roomnick=M", ns::MUC_REGISTRATION_FORM));
    send_iq(&scene.actor(), "set", &targets_room(scene), &format!("<query xmlns='{}'>{form}</query>", ns::REGISTER));
}

fn write_privately(scene: &Scene) {
    send_message(&scene.actor(), "chat", &format!("{}/A", targets_room(scene)), &body());
}

fn paths_through_rooms() -> Vec<Path> {
    let grant_membership = |scene: &Scene| {
        let item = format!("<item affiliation='member' jid='{}'/>", scene.target);
        send_iq(&scene.actor(), "set", ACTORS_ROOM, &format!("<query xmlns='{}'>{item}</query>", ns::MUC_ADMIN));
    };
    let subscribe_target = |scene: &Scene| {
        subscribe_to_room(&scene.actor(), ACTORS_ROOM, &format!("jid='{}' nick='A'", scene.target));
        send_message(&scene.accomplice(), "groupchat", ACTORS_ROOM, &body());
    };
    vec![
        Path::new("invitation", |scene| send_mediated(scene, ACTORS_ROOM, "invite")).after(create_actors_room),
        Path { marker: ACTORS_ROOM, ..Path::new("membership", grant_membership) }
            .after(|scene| create_room(&scene.actor(), ACTORS_ROOM, "M", "muc#roomconfig_membersonly=1")),
        Path::new("decline", |scene| send_mediated(scene, &targets_room(scene), "decline"))
            .after(|scene| create_room(&scene.computer(), &targets_room(scene), "A", "")),
        Path::new("subscription of a stranger to a room", subscribe_target)
            .after(create_actors_room)
            .only_on(Placement::OneHost),
        Path::new("subscription of a contact to a room", subscribe_target)
            .after(|scene| {
                befriend(scene);
                create_actors_room(scene);
            })
            .between_contacts(),
        Path::new("post in a joined room", post_in_targets_room)
            .after(meet_in_targets_room)
            .by_the_targets_choice()
            .under_a_nickname(),
        Path::new("post in a subscribed room", post_in_targets_room)
            .after(subscribe_to_targets_room)
            .by_the_targets_choice()
            .under_a_nickname(),
        Path::new("missed post in a subscribed room", post_while_target_is_unavailable)
            .after(subscribe_to_targets_room)
            .by_the_targets_choice()
            .under_a_nickname(),
        Path::new("post in another host's room", |scene| {
            send_message(&scene.actor(), "groupchat", ACTORS_ROOM, &body())
        })
        .after(|scene| {
            create_actors_room(scene);
            join(&scene.computer(), ACTORS_ROOM, "A");
            subscribe_to_room(&scene.computer(), ACTORS_ROOM, "nick='A'");
        })
        .only_on(Placement::TwoHosts)
        .by_the_targets_choice()
        .under_a_nickname()
        .except(&[SharedList, BlockedUser], "the room's own host decides who takes part"),
        Path { marker: "muc#request", ..Path::new("request for voice", request_voice) }
            .after(|scene| {
                create_room(&scene.computer(), &targets_room(scene), "A", "muc#roomconfig_moderatedroom=1");
                join(&scene.actor(), &targets_room(scene), "M");
            })
            .except(&[Strangers], "the target moderates the room, and can remove the actor"),
        Path { marker: "muc#register_allow", ..Path::new("request for membership", request_membership) }
            .after(|scene| create_room(&scene.computer(), &targets_room(scene), "A", "muc#roomconfig_moderatedroom=1"))
            .except(&[Strangers], "the target owns the room, and can ban the actor"),
        Path::new("private message to an occupant", write_privately)
            .after(meet_in_targets_room)
            .except(&[Strangers], "the target has joined"),
        Path::new("private message to a subscriber", write_privately)
            .after(subscribe_to_targets_room)
            .except(&[Strangers], "the target has subscribed"),
        Path::new("request to an occupant", |scene| {
            send_iq(&scene.actor(), "set", &format!("{}/A", targets_room(scene)), &payload());
        })
        .after(meet_in_targets_room)
        .by_iq()
        .except(&[Strangers], "the target has joined"),
    ]
}

const NODE: &str = "news";

fn pubsub_at(host: &str) -> String {
    format!("pubsub.{host}")
}

fn create_node(owner: &Actor<'_>, service: &str, options: &str) {
    let form = form_xml("pubsub#", &format!("publish_model=open {options}"));
    send_iq(owner, "set", service, &wrap_in_pubsub(&format!("<create node='{NODE}'/><configure>{form}</configure>")));
}

fn subscribe_to_node(user: &Actor<'_>, service: &str, jid: &str) {
    send_iq(user, "set", service, &wrap_in_pubsub(&format!("<subscribe node='{NODE}' jid='{jid}'/>")));
}

fn publish(user: &Actor<'_>, service: &str) {
    let item = format!("<item id='1'>{}</item>", payload());
    send_iq(user, "set", service, &wrap_in_pubsub(&format!("<publish node='{NODE}'>{item}</publish>")));
}

/// Sets the target's `subscription` or `affiliation` as the node's owner.
fn set_as_owner(scene: &Scene, service: &str, kind: &str, value: &str) {
    let change = format!("<{kind}s node='{NODE}'><{kind} jid='{}' {kind}='{value}'/></{kind}s>", scene.target);
    send_iq(&scene.actor(), "set", service, &format!("<pubsub xmlns='{}'>{change}</pubsub>", ns::PUBSUB_OWNER));
}

fn subscribe_to_own_node(scene: &Scene, options: &str) {
    let service = pubsub_at(scene.target_host);
    create_node(&scene.computer(), &service, options);
    subscribe_to_node(&scene.computer(), &service, &scene.target);
}

fn paths_through_nodes() -> Vec<Path> {
    let make_owner = |scene: &Scene| {
        set_as_owner(scene, &pubsub_at(ACTOR_HOST), "affiliation", "owner");
        subscribe_to_node(&scene.accomplice(), &pubsub_at(ACTOR_HOST), ACCOMPLICE);
    };
    let ask_for_personal_node = |scene: &Scene| subscribe_to_node(&scene.actor(), &scene.target, ACTOR);
    let ask_to_subscribe = |scene: &Scene| subscribe_to_node(&scene.actor(), &pubsub_at(scene.target_host), ACTOR);
    vec![
        Path::new("subscription to a node", |scene| {
            set_as_owner(scene, &pubsub_at(ACTOR_HOST), "subscription", "subscribed");
            publish(&scene.accomplice(), &pubsub_at(ACTOR_HOST));
        })
        .after(|scene| create_node(&scene.actor(), &pubsub_at(ACTOR_HOST), "")),
        Path::new("subscription to a personal node", |scene| {
            set_as_owner(scene, "", "subscription", "subscribed");
            publish(&scene.actor(), "");
        })
        .after(|scene| create_node(&scene.actor(), "", "access_model=open")),
        Path { marker: ACCOMPLICE, ..Path::new("ownership of a node", make_owner) }
            .after(|scene| create_node(&scene.actor(), &pubsub_at(ACTOR_HOST), "access_model=authorize")),
        Path::new("event of a node", |scene| publish(&scene.actor(), &pubsub_at(scene.target_host)))
            .after(|scene| subscribe_to_own_node(scene, ""))
            .by_the_targets_choice(),
        Path::new("event of a personal node", |scene| publish(&scene.actor(), ""))
            .after(|scene| {
                create_node(&scene.actor(), "", "access_model=open");
                subscribe_to_node(&scene.computer(), ACTOR, &scene.target);
            })
            .by_the_targets_choice(),
        Path::new("forged event of a personal node", |scene| {
            let event = format!("<event xmlns='{}'><items node='{NODE}'/></event>{}", ns::PUBSUB_EVENT, body());
            send_message(&scene.actor(), "headline", &scene.target, &event);
        }),
        Path::new("stored event of a node", |scene| publish(&scene.actor(), &pubsub_at(scene.target_host)))
            .after(|scene| subscribe_to_own_node(scene, "notification_type=normal"))
            .by_the_targets_choice(),
        Path::new("last item of a node", |scene| {
            scene.computer().sends(&format!("<presence to='{}'/>", pubsub_at(scene.target_host)));
        })
        .after(|scene| {
            subscribe_to_own_node(scene, "send_last_published_item=on_sub_and_presence");
            publish(&scene.actor(), &pubsub_at(scene.target_host));
        })
        .by_the_targets_choice()
        .except(&[SharedList], "the list keeps a user from publishing, and the item is older"),
        Path { marker: ACTOR, ..Path::new("request to subscribe to a node", ask_to_subscribe) }
            .after(|scene| create_node(&scene.computer(), &pubsub_at(scene.target_host), "access_model=authorize")),
        Path { marker: ACTOR, ..Path::new("request to subscribe to a personal node", ask_for_personal_node) }
            .after(|scene| create_node(&scene.computer(), "", "access_model=authorize")),
        Path::new("personal event", |scene| {
            send_iq(&scene.actor(), "set", "", &publish_xml(NODE, "1", &payload(), ""))
        })
        .after(|scene| {
            befriend(scene);
            advertise_caps(&scene.computer(), NODE, NODE);
        })
        .between_contacts(),
    ]
}

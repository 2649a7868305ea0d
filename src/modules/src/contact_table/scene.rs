//! The users of one cell of the table, and the observation of what reaches the target.

use vesta_engine::Timestamp;
use vesta_engine::hooks::Activity;
use vesta_engine::testing::{Actor, World};
use vesta_xmpp::ns;

use crate::transcript::{self, assert_iq_response, send_iq, take_received_xml, to_xml};

pub(super) const ACTOR_HOST: &str = "example.com";
pub(super) const OTHER_HOST: &str = "example.net";
pub(super) const ACTOR: &str = "mallory@example.com";
/// A user whom no guard names. It acts for the actor where a path needs a second person.
pub(super) const ACCOMPLICE: &str = "trudy@example.com";
/// The text that the actor tries to show to the target.
pub(super) const TEXT: &str = "unwanted-text";

const PUSH_SERVICE: &str = "push.example.org";
const SETTINGS: &str = "mucsub.enabled = true
inbox.enabled = true
push.enabled = true
broadcast.senders = ['mallory@example.com']
";
/// Longer than the periods of the rate limits for rooms and for push notifications.
const PAUSE_MS: u64 = 120_000;

#[derive(Debug)]
pub(super) struct Observation {
    pub(super) has_stanza: bool,
    pub(super) has_push: bool,
    pub(super) has_inbox_row: bool,
}

/// The actor, the accomplice, and a target with a computer and a phone. The phone is in the background, and has
/// registered for push notifications.
pub(super) struct Scene {
    pub(super) world: World,
    pub(super) target_host: &'static str,
    /// The target's bare JID.
    pub(super) target: String,
}

impl Scene {
    pub(super) fn new(target_host: &'static str) -> Self {
        let world = transcript::world(SETTINGS);
        world.add_remote_domain(PUSH_SERVICE);
        world.advance(PAUSE_MS);
        let target = format!("ann@{target_host}");
        for account in [ACTOR, ACCOMPLICE, &target] {
            world.connect_available(&format!("{account}/pc"));
        }
        let phone = world.connect_available(&format!("{target}/phone"));
        let enable = format!("<enable xmlns='urn:xmpp:push:0' jid='{PUSH_SERVICE}' node='phone'/>");
        assert_iq_response(&phone, "set", "", &enable, "type='result'");
        phone.set_activity(Activity::Inactive);
        Self { world, target_host, target }
    }

    pub(super) fn actor(&self) -> Actor<'_> {
        self.world.actor(&format!("{ACTOR}/pc"))
    }

    pub(super) fn accomplice(&self) -> Actor<'_> {
        self.world.actor(&format!("{ACCOMPLICE}/pc"))
    }

    pub(super) fn computer(&self) -> Actor<'_> {
        self.world.actor(&format!("{}/pc", self.target))
    }

    pub(super) fn phone(&self) -> Actor<'_> {
        self.world.actor(&format!("{}/phone", self.target))
    }

    /// Adds settings to one host, and resets those of the other.
    pub(super) fn configure(&mut self, host: &str, settings: &str) {
        self.world.reconfigure(|domain| {
            let added = if domain == host { settings } else { "" };
            let config = toml::from_str(&format!("{SETTINGS}{added}")).expect("the test's configuration");
            crate::enabled_modules(&config, Timestamp::default())
        });
    }

    /// Runs `act`, and reports whether the target has got a stanza with `marker` in it, a notification or a change of
    /// its inbox.
    pub(super) fn observe(&self, marker: &str, act: fn(&Self)) -> Observation {
        self.world.advance(PAUSE_MS);
        let inbox_before = self.inbox();
        self.world.forget_received();

        act(self);

        let received = [self.computer(), self.phone()].map(|session| take_received_xml(&session)).concat();
        let sent_elsewhere = Vec::from_iter(std::iter::from_fn(|| self.world.take_sent_to_remote()));
        Observation {
            has_stanza: received.iter().any(|stanza| stanza.contains(marker)),
            has_push: sent_elsewhere.iter().any(|stanza| to_xml(stanza).contains(PUSH_SERVICE)),
            has_inbox_row: self.inbox() != inbox_before,
        }
    }

    fn inbox(&self) -> String {
        let computer = self.computer();
        take_received_xml(&computer);
        send_iq(&computer, "get", "", "<inbox xmlns='urn:xmpp:inbox:1'/>");
        let mut responses = take_received_xml(&computer);
        responses.retain(|it| it.contains("urn:xmpp:inbox:1"));
        // The stanzas have random ids, so only their content is compared.
        responses.iter().filter_map(|it| it.split_once('>')).map(|(_start_tag, content)| content).collect()
    }
}

pub(super) fn send_message(sender: &Actor<'_>, kind: &str, to: &str, content: &str) {
    sender.sends(&format!("<message type='{kind}' to='{to}' id='m'>{content}</message>"));
}

pub(super) fn body() -> String {
    format!("<body>{TEXT}</body>")
}

pub(super) fn join(user: &Actor<'_>, room: &str, nick: &str) {
    user.sends(&format!("<presence to='{room}/{nick}'><x xmlns='{}'/></presence>", ns::MUC));
}

/// Creates a persistent room with these further options, and joins it.
pub(super) fn create_room(owner: &Actor<'_>, room: &str, nick: &str, options: &str) {
    join(owner, room, nick);
    let form = transcript::form_xml("", &format!("muc#roomconfig_persistentroom=1 allow_subscription=1 {options}"));
    send_iq(owner, "set", room, &format!("<query xmlns='{}'>{form}</query>", ns::MUC_OWNER));
}

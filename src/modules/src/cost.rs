//! Tests that a stanza's memory use and output are proportional to its size on every path (threat T2).
//! `docs/limits.md` states the factors.

use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed};
use vesta_engine::testing::{Actor, World};
use vesta_xmpp::ns;

use crate::transcript::{to_xml, world};

/// A limit in bytes that grows with the size of the input.
struct Limit {
    factor: u64,
    constant_bytes: u64,
}

impl Limit {
    fn for_input(&self, size: u64) -> u64 {
        self.factor * size + self.constant_bytes
    }
}

const PEAK_MEMORY_LIMIT: Limit = Limit { factor: 150, constant_bytes: 256 << 10 };
/// The limit on each written or stored stanza.
const OUTPUT_SIZE_LIMIT: Limit = Limit { factor: 7, constant_bytes: 4 << 10 };

const ROOM: &str = "den@rooms.example.com";
const JULIET: &str = "juliet@example.com";

/// The attributes and children of a generated stanza, as XML.
#[derive(Clone, Debug)]
struct StanzaShape {
    attributes: String,
    children: String,
}

/// Generates the most expensive content for its size: tiny elements in long namespaces, and characters that must be
/// escaped.
fn expensive_shapes() -> impl Strategy<Value = StanzaShape> {
    let units = [
        "<x/>",
        "<x/>.",
        "<a:x/>",
        "<x a:b=''/>",
        "<a:x><y/></a:x>",
        "<a:x b:y='' a:y=''/>",
        "<b:x><a:y>.</a:y>.</b:x>",
        "<x>\"\"\"\"\"\"\"\"</x>",
        "<x y='\"\"\"\"\"\"\"\"'/>",
        "<x><![CDATA[&&&&&&&&]]></x>",
        "<u:x/>",
        "<x xmlns=''><y/></x>",
        "<xml:x/>",
    ];
    let runs = prop::collection::vec((prop::sample::select(units.to_vec()), 1..600_usize), 1..4);
    let namespace = || (prop::sample::select(vec!["n", "\"", "é"]), prop::sample::select(vec![1, 60, 2_000]));
    let markers = ["", "<origin-id xmlns='urn:xmpp:sid:0' id='1'/>", "<x xmlns='vcard-temp:x:update'/>"];
    (runs, namespace(), namespace(), any::<bool>(), prop::sample::select(markers.to_vec())).prop_map(
        |(runs, (a_character, a_length), (b_character, b_length), is_wrapped, marker)| {
            // These are the namespaces of the prefixes `a` and `b` in the units.
            let a = a_character.repeat(a_length);
            let b = b_character.repeat(b_length);
            let children: String = runs.into_iter().map(|(unit, count)| unit.repeat(count)).collect();
            let children = if is_wrapped { format!("<w xmlns='w{b}'>{children}</w>") } else { children };
            let attributes = format!("xmlns:a='a{a}' xmlns:b='b{b}' xmlns:u='{}'", ns::MUC_USER);
            StanzaShape { attributes, children: children + marker }
        },
    )
}

/// One stanza for each path: to an online, an offline and a remote user, to a room and an occupant, as presence in a
/// room, and as a pubsub item.
fn stanzas_with_shape(StanzaShape { attributes, children }: &StanzaShape) -> [String; 7] {
    let message = |to: &str, kind: &str| {
        format!("<message to='{to}' type='{kind}' {attributes}><body>.</body>{children}</message>")
    };
    let item =
        format!("<pubsub xmlns='{}'><publish node='n'><item><p>{children}</p></item></publish></pubsub>", ns::PUBSUB);
    [
        message(JULIET, "chat"),
        message("nurse@example.com", "chat"),
        message("far@elsewhere.example", "chat"),
        message(ROOM, "groupchat"),
        message(&format!("{ROOM}/juliet"), "chat"),
        format!("<presence to='{ROOM}/romeo' {attributes}>{children}</presence>"),
        format!("<iq type='set' id='p' to='pubsub.example.com' {attributes}>{item}</iq>"),
    ]
}

/// Romeo and Juliet are in a room, and she is subscribed to his node. The nurse is offline.
fn set_up(world: &World) -> [Actor<'_>; 2] {
    let romeo = world.connect_available("romeo@example.com/r");
    let juliet = world.connect_available("juliet@example.com/j");
    world.ensure_account("nurse@example.com");
    world.add_remote_domain("elsewhere.example");
    let pubsub = |request: &str| {
        format!("<iq type='set' id='s' to='pubsub.example.com'><pubsub xmlns='{}'>{request}</pubsub></iq>", ns::PUBSUB)
    };
    romeo.sends(&format!("<presence to='{ROOM}/romeo'><x xmlns='{}'/></presence>", ns::MUC));
    romeo.sends(&format!(
        "<iq type='set' id='c' to='{ROOM}'><query xmlns='{}'><x xmlns='jabber:x:data' type='submit'/></query></iq>",
        ns::MUC_OWNER
    ));
    juliet.sends(&format!("<presence to='{ROOM}/juliet'><x xmlns='{}'/></presence>", ns::MUC));
    romeo.sends(&pubsub("<create node='n'/>"));
    juliet.sends(&pubsub(&format!("<subscribe node='n' jid='{JULIET}'/>")));
    world.forget_received();
    [romeo, juliet]
}

/// Runs `step`, checks its cost, and returns how many stanzas were written.
fn check_cost(world: &World, actors: &[Actor<'_>], size: u64, label: &str, step: impl FnOnce()) -> usize {
    let cost = allocation_counter::measure(step);
    assert!(
        cost.bytes_max <= PEAK_MEMORY_LIMIT.for_input(size),
        "{label}: a peak of {} bytes for {size}",
        cost.bytes_max
    );
    let received = actors.iter().flat_map(|actor| std::iter::from_fn(|| actor.take_received()));
    let sent_to_remote = std::iter::from_fn(|| world.take_sent_to_remote());
    let written = Vec::from_iter(received.chain(sent_to_remote).map(|it| to_xml(&it)));
    for stanza in &written {
        assert!(
            stanza.len() as u64 <= OUTPUT_SIZE_LIMIT.for_input(size),
            "{label}: {} bytes written for {size}",
            stanza.len()
        );
    }
    written.len()
}

proptest! {
    #![proptest_config(Config { cases: 24, rng_seed: RngSeed::Fixed(7), failure_persistence: None, max_shrink_iters: 0, ..Config::default() })]

    #[test]
    fn memory_and_output_are_proportional_to_the_stanza(shape in expensive_shapes()) {
        let world = world("");
        let stanzas = stanzas_with_shape(&shape);
        let actors = set_up(&world);
        let [romeo, juliet] = &actors;
        let size = (shape.attributes.len() + shape.children.len()) as u64;
        for stanza in &stanzas {
            let written = check_cost(&world, &actors, size, &stanza[..50], || romeo.sends(stanza));
            // The message to the nurse is only stored, because she is offline.
            prop_assert!(written > 0 || stanza.contains("nurse@"), "{}", &stanza[..50]);
        }
        // Stanzas that are read back from the store must meet the same limits.
        let items = format!("<pubsub xmlns='{}'><items node='n'/></pubsub>", ns::PUBSUB);
        let archive = format!("<query xmlns='{}'/>", ns::ARCHIVE);
        for (to, kind, query) in [(JULIET, "set", &archive), (ROOM, "set", &archive), ("pubsub.example.com", "get", &items)] {
            let written = check_cost(&world, &actors, size, to, || juliet.sends(&format!("<iq type='{kind}' id='q' to='{to}'>{query}</iq>")));
            prop_assert!(written > 0, "{to}");
        }
        let nurse = world.connect("nurse@example.com/n");
        prop_assert!(check_cost(&world, &[nurse], size, "offline", || nurse.sends("<presence/>")) >= 2);
    }
}

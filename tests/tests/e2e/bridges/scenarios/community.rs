//! A Vesta cluster with a room, and a bridge from that room to another network.

use std::net::SocketAddr;

use vesta_tests::deployment::{Cluster, DOMAIN, Options, free_address};
use vesta_tests::process::Process;
use vesta_xmpp::{Element, ns};

use super::networks::Network;
use crate::bridges::{ROOM, groupchat_xml, start_bridge, wait_until_connected};
use crate::federation::user::User;
use crate::fixtures::{run_ctl, write_file};
use crate::plugins::online_users;

pub struct Community<N> {
    pub network: N,
    /// The room's owner.
    pub romeo: User,
    pub bridge: Process,
    pub cluster: Cluster,
    /// The first connection manager's listener for components.
    components: SocketAddr,
    bridge_file: String,
}

pub fn stanza_id(message: &Element) -> String {
    message.child(ns::STANZA_ID, "stanza-id").and_then(|it| it.attribute("id")).expect("the room's id").into()
}

fn write_bridge_file<N: Network>(cluster: &Cluster, name: &str, components: SocketAddr, network: &N) -> String {
    let component = format!("{{ domain = '{name}.{DOMAIN}', server = 'tcp://{components}', secret = 'hush' }}");
    let table = format!(
        "[[bridges.{}]]\ncomponent = {component}\nignore_xmpp = ['Spammer']\n{}",
        N::PROTOCOL,
        network.settings()
    );
    write_file(cluster.directory(), &format!("{name}.toml"), &table)
}

impl<N: Network> Community<N> {
    pub async fn start(mut network: N) -> Self {
        let components = free_address(None);
        let external = [N::PROTOCOL, "second"].map(|name| format!("{{ domain = '{name}.{DOMAIN}', secret = 'hush' }}"));
        let mut options = Options::with_overrides(&format!(
            "modules.muc.limits.messages_per_minute = 30000\ncomponents.listen = ['{components}']\ncomponents.external = [{}]",
            external.join(", ")
        ));
        options.node_overrides.insert("manager-1".into(), format!("components.listen = ['{}']", free_address(None)));
        let cluster = Cluster::start_with(&options).await;
        let [mut romeo] = online_users(&cluster.endpoints, ["romeo"]).await;
        run_ctl(&cluster.endpoints, &format!("room create {ROOM} --owner romeo@{DOMAIN} changesubject=1")).await;
        romeo.join_room(ROOM, "Romeo").await;
        let bridge_file = write_bridge_file(&cluster, N::PROTOCOL, components, &network);
        network.prepare(&bridge_file).await;
        let bridge = start_bridge(N::PROTOCOL, &bridge_file);
        wait_until_connected(&cluster.endpoints).await;
        Self { network, romeo, bridge, cluster, components, bridge_file }
    }

    /// Starts another bridge between the same two ends.
    pub fn start_second_bridge(&self) -> Process {
        start_bridge(N::PROTOCOL, &write_bridge_file(&self.cluster, "second", self.components, &self.network))
    }

    /// Starts the stopped bridge again.
    pub async fn start_bridge(&mut self) {
        self.romeo.unmatched_stanzas.clear();
        self.bridge = start_bridge(N::PROTOCOL, &self.bridge_file);
        // The stopped bridge's departures may still arrive, and lack the marker.
        self.romeo.expect_stanza(&["<presence", "<bridged", &format!("from='{ROOM}/{}'", N::PROTOCOL)]).await;
        // IRC users join with the bridge, and keep no messages for it.
        if N::PROTOCOL == "irc" {
            self.romeo.expect_stanza(&["<presence", "<bridged", "/Ann|irc'"]).await;
        }
        self.say_remotely("Ann", "after the restart").await;
        wait_until_connected(&self.cluster.endpoints).await;
    }

    pub async fn make_bridge_an_admin(&self) {
        run_ctl(&self.cluster.endpoints, &format!("room affiliation {ROOM} bridge@{}.{DOMAIN} admin", N::PROTOCOL))
            .await;
    }

    /// Adds an account, and joins it to the room.
    pub async fn join(&self, account: &str, nick: &str) -> User {
        let [mut user] = online_users(&self.cluster.endpoints, [account]).await;
        user.join_room(ROOM, nick).await;
        user
    }

    /// Returns the message's stanza id, once it has arrived in the room.
    pub async fn say_remotely(&mut self, person: &str, text: &str) -> String {
        self.network.say(person, text).await;
        let sender = format!("from='{ROOM}/{person}|{}'", N::PROTOCOL);
        stanza_id(&self.romeo.expect_stanza(&[&sender, &format!(">{text}<")]).await)
    }

    /// Sends a message whose `id` is its text. Returns its stanza id, once it has arrived on the other network.
    pub async fn say_in_room(&mut self, text: &str) -> String {
        self.romeo.send(groupchat_xml(text, &format!("<body>{text}</body>")));
        self.network.wait_for(text).await;
        stanza_id(&self.romeo.expect_stanza(&[&format!("id='{text}'")]).await)
    }
}

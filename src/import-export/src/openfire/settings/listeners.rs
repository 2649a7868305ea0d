//! Maps Openfire's ports and its network interface to Vesta's listeners.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use super::limit::Limit;
use super::plan::Plan;
use crate::openfire::properties::Properties;

const INTERFACE: &str = "network.interface";

/// One of Vesta's listeners, and the properties that configure it in Openfire.
pub(super) struct Listener {
    /// Vesta's key.
    pub(super) key: &'static str,
    /// The property that enables the listener.
    pub(super) switch: &'static str,
    /// The property with its port.
    port: &'static str,
    default_port: u16,
}

const CLIENTS: [Listener; 2] = [
    Listener::new("clients.starttls", "xmpp.socket.plain.active", "xmpp.socket.plain.port", 5222),
    Listener::new("clients.direct_tls", "xmpp.socket.ssl.active", "xmpp.socket.ssl.port", 5223),
];
const WEB: Listener = Listener::new("web.https", "httpbind.enabled", "httpbind.port.secure", 7443);
const PROXY: Listener = Listener::new("proxy.listen", "xmpp.proxy.enabled", "xmpp.proxy.port", 7777);

impl Listener {
    pub(super) const fn new(key: &'static str, switch: &'static str, port: &'static str, default_port: u16) -> Self {
        Self { key, switch, port, default_port }
    }

    /// The port, unless the listener is disabled or its port is not positive.
    pub(super) fn open_port(&self, properties: &Properties) -> Option<u16> {
        let port: Option<u16> = match properties.get(self.port) {
            Some(text) => text.parse().ok(),
            None => Some(self.default_port),
        };
        let is_enabled = properties.is_enabled(self.switch, true);
        if !is_enabled || port == Some(0) {
            return None;
        }
        port
    }

    /// Opens or closes the listener as in Openfire, and returns whether it is open.
    pub(super) fn configure(&self, plan: &mut Plan<'_>, properties: &Properties) -> bool {
        let Some(port) = self.open_port(properties) else {
            self.close(plan, self.switch);
            return false;
        };
        let interface = interface(properties).unwrap_or(Ipv4Addr::LOCALHOST.into());
        plan.set(self.key, vec![SocketAddr::new(interface, port).to_string()]);
        if !interface.is_unspecified() {
            plan.needs_file(self.key, INTERFACE);
        }
        true
    }

    /// Gives the listener no addresses. `property` is the cause, for the report.
    fn close(&self, plan: &mut Plan<'_>, property: &str) {
        plan.set(self.key, Vec::<String>::new());
        let is_closed_already =
            plan.current(self.key).is_some_and(|current| current.as_array().is_some_and(|it| it.is_empty()));
        if !is_closed_already {
            plan.needs_file(self.key, property);
        }
    }
}

/// The address on which Openfire listens. `None` if the interface is given by a host name.
fn interface(properties: &Properties) -> Option<IpAddr> {
    properties.get(INTERFACE).unwrap_or("0.0.0.0").trim_matches(['[', ']']).parse().ok()
}

/// Whether a `*.cert.policy` property demands a certificate.
pub(super) fn needs_certificate(properties: &Properties, name: &str) -> bool {
    properties.get(name).is_some_and(|policy| policy.eq_ignore_ascii_case("needed"))
}

/// Whether a `*.tls.policy` property forbids plaintext.
pub(super) fn needs_tls(properties: &Properties, name: &str) -> bool {
    !matches!(properties.get(name), None | Some("optional" | "disabled"))
}

pub(super) fn configure(plan: &mut Plan<'_>, properties: &Properties) {
    if !properties.has_openfire_xml {
        let reason = "not found, so a limit to one network interface is missed; put it beside security.xml";
        plan.changed("openfire.xml", reason);
    }
    if interface(properties).is_none() {
        plan.changed(INTERFACE, "not an IP address, so the listeners use 127.0.0.1; write the address in its place");
    }
    for listener in CLIENTS {
        listener.configure(plan, properties);
    }
    configure_proxy(plan, properties);
    configure_web(plan, properties);
    configure_console(plan, properties);
}

/// Turns the file transfer proxy on or off, as in Openfire.
fn configure_proxy(plan: &mut Plan<'_>, properties: &Properties) {
    if PROXY.open_port(properties).is_some() {
        PROXY.configure(plan, properties);
        plan.set("proxy.enabled", true);
        if let Some(host) = properties.list("xmpp.proxy.externalip").first() {
            plan.set("proxy.public_host", *host);
        }
    } else {
        plan.restrict("proxy.enabled", Limit::OFF, PROXY.switch);
    }
}

fn configure_web(plan: &mut Plan<'_>, properties: &Properties) {
    const POLICY: &str = "httpbind.client.cert.policy";
    if WEB.configure(plan, properties) && needs_certificate(properties, POLICY) {
        WEB.close(plan, POLICY);
        plan.changed(POLICY, "the web listener cannot demand certificates, so it is closed; use a proxy that does");
    }
    let has_plain_port = properties.number("httpbind.port.plain").is_none_or(|port| port > 0);
    if has_plain_port && properties.is_enabled(WEB.switch, true) {
        plan.note(
            "The plain HTTP port is left closed, because it would carry passwords. Behind a proxy, set web.http.",
        );
    }
}

fn configure_console(plan: &mut Plan<'_>, properties: &Properties) {
    let ports = ["adminConsole.port", "adminConsole.securePort"].map(|name| properties.number(name));
    let are_both_closed = ports.iter().all(|port| port.is_some_and(|number| number <= 0));
    if are_both_closed {
        plan.restrict("console.enabled", Limit::OFF, "adminConsole.port");
    } else {
        plan.note("The console listens only on 127.0.0.1:9090. For other machines, set console.https.");
    }
}

// Starts Converse.js against the server that served this page. `?transport=bosh` is for networks that block WebSocket.
import converse from "./dist/converse.min.js";

const { domain, registration } = document.documentElement.dataset;
const url = (path) => new URL(path, location.href).href;
const useBosh = new URLSearchParams(location.search).get("transport") === "bosh";

// Links to the page for a forgotten password, unless the account pages are disabled. That page's heading is in the visitor's language.
async function addResetLink(field) {
    const href = url(`../account/forgot?${new URLSearchParams({ domain })}`);
    const response = await fetch(href, { credentials: "omit" });
    if (!response.ok) return;
    const { textContent } = new DOMParser().parseFromString(await response.text(), "text/html").querySelector("h1");
    field?.after(Object.assign(document.createElement("a"), { href, textContent, style: "display: block; text-align: end" }));
}

converse.plugins.add("login-page", {
    initialize() {
        const { elements } = this._converse.api;
        // The footer loads its sponsors' images from another site.
        elements.define("converse-footer", class extends HTMLElement {});
        // This element is rendered with the login form.
        elements.define("converse-register-link", class extends elements.registry["converse-register-link"] {
            firstUpdated() {
                addResetLink(this.closest("form")?.querySelector("input[name=password]"));
            }
        });
    },
});

converse.initialize({
    ...(useBosh ? { bosh_service_url: url("../http-bind") } : { websocket_url: url("../ws").replace(/^http/, "ws") }),
    allow_registration: registration === "true",
    assets_path: url("dist"),
    auto_reconnect: true,
    default_domain: domain,
    discover_connection_methods: false,
    enable_smacks: !useBosh,
    muc_nickname_from_jid: true,
    registration_domain: domain,
    sounds_path: url("dist/sounds/"),
    view_mode: "fullscreen",
    whitelisted_plugins: ["login-page"],
});

// Starts Converse.js against the server that served this page. `?transport=bosh` is for networks that block WebSocket.
import converse from "./dist/converse.min.js";

const { domain, registration } = document.documentElement.dataset;
const url = (path) => new URL(path, location.href).href;
const useBosh = new URLSearchParams(location.search).get("transport") === "bosh";

// The login page's footer loads its sponsors' images from another site.
converse.plugins.add("no-footer", {
    initialize() {
        this._converse.api.elements.define("converse-footer", class extends HTMLElement {});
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
    whitelisted_plugins: ["no-footer"],
});

  mod_bosh: {}
  mod_configure: {}
  mod_http_upload:
    put_url: "http://localhost:@http@/upload"
    docroot: "@directory@/data"
    access: everybody
  mod_proxy65:
    ip: "127.0.0.1"
    hostname: "127.0.0.1"
    port: @proxy@

listen:
  - port: @http@
    ip: "127.0.0.1"
    module: ejabberd_http
    request_handlers:
      /xmpp-websocket: ejabberd_http_ws
      /http-bind: mod_bosh
      /upload: mod_http_upload

access_rules:
  configure:
    allow:
      user: romeo@localhost

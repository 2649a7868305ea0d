# What Debian's package brings, less what listens elsewhere and what bounds clients. `peers/ejabberd` fills it in.
hosts:
  - localhost
loglevel: warning
certfiles:
  - "@directory@/clients.pem"
  - "@directory@/clients.key"

listen:
  - port: @starttls@
    ip: "127.0.0.1"
    module: ejabberd_c2s
    max_stanza_size: 262144
    backlog: 1024
    shaper: none
    starttls: true
  - port: @direct_tls@
    ip: "127.0.0.1"
    module: ejabberd_c2s
    max_stanza_size: 262144
    backlog: 1024
    shaper: none
    tls: true
  - port: @websocket@
    ip: "127.0.0.1"
    module: ejabberd_http
    backlog: 1024
    request_handlers:
      /ws: ejabberd_http_ws

auth_password_format: scram
disable_sasl_mechanisms: [@disabled_mechanisms@]
registration_timeout: infinity
max_fsm_queue: 100000

access_rules:
  everybody:
    allow: all
shaper_rules:
  max_user_sessions: infinity
  max_user_offline_messages: 5000

modules:
  mod_adhoc: {}
  mod_blocking: {}
  mod_caps: {}
  mod_carboncopy: {}
  mod_client_state: {}
  mod_disco: {}
  mod_last: {}
  mod_muc:
    host: rooms.localhost
    access: everybody
    access_create: everybody
    max_users: 20000
    db_type: @rooms_database@
    default_room_options:
      persistent: @room_archive@
      max_users: 20000
      mam: true
      allow_subscription: true
  mod_offline:
    access_max_user_messages: max_user_offline_messages
    use_mam_for_storage: @room_archive@
  mod_ping: {}
  mod_privacy: {}
  mod_private: {}
  mod_pubsub:
    plugins:
      - flat
      - pep
  mod_push: {}
  mod_push_keepalive: {}
  mod_register:
    access: everybody
    password_strength: 0
  mod_roster:
    versioning: true
  mod_shared_roster: {}
  mod_stream_mgmt:
    resend_on_timeout: if_offline
  mod_vcard:
    search: @search@
  mod_vcard_xupdate: {}
  mod_version: {}

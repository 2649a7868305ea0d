# One process with a bridge to IRC, a bridge to Matrix and a plug-in. The Secrets must exist.
domain: example.com

bridges:
  - name: libera
    protocol: irc
    domain: irc.example.com
    existingSecret: libera
    config:
      url: ircs://irc.libera.chat
      links: [{room: garden@rooms.example.com, channel: "#garden"}]
  - name: synapse
    protocol: matrix
    domain: matrix.example.com
    existingSecret: synapse-bridge
    config:
      url: http://synapse:8008
      server_name: example.org
      token_file: /etc/vesta/bridge/token
      links: [{room: garden@rooms.example.com, matrix: "#garden:example.org"}]

plugins:
  - {name: words, image: example/word-filter:1, port: 50051, config: {kinds: [message], timeout: 200ms}}

## Settings

key-modules-block_lists-enabled = Gemeinsame Sperrlisten nutzen
    .help = Gelistete können weder Fremden schreiben noch Räume betreten, in denen sie nicht Mitglied sind.
    .words = RTBL, spam
key-modules-block_lists-sources = Gemeinsame Sperrlisten
    .help = Eine pro Zeile, etwa `xmppbl.org/muc_bans_sha256`. Die Liste eines anderen Servers braucht Föderation.
    .words = RTBL, spam

## Pages and forms

block-lists = { menu-page-block-lists }
    .empty = Abonnieren Sie eine gemeinsame Sperrliste, um bekannte Spammer von Räumen und Benutzern fernzuhalten.
    .choose = Listen wählen
    .source = Liste
    .entries = Einträge
    .fetched = Zuletzt vollständig gelesen
    .problem = Problem
blocklist-fetch = Jetzt abrufen
    .intro = Der Server abonniert erneut und liest alle Einträge.
menu-page-block-lists = Sperrlisten

## Audit log

audited-blocklist-fetch = { $actor } hat die Sperrlisten abgerufen

## Notices

block-lists-requested = Angeforderte Sperrlisten: { $count }.

## Settings

key-modules-block_lists-enabled = Use shared block lists
    .help = Listed users cannot write to strangers, or enter rooms of which they are not members.
    .words = RTBL, spam
key-modules-block_lists-sources = Shared block lists
    .help = One per line, such as `xmppbl.org/muc_bans_sha256`. Another server's list needs federation.
    .words = RTBL, spam

## Pages and forms

block-lists = { menu-page-block-lists }
    .empty = Subscribe to a shared block list to keep known spammers out of rooms and away from your users.
    .choose = Choose lists
    .source = List
    .entries = Entries
    .fetched = Last read in full
    .problem = Problem
blocklist-fetch = Fetch now
    .intro = The server subscribes again and reads all entries.
menu-page-block-lists = Block lists

## Audit log

audited-blocklist-fetch = { $actor } fetched the block lists

## Notices

block-lists-requested = Block lists requested: { $count }.

package interop;

import java.net.InetAddress;
import java.util.List;
import java.util.stream.Stream;

import org.jivesoftware.smack.StanzaCollector;
import org.jivesoftware.smack.filter.StanzaFilter;
import org.jivesoftware.smack.packet.Message;
import org.jivesoftware.smack.packet.Presence;
import org.jivesoftware.smack.packet.Stanza;
import org.jivesoftware.smack.packet.StanzaBuilder;
import org.jivesoftware.smack.roster.Roster;
import org.jivesoftware.smack.tcp.XMPPTCPConnection;
import org.jivesoftware.smack.tcp.XMPPTCPConnectionConfiguration;
import org.jivesoftware.smack.util.TLSUtils;
import org.jivesoftware.smackx.blocking.BlockingCommandManager;
import org.jivesoftware.smackx.bookmarks.BookmarkManager;
import org.jivesoftware.smackx.muc.MultiUserChatManager;
import org.jivesoftware.smackx.offline.OfflineMessageManager;
import org.jivesoftware.smackx.privacy.PrivacyListManager;
import org.jivesoftware.smackx.privacy.packet.PrivacyItem;
import org.jivesoftware.smackx.search.UserSearchManager;
import org.jivesoftware.smackx.sharedgroups.SharedGroupManager;
import org.jxmpp.jid.impl.JidCreate;
import org.jxmpp.jid.parts.Resourcepart;

/** Makes the calls of Spark's features as the users ann and bob, and prints their results. Argument: the port. */
public final class SparkRequests {
    private final XMPPTCPConnection ann;
    private final XMPPTCPConnection bob;

    private SparkRequests(int port) throws Exception {
        ann = logIn(port, "ann");
        bob = logIn(port, "bob");
        bob.sendStanza(StanzaBuilder.buildPresence().build());
    }

    public static void main(String[] arguments) throws Exception {
        var requests = new SparkRequests(Integer.parseInt(arguments[0]));
        requests.fetchOfflineMessages();
        requests.hideAndBlock();
        requests.findContacts();
        requests.useRooms();
        System.exit(0);
    }

    private static XMPPTCPConnection logIn(int port, String name) throws Exception {
        var connection = new XMPPTCPConnection(TLSUtils.acceptAllCertificates(XMPPTCPConnectionConfiguration.builder())
                .setHostAddress(InetAddress.getLoopbackAddress()).setPort(port).setXmppDomain("localhost").setSendPresence(false).build());
        connection.setReplyTimeout(30_000);
        connection.connect().login(name, name);
        return connection;
    }

    private static <T extends Stanza> T exchange(XMPPTCPConnection sender, Stanza stanza, XMPPTCPConnection receiver, StanzaFilter wanted)
            throws Exception {
        try (StanzaCollector collector = receiver.createStanzaCollector(wanted)) {
            sender.sendStanza(stanza);
            return collector.nextResult(30_000);
        }
    }

    private static Message chat(XMPPTCPConnection recipient, String body) {
        return StanzaBuilder.buildMessage().to(recipient.getUser().asBareJid()).ofType(Message.Type.chat).setBody(body).build();
    }

    private void fetchOfflineMessages() throws Exception {
        var offline = OfflineMessageManager.getInstanceFor(ann);
        bob.sendStanza(chat(ann, "waiting"));
        for (int attempt = 0; attempt < 300 && offline.getMessageCount() == 0; attempt++) {
            Thread.sleep(100);
        }
        var nodes = offline.getHeaders().stream().map(it -> it.getStamp()).toList();
        var bodies = offline.getMessages(nodes).stream().map(Message::getBody).toList();
        offline.deleteMessages(nodes);
        System.out.println("offline: " + nodes.size() + " " + bodies + " " + offline.getMessageCount());
    }

    private void hideAndBlock() throws Exception {
        var lists = PrivacyListManager.getInstanceFor(ann);
        var everybody = new PrivacyItem(false, 1);
        everybody.setFilterPresenceOut(true);
        lists.createPrivacyList("Invisible_List", List.of(everybody));
        lists.setActiveListName("Invisible_List");
        Roster.getInstanceFor(ann).reloadAndWait();
        var seen = bob.createStanzaCollector(it -> it instanceof Presence presence && presence.isAvailable() && ann.getUser().equals(it.getFrom()));
        exchange(ann, StanzaBuilder.buildPresence().build(), ann, it -> bob.getUser().equals(it.getFrom()));
        Message received = exchange(bob, chat(ann, "hello"), ann, it -> it instanceof Message);
        exchange(ann, chat(bob, "hello"), bob, it -> it instanceof Message);
        System.out.println("invisible: " + Roster.getInstanceFor(ann).getEntryCount() + " " + (seen.pollResult() != null) + " " + received.getBody());
        lists.declineActiveList();
        ann.sendStanza(StanzaBuilder.buildPresence().build());
        System.out.println("visible: " + (seen.nextResult(30_000) != null));

        var blocked = new PrivacyItem(PrivacyItem.Type.jid, "bob@localhost", false, 1);
        blocked.setFilterMessage(true);
        blocked.setFilterPresenceOut(true);
        lists.createPrivacyList("Blocked", List.of(blocked));
        lists.setDefaultListName("Blocked");
        Message bounce = exchange(bob, chat(ann, "again"), bob, it -> it.getError() != null);
        System.out.println("blocked: " + BlockingCommandManager.getInstanceFor(ann).getBlockList() + " " + bounce.getError().getCondition());
    }

    private void findContacts() throws Exception {
        var search = new UserSearchManager(ann);
        var service = search.getSearchServices().get(0);
        var form = search.getSearchForm(service).getFillableForm();
        form.setAnswer("search", "rob*smi*");
        Stream.of("Username", "Name", "Email").forEach(it -> form.setAnswer(it, true));
        var row = search.getSearchResults(form, service).getRows().get(0);
        System.out.println("search: " + Stream.of("Username", "Name", "Email").map(it -> row.getValues(it).get(0)).toList());
        System.out.println("shared groups: " + SharedGroupManager.getSharedGroups(ann));
    }

    private void useRooms() throws Exception {
        var rooms = MultiUserChatManager.getInstanceFor(ann);
        var room = JidCreate.entityBareFrom("BookClub@rooms.localhost");
        var names = rooms.getRoomsHostedBy(room.asDomainBareJid()).values().stream().map(it -> it.getName()).toList();
        rooms.getMultiUserChat(room).join(Resourcepart.from("Ann"));
        var away = StanzaBuilder.buildPresence().to(room).setMode(Presence.Mode.away).build();
        Presence echo = exchange(ann, away, ann, it -> it instanceof Presence presence && presence.isAway());
        System.out.println("rooms: " + names + " " + echo.getMode());
        var bookmarks = BookmarkManager.getBookmarkManager(ann);
        bookmarks.addBookmarkedConference("Books", room, true, null, null);
        System.out.println("bookmarks: " + bookmarks.getBookmarkedConferences().stream().map(it -> it.getJid()).toList());
    }
}

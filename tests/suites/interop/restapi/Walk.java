import java.util.Date;
import java.util.List;
import java.util.function.Supplier;
import javax.ws.rs.core.Response;
import javax.xml.bind.JAXBException;
import org.eclipse.persistence.jaxb.JAXBContextFactory;
import org.igniterealtime.restclient.RestApiClient;
import org.igniterealtime.restclient.entity.*;
import org.igniterealtime.restclient.enums.SupportedMediaType;

/** Uses Openfire's Java client against a server at which juliet is online. Arguments: the port, the secret, and XML or JSON. */
public class Walk {
    private static RestApiClient api;
    private static boolean isXml;
    private static int failures;

    public static void main(String[] arguments) {
        var token = new AuthenticationToken(arguments[1]);
        api = new RestApiClient("http://localhost", Integer.parseInt(arguments[0]), token, SupportedMediaType.valueOf(arguments[2]));
        isXml = arguments[2].equals("XML");
        users();
        groups();
        if (isXml || supportsRoomsInJson()) {
            rooms();
        }
        sessionsAndProperties();
        expect(200, () -> api.deleteGroup("Verona"));
        expect(200, () -> api.deleteUser("romeo"));
        System.exit(failures);
    }

    private static void users() {
        var user = new UserEntity("romeo", "Romeo", "romeo@verona.example", "a rose");
        user.setProperties(List.of(new UserProperty("house", "Montague")));
        expect(201, () -> api.createUser(user));
        user.setName("Rom\u00e9o");
        expect(200, () -> api.updateUser(user));
        expect("Rom\u00e9o", () -> api.getUser("romeo").getName());
        expect("Montague", () -> api.getUser("romeo").getProperties().get(0).getValue());
        expectInXml(2, () -> api.getUsers().getUsers().size());
        expect(201, () -> api.lockoutUser("romeo"));
        expect(200, () -> api.unlockUser("romeo"));
        var item = new RosterItemEntity("juliet@localhost", "J", 3);
        expect(201, () -> api.addRosterEntry("romeo", item));
        item.setGroups(List.of("Loves"));
        expect(200, () -> api.updateRosterEntry("romeo", item));
        expect(List.of("Loves"), () -> api.getRoster("romeo").getRoster().get(0).getGroups());
        expect(200, () -> api.deleteRosterEntry("romeo", "juliet@localhost"));
    }

    private static void groups() {
        var group = new GroupEntity("Verona", "Town");
        expect(201, () -> api.createGroup(group));
        group.setAdmins(List.of("juliet"));
        expect(200, () -> api.updateGroup(group));
        expect(List.of("juliet@localhost"), () -> api.getGroup("Verona").getAdmins());
        expectInXml("Town", () -> api.getGroups().getGroups().get(0).getDescription());
        expect(201, () -> api.addUserToGroups("romeo", new UserGroupsEntity(List.of("Exiles"))));
        expect(201, () -> api.addUserToGroup("romeo", "Verona"));
        expectInXml(List.of("Exiles", "Verona"), () -> api.getUserGroups("romeo").getGroupNames());
        expect(200, () -> api.deleteUserFromGroup("romeo", "Exiles"));
    }

    /**
     * The client misspells three getters, such as getmemberGroups. Its JSON library rejects the class if reflection lists one of
     * their setters first, and that order can differ between runs.
     */
    private static boolean supportsRoomsInJson() {
        try {
            JAXBContextFactory.createContext(new Class<?>[] {MUCRoomEntity.class}, null);
            return true;
        } catch (JAXBException error) {
            System.err.println("Skipping rooms, because the client cannot map them to JSON: " + error);
            return false;
        }
    }

    private static void rooms() {
        expect(201, () -> api.createChatRoom(new MUCRoomEntity("garden", "garden", "Green")));
        expect(201, () -> api.addOwner("garden", "romeo"));
        expect(201, () -> api.addMemberGroup("garden", "Verona"));
        expect(200, () -> api.deleteMemberGroup("garden", "Verona"));
        var room = api.getChatRoom("garden");
        expectInXml(true, () -> isRecent(room.getCreationDate()));
        room.setPublicRoom(true);
        expect(200, () -> api.updateChatRoom(room));
        expect(List.of("romeo@localhost"), () -> api.getChatRoom("garden").getOwners());
        expectInXml(List.of("romeo@localhost"), () -> api.getChatRooms().getMucRooms().get(0).getOwners());
        expect(200, () -> api.deleteChatRoom("garden"));
    }

    private static void sessionsAndProperties() {
        expectInXml("127.0.0.1", () -> api.getSessions().getSessions().get(0).getHostAddress());
        expectInXml(true, () -> isRecent(api.getSessions("juliet").getSessions().get(0).getLastActionDate()));
        expect(200, () -> api.deleteSessions("juliet"));
        expect(201, () -> api.createSystemProperty(new SystemProperty("colour", "red")));
        expect(200, () -> api.updateSystemProperty(new SystemProperty("colour", "blue")));
        expect("blue", () -> api.getSystemProperty("colour").getValue());
        expect("colour", () -> api.getSystemProperties().getProperties().get(0).getKey());
        expect(200, () -> api.deleteSystemProperty("colour"));
    }

    private static boolean isRecent(Date date) {
        return Math.abs(date.getTime() - System.currentTimeMillis()) < 600_000;
    }

    /** In JSON, this client expects other list names and dates than the plug-in's, such as "user" for "users". */
    private static void expectInXml(Object expected, Supplier<Object> call) {
        if (isXml) {
            expect(expected, call);
        }
    }

    /** Compares a call's result, or its status. A failure does not end the run. */
    private static void expect(Object expected, Supplier<Object> call) {
        Object actual;
        try {
            Object result = call.get();
            actual = result instanceof Response response ? response.getStatus() : result;
        } catch (RuntimeException error) {
            actual = error;
        }
        if (!expected.equals(actual)) {
            new AssertionError("expected " + expected + ", got " + actual).printStackTrace();
            failures++;
        }
    }
}

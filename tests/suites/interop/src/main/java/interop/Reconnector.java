package interop;

import org.jivesoftware.smack.ConnectionListener;
import org.jivesoftware.smack.ReconnectionManager;
import org.jivesoftware.smack.XMPPConnection;
import org.jivesoftware.smack.tcp.XMPPTCPConnection;
import org.jivesoftware.smack.tcp.XMPPTCPConnectionConfiguration;
import org.jivesoftware.smack.util.TLSUtils;

/** Stays connected with Smack's automatic reconnection, and logs each login. Arguments: port, domain, user and password. */
public final class Reconnector implements ConnectionListener {
    private int logins;

    @Override
    public void authenticated(XMPPConnection connection, boolean resumed) {
        System.err.println("login " + ++logins + (resumed ? ": resumed" : ": new session"));
    }

    public static void main(String[] arguments) throws Exception {
        XMPPTCPConnection connection = new XMPPTCPConnection(TLSUtils.acceptAllCertificates(XMPPTCPConnectionConfiguration.builder())
                .setHost("127.0.0.1")
                .setPort(Integer.parseInt(arguments[0]))
                .setXmppDomain(arguments[1])
                .build());
        connection.setReplyTimeout(60_000);
        connection.addConnectionListener(new Reconnector());
        ReconnectionManager.getInstanceFor(connection).enableAutomaticReconnection();
        connection.connect().login(arguments[2], arguments[3]);
        Thread.currentThread().join();
    }
}

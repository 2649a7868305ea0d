package interop;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.atomic.AtomicLong;

import org.jivesoftware.smack.ConnectionConfiguration.SecurityMode;
import org.jivesoftware.smack.filter.MessageWithBodiesFilter;
import org.jivesoftware.smack.tcp.XMPPTCPConnection;

/** Smack's part in loadtest/clients: holds connections, and prints a line per batch of messages. Arguments: port and count. */
public final class Receiver {
    private static final long BATCH = 100_000;
    private static final List<XMPPTCPConnection> CONNECTIONS = new ArrayList<>();

    private Receiver() {}

    public static void main(String[] arguments) throws Exception {
        XMPPTCPConnection.setUseStreamManagementDefault(false);
        AtomicLong received = new AtomicLong();
        for (int number = 1; number <= Integer.parseInt(arguments[1]); number++) {
            String jid = "user" + number + "@localhost/benchmark";
            XMPPTCPConnection connection = FileEcho.connection(arguments[0], jid, "the benchmark's password", SecurityMode.required);
            connection.addSyncStanzaListener(message -> {
                if (received.incrementAndGet() % BATCH == 0) {
                    System.out.println("batch");
                }
            }, MessageWithBodiesFilter.INSTANCE);
            connection.connect().login();
            CONNECTIONS.add(connection);
        }
        System.gc();
        System.out.println("ready");
        Thread.currentThread().join();
    }
}

package interop;

import java.io.ByteArrayInputStream;
import java.net.InetAddress;
import java.util.concurrent.ArrayBlockingQueue;
import java.util.concurrent.BlockingQueue;

import org.jivesoftware.smack.ConnectionConfiguration.SecurityMode;
import org.jivesoftware.smack.tcp.XMPPTCPConnection;
import org.jivesoftware.smack.tcp.XMPPTCPConnectionConfiguration;
import org.jivesoftware.smackx.bytestreams.socks5.Socks5Proxy;
import org.jivesoftware.smackx.filetransfer.FileTransferManager;
import org.jivesoftware.smackx.filetransfer.FileTransferNegotiator;
import org.jivesoftware.smackx.filetransfer.FileTransferRequest;
import org.jxmpp.jid.EntityFullJid;
import org.jxmpp.jid.impl.JidCreate;

/** Receives a file with Smack, and sends it back. Arguments: port, full JID, password, and socks5 or in-band. */
public final class FileEcho {
    private FileEcho() {}

    /** A connection to loopback. */
    static XMPPTCPConnection connection(String port, String address, String password, SecurityMode security) throws Exception {
        EntityFullJid jid = JidCreate.entityFullFrom(address);
        return new XMPPTCPConnection(XMPPTCPConnectionConfiguration.builder()
                .setXmppAddressAndPassword(jid.asEntityBareJid(), password)
                .setResource(jid.getResourcepart())
                .setHostAddress(InetAddress.getLoopbackAddress())
                .setPort(Integer.parseInt(port))
                .setSecurityMode(security)
                .build());
    }

    public static void main(String[] arguments) throws Exception {
        Socks5Proxy.setLocalSocks5ProxyEnabled(false);
        FileTransferNegotiator.IBB_ONLY = arguments[3].equals("in-band");
        XMPPTCPConnection connection = connection(arguments[0], arguments[1], arguments[2], SecurityMode.disabled);
        connection.connect().login();
        FileTransferManager manager = FileTransferManager.getInstanceFor(connection);
        BlockingQueue<FileTransferRequest> requests = new ArrayBlockingQueue<>(1);
        manager.addFileTransferListener(requests::add);
        System.out.println("ready");

        FileTransferRequest request = requests.take();
        byte[] data = request.accept().receiveFile().readAllBytes();
        manager.createOutgoingFileTransfer(request.getRequestor().asEntityFullJidOrThrow())
                .sendStream(new ByteArrayInputStream(data), request.getFileName(), data.length, "The same file");
        // The test ends the process.
        requests.take();
    }
}

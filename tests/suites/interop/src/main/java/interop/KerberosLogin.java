package interop;

import java.util.Map;

import javax.security.auth.login.AppConfigurationEntry;
import javax.security.auth.login.AppConfigurationEntry.LoginModuleControlFlag;
import javax.security.auth.login.Configuration;

import org.jivesoftware.smack.tcp.XMPPTCPConnection;
import org.jivesoftware.smack.tcp.XMPPTCPConnectionConfiguration;
import org.jivesoftware.smack.util.TLSUtils;

/** Logs in with Smack and the ticket in KRB5CCNAME, and prints the mechanism and account. Arguments: host, port and domain. */
public final class KerberosLogin {
    private KerberosLogin() {}

    public static void main(String[] arguments) throws Exception {
        System.setProperty("java.security.krb5.conf", System.getenv("KRB5_CONFIG"));
        System.setProperty("javax.security.auth.useSubjectCredsOnly", "false");
        Configuration.setConfiguration(new Configuration() {
            @Override
            public AppConfigurationEntry[] getAppConfigurationEntry(String name) {
                return new AppConfigurationEntry[] {new AppConfigurationEntry("com.sun.security.auth.module.Krb5LoginModule",
                        LoginModuleControlFlag.REQUIRED, Map.of("useTicketCache", "true", "doNotPrompt", "true"))};
            }
        });
        XMPPTCPConnection connection = new XMPPTCPConnection(TLSUtils.acceptAllCertificates(XMPPTCPConnectionConfiguration.builder())
                .setHost(arguments[0])
                .setPort(Integer.parseInt(arguments[1]))
                .setXmppDomain(arguments[2])
                .build());
        connection.setReplyTimeout(60_000);
        connection.connect().login("unused", "unused");
        System.out.println(connection.getUsedSaslMechansism() + " " + connection.getUser().asBareJid());
        connection.disconnect();
    }
}

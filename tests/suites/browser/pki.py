"""A root CA and an intermediate one, made with OpenSSL so that the files are those that administrators have."""

import socket
import ssl
import subprocess

from harness import install

EC_KEY = "ec -pkeyopt ec_paramgen_curve:P-256"


class Pki:
    def __init__(self, directory):
        self.directory = directory
        self.request("root", EC_KEY, "")
        self.request("Verona", EC_KEY, "-CA root.crt -CAkey root.key")

    def openssl(self, arguments):
        install("OpenSSL")
        return subprocess.check_output(["openssl", *arguments.split()], cwd=self.directory)

    def request(self, name, key, options):
        self.openssl(
            f"req -x509 -nodes -days 90 -subj /CN={name} -newkey {key} -keyout {name}.key -out {name}.crt {options}"
        )

    def issue(self, name, domain, key=EC_KEY):
        """Writes NAME.crt and NAME.key."""
        extensions = f"-addext subjectAltName=DNS:{domain} -addext basicConstraints=CA:FALSE"
        self.request(name, key, f"-CA Verona.crt -CAkey Verona.key {extensions}")

    def read(self, *names):
        return b"".join((self.directory / name).read_bytes() for name in names)

    def served_name(self, port, domain):
        """The common name of the certificate after STARTTLS, or None if it does not lead to the root."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(self.directory / "root.crt")
        header = f"<stream:stream xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams' to='{domain}' version='1.0'>"
        with socket.create_connection(("127.0.0.1", port), timeout=30) as plain:
            for text, end in [(header, b"features>"), ("<starttls xmlns='urn:ietf:params:xml:ns:xmpp-tls'/>", b"/>")]:
                plain.sendall(text.encode())
                received = b""
                while not received.endswith(end):
                    chunk = plain.recv(4096)
                    assert chunk, received
                    received += chunk
            try:
                with context.wrap_socket(plain, server_hostname=domain) as secured:
                    return secured.getpeercert()["subject"][0][0][1]
            except ssl.SSLCertVerificationError:
                return None

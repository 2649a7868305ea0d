"""An OpenID provider on loopback whose tokens and responses a test chooses."""

import base64
import json
import subprocess
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, urlencode, urlsplit

from harness import install


def encode(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def openssl(*arguments, data=b""):
    install("OpenSSL")
    return subprocess.run(["openssl", *arguments], input=data, capture_output=True, check=True).stdout


class MockProvider(ThreadingHTTPServer):
    def __init__(self, directory):
        super().__init__(("127.0.0.1", 0), Handler)
        self.issuer, self.key = f"http://127.0.0.1:{self.server_port}", directory / "provider.key"
        self.endpoints = ["authorization", "token", "userinfo", "introspection"]
        # By token: the claims, or an HTTP status.
        self.userinfo, self.introspection = {}, {}
        self.needs_secret_in_body = False
        self.rotate_key()
        threading.Thread(target=self.serve_forever, args=[0.05]).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def rotate_key(self):
        openssl("genrsa", "-out", self.key, "2048")
        self.modulus = bytes.fromhex(openssl("rsa", "-in", self.key, "-noout", "-modulus").decode().split("=")[1])
        self.keys = [{"kty": "RSA", "kid": "key", "n": encode(self.modulus), "e": "AQAB"}]

    def sign(self, claims, **header):
        now = int(time.time())
        parts = [{"alg": "RS256", "kid": "key"} | header, {"iss": self.issuer, "iat": now, "exp": now + 600} | claims]
        text = ".".join(encode(json.dumps(part).encode()) for part in parts)
        return f"{text}.{encode(openssl('dgst', '-sha256', '-sign', self.key, data=text.encode()))}"

    def sign_on(self, page, server, id_claims, access_token):
        """Logs a page in to the console with these tokens, and returns the console's response."""
        self.id_claims, self.access_token = id_claims, access_token
        return page.request.get(f"{server.console}/login/oidc?domain=localhost")

    def answer(self, path, form, authorization):
        scheme, _, credential = authorization.partition(" ")
        secret = form.get("client_secret")
        if scheme == "Basic" and not self.needs_secret_in_body:
            secret = base64.b64decode(credential).decode().split(":")[1]
        match path:
            case "/.well-known/openid-configuration":
                endpoints = {f"{name}_endpoint": f"{self.issuer}/{name}" for name in self.endpoints}
                return endpoints | {"issuer": self.issuer, "jwks_uri": f"{self.issuer}/keys"}
            case "/keys":
                return {"keys": self.keys}
            case "/userinfo":
                return self.userinfo.get(credential, 401)
            case "/tokeninfo":
                return self.introspection.get(form["access_token"], 400)
            case _ if secret != "secret":
                return 401
            case "/introspection":
                return self.introspection.get(form["token"], {"active": False})
            case "/token" if form["code"] == "code":
                return {
                    "id_token": self.sign(self.id_claims | {"nonce": self.nonce}),
                    "access_token": self.access_token,
                }
        return 400


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        url = urlsplit(self.path)
        form = dict(parse_qsl(url.query or self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()))
        if url.path == "/authorization":
            self.server.nonce, body = form["nonce"], {}
            self.send_response(303)
            self.send_header(
                "Location", f"{form['redirect_uri']}?{urlencode({'code': 'code', 'state': form['state']})}"
            )
        else:
            answer = self.server.answer(url.path, form, self.headers.get("Authorization", ""))
            status, body = (answer, {}) if isinstance(answer, int) else (200, answer)
            self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def do_POST(self):
        self.do_GET()

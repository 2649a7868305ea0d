"""Key sets and mail logins in the formats of hosted services."""

import base64
import contextlib
import http.server
import json
import subprocess
import threading
import time
from urllib.parse import parse_qsl

from deployment import Server
from harness import run
from mail import emails, mail_server


@contextlib.contextmanager
def json_server(answer):
    """Yields a URL. `answer` gets a request's form fields, and returns a status and a document."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            status, document = answer(dict(parse_qsl(self.rfile.read(int(self.headers["Content-Length"] or 0)).decode())))
            self.send_response(status)
            self.end_headers()
            self.wfile.write(json.dumps(document).encode())

        do_POST = do_GET

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}/securetoken@system.example"
        server.shutdown()


def test_firebases_certificates_verify_a_token(tmp_path):
    def encode(data):
        return base64.urlsafe_b64encode(data).rstrip(b"=")

    key = tmp_path / "key"
    certificate = run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-keyout", key, "-subj", "/CN=a")
    parts = [{"alg": "RS256", "kid": "one"}, {"sub": "Uid7", "aud": "localhost", "exp": time.time() + 600}]
    message = b".".join(encode(json.dumps(it).encode()) for it in parts)
    token = message + b"." + encode(subprocess.check_output(["openssl", "dgst", "-sha256", "-sign", key], input=message))
    with json_server(lambda _: (200, {"broken": "-----BEGIN CERTIFICATE-----", "one": certificate})) as url:
        settings = f"authentication = {{ providers = ['jwt'], jwt.jwks_url = '{url}' }}"
        with Server(tmp_path, settings) as server:
            assert "valid for uid7@localhost" in server.ctl("jwt", "test", "localhost", "--token", text=token.decode())


def test_the_mail_server_gets_an_access_token(tmp_path):
    def issue(form):
        if form["client_id"] == "unscoped":
            return 200, {"access_token": "without-the-scope"}
        if (form["grant_type"], form["client_id"]) != ("client_credentials", "app"):
            return 400, {"error": "unauthorized_client", "error_description": "No such application.\r\nTrace ID: 1"}
        return 200, {"access_token": f"token-{form['client_secret']}"}

    with mail_server(tmp_path) as table, json_server(issue) as url:
        with Server(tmp_path, table) as server:
            assert "in that file" in server.ctl("setting", "set", "smtp.oauth.token_url", url, succeeds=False)
        with Server(tmp_path, f"{table}oauth = {{ token_url = '{url}', client_id = 'other' }}") as server:
            assert "No such application" in server.ctl("mail", "test", "ann@example.com", succeeds=False)
        with Server(tmp_path, f"{table}oauth = {{ token_url = '{url}', client_id = 'unscoped' }}") as server:
            error = server.ctl("mail", "test", "ann@example.com", succeeds=False)
            assert all(it in error for it in ["refused the access token", "https://mail.example/", "535"]), error
        with Server(tmp_path, f"{table}oauth = {{ token_url = '{url}', client_id = 'app' }}") as server:
            server.ctl("mail", "test", "ann@example.com")
            assert len(emails(server, "ann")) == 1

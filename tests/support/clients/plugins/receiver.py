"""Prints the webhook events whose signature the reference library accepts: python receiver.py PORT SECRET."""

import json
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer

from standardwebhooks import Webhook


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        event = Webhook(sys.argv[2]).verify(self.rfile.read(int(self.headers["content-length"])), dict(self.headers))
        print(event["type"], json.dumps(event["data"], sort_keys=True), flush=True)
        self.send_response(204)
        self.end_headers()


server = HTTPServer(("127.0.0.1", int(sys.argv[1])), Handler)
print("listening", flush=True)
server.serve_forever()

#!/usr/bin/env python3
"""Forwards one loopback port to another, and adds 1 ms to each round trip: delay.py LISTEN TARGET."""

import socket
import sys
import time
from contextlib import suppress
from threading import Thread


def forward(source: socket.socket, target: socket.socket, delay: float) -> None:
    target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    # A reset by either side ends the connection.
    with suppress(OSError):
        while data := source.recv(1 << 20):
            if delay:
                time.sleep(delay)
            target.sendall(data)
    with suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)


if __name__ == "__main__":
    listener = socket.create_server(("127.0.0.1", int(sys.argv[1])))
    while True:
        client, server = listener.accept()[0], socket.create_connection(("127.0.0.1", int(sys.argv[2])))
        for direction in ((client, server, 0.001), (server, client, 0)):
            Thread(target=forward, args=direction, daemon=True).start()

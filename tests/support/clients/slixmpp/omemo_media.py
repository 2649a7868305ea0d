"""Shares encrypted files (XEP-0454) with slixmpp's cipher.

slixmpp's plugin for XEP-0363 needs aiohttp, so this module requests the slot and transfers the file itself.
"""

import asyncio
import io
import ssl
import urllib.error
import urllib.parse
import urllib.request
import xml.etree.ElementTree as ET

from slixmpp.plugins.xep_0454 import XEP_0454

TIMEOUT_S = 10
UPLOAD = "urn:xmpp:http:upload:0"
CONTENT_TYPE = "application/octet-stream"


class Unchunked(io.BytesIO):
    """Reads to the end at once. With chunks, slixmpp 1.18 loops forever on a multiple of 4096 bytes of plaintext."""

    def read(self, size=-1):
        return super().read()


def unverified_tls():
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context


def http(request):
    """Returns the response's body."""
    https = urllib.request.HTTPSHandler(context=unverified_tls())
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), https)
    with opener.open(request, timeout=TIMEOUT_S) as response:
        return response.read()


def http_get(url):
    """An aesgcm: link implies HTTPS, but a test's server may speak plain HTTP."""
    try:
        return http(url._replace(scheme="https").geturl())
    except urllib.error.HTTPError:
        raise
    except OSError:
        return http(url._replace(scheme="http").geturl())


async def find_service(client):
    for info in await client.plugin["xep_0030"].get_info_from_domain(timeout=TIMEOUT_S):
        if UPLOAD in info["disco_info"]["features"]:
            return info["from"]
    raise ValueError("the server has no upload service")


async def upload(client, text):
    """Returns an aesgcm: link. The client needs the plugin xep_0030."""
    ciphertext, fragment = XEP_0454.encrypt(io.BytesIO(text.encode()))
    attributes = {"filename": "letter.txt", "size": str(len(ciphertext)), "content-type": CONTENT_TYPE}
    request = client.make_iq_get(ito=await find_service(client))
    request.append(ET.Element(f"{{{UPLOAD}}}request", attributes))
    result = await request.send(timeout=TIMEOUT_S)

    put = result.xml.find("{*}slot/{*}put")
    headers = {header.get("name"): header.text for header in put}
    headers["Content-Type"] = CONTENT_TYPE
    await asyncio.to_thread(http, urllib.request.Request(put.get("url"), ciphertext, headers, method="PUT"))

    url = urllib.parse.urlsplit(result.xml.find("{*}slot/{*}get").get("url"))
    return XEP_0454.format_url(url._replace(scheme="https").geturl(), fragment)


async def download(link):
    """Returns the text of the file behind an aesgcm: link."""
    url = urllib.parse.urlsplit(link)
    if url.scheme != "aesgcm":
        raise ValueError(f"not an aesgcm: link: {link}")
    ciphertext = await asyncio.to_thread(http_get, url._replace(fragment=""))
    return XEP_0454.decrypt(Unchunked(ciphertext), url.fragment).decode()

"""Everyday tasks with domains, certificates, DNS, federation and the set-up checklist."""

import base64
import contextlib
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime, timedelta

import pytest
from company import Company
from console import Console, assert_accessible
from harness import background, free_port, install
from pki import Pki
from playwright.sync_api import expect
from vesta_process import BINARY, ENVIRONMENT

DNS_PORT, CLOSED_PORT, FEDERATION_PORT = free_port(), free_port(), free_port()
SETTINGS = f"""
administration.dns_servers = ["127.0.0.1:{DNS_PORT}"]
federation.starttls = ["127.0.0.1:{FEDERATION_PORT}"]
federation.routes = {{ "partner.test" = "127.0.0.1:{CLOSED_PORT}" }}
acme = {{ enabled = true, http = [], directory = "https://127.0.0.1:{CLOSED_PORT}/dir" }}
"""


@pytest.fixture(scope="module")
def company(tmp_path_factory):
    with Company(tmp_path_factory.mktemp("company"), SETTINGS) as running:
        running.populate().api("POST /domains", name="capulet.test")
        yield running
        assert [line for line in running.log.read_text().splitlines() if "a translation is" in line] == []


@pytest.fixture
def pki(tmp_path):
    return Pki(tmp_path)


@contextlib.contextmanager
def dns_server(*records):
    install("dnsmasq")
    options = f"-d -C /dev/null -p {DNS_PORT} -a 127.0.0.1 --bind-interfaces --no-resolv --no-hosts --local=/test/"
    command = ["dnsmasq", *options.split(), *records]
    with background(command, stderr=subprocess.PIPE) as process:
        assert b"started" in process.stderr.readline()
        yield


def upload(console, files, notice):
    for label, content in files.items():
        file = {"name": "file", "mimeType": "application/octet-stream", "buffer": content}
        console.form.get_by_label(label, exact=True).set_input_files(file)
    console.submit(notice=notice)


@pytest.mark.extended
def test_add_and_remove_a_domain(company, console):
    console.go("Domains")
    console.run("Add domain", {"Domain name": "rooms.localhost"})
    expect(console.error_of("Domain name")).to_contain_text("already in use")
    console.submit({"Domain name": "Shop.localhost"}, "shop.localhost")
    expect(console.main).to_contain_text("Self-signed")
    expect(console.main).not_to_contain_text("4096")
    console.run("Remove domain", notice="shop.localhost")
    assert company.api("GET /domains?search=shop")["total"] == 0


@pytest.mark.extended
def test_deleting_a_domain_needs_its_typed_name(company, console):
    label = "Type the domain's name to confirm"
    company.api("POST /domains", name="doomed.localhost")
    console.go("Domains", "doomed.localhost", "Delete with all data")
    expect(console.form.get_by_label(label)).to_be_empty()
    assert_accessible(console.page)
    for wrong in ["doomed", "capulet.test"]:
        console.submit({label: wrong})
        expect(console.error_of(label)).to_contain_text("does not match")
    assert company.api("GET /domains?search=doomed")["total"] == 1
    console.submit({label: "Doomed.localhost"}, "Deleted doomed.localhost")
    assert company.api("GET /domains?search=doomed")["total"] == 0
    assert company.api("GET /domains?search=capulet")["total"] == 1


@pytest.mark.extended
def test_replace_the_self_signed_certificate_and_return_to_it(company, console, pki):
    pki.issue("leaf", "branch.localhost")
    console.go("Domains", "branch.localhost", "Upload certificate")
    files = {"Certificate": "leaf.crt", "Private key": "leaf.key", "Intermediate certificates": "Verona.crt"}
    upload(console, {label: pki.read(name) for label, name in files.items()}, "new certificate")
    expect(console.main).to_contain_text("Verona")
    assert pki.served_name(company.starttls, "branch.localhost") == "leaf"
    console.run("Remove certificate", notice="removed")
    expect(console.main).to_contain_text("Self-signed")
    assert pki.served_name(company.starttls, "branch.localhost") is None


def test_learn_why_a_file_is_refused(console, pki):
    pki.issue("leaf", "www.localhost")
    certificate, key = pki.read("leaf.crt"), pki.read("leaf.key")
    console.go("Domains", "localhost", "Upload certificate")
    for label, arguments, cause in [
        ("Certificate", "x509 -in leaf.crt", "is for www.localhost, not for localhost"),
        ("Certificate", "pkcs12 -export -in leaf.crt -inkey leaf.key -passout pass:rose", "PKCS#12"),
        ("Certificate", "crl2pkcs7 -nocrl -certfile leaf.crt", "PKCS#7"),
        ("Certificate", "req -new -key leaf.key -subj /CN=localhost", "signing request"),
        ("Private key", "pkey -in leaf.key -aes256 -passout pass:rose", "passphrase"),
        ("Private key", "pkey -in leaf.key -traditional -aes256 -passout pass:rose", "passphrase"),
        ("Private key", "pkey -in root.key", "does not belong"),
        ("Private key", "genrsa 1024", "2048"),
    ]:
        upload(console, {"Certificate": certificate, "Private key": key, label: pki.openssl(arguments)}, cause)
        expect(console.error_of(label)).to_be_visible()


@pytest.mark.extended
def test_upload_files_in_each_format(company, pki):
    pki.issue("ec", "*.formats.localhost")
    pki.issue("rsa", "*.formats.localhost", "rsa:2048")
    combined = pki.read("root.crt", "ec.key", "Verona.crt", "ec.crt", "Verona.crt").decode()
    windows = f"Bag Attributes\n{combined}".replace("\n", "\r\n")
    cases = [("ec", [windows.encode(encoding)]) for encoding in ["utf-8-sig", "utf-16"]]
    for name, form, key in [
        ("ec", "PEM", "ec"),
        ("ec", "DER", "ec"),
        ("rsa", "PEM", "rsa -traditional"),
        ("rsa", "DER", "pkcs8 -topk8 -nocrypt"),
    ]:
        commands = [f"x509 -in {name}.crt", f"{key} -in {name}.key", "x509 -in Verona.crt"]
        cases.append((name, [pki.openssl(f"{it} -outform {form}") for it in commands]))
    domains = [company.api("POST /domains", name=f"d{it}.formats.localhost")["name"] for it in range(len(cases))]

    def check(domain, case):
        name, files = case
        body = {
            field: base64.b64encode(it).decode()
            for field, it in zip(["certificate", "private_key", "chain"], files, strict=False)
        }
        company.api(f"PUT /certificates/{domain}", **body)
        assert pki.served_name(company.starttls, domain) == name

    with ThreadPoolExecutor(len(cases)) as pool:
        list(pool.map(check, domains, cases))


@pytest.mark.extended
def test_see_why_acme_fails(console):
    console.go("Domains", "localhost")
    expect(console.main).to_contain_text("Order failed")
    expect(console.main).to_contain_text("Last error")
    expect(console.main).to_contain_text("Cannot reach the ACME server")
    expect(console.main).to_contain_text("Next attempt")
    console.run("Retry now", {}, notice="Contacting the CA")
    console.go("Domains")
    console.run("Retry now: rooms.localhost", {}, notice="Contacting the CA for rooms.localhost")


@pytest.mark.extended
def test_find_and_add_the_missing_dns_records(company, console):
    records = [
        "--host-record=xmpp.capulet.test,192.0.2.7",
        "--srv-host=_xmpp-client._tcp.capulet.test,xmpp.capulet.test,443",
    ]
    with dns_server(*records, "--srv-host=_xmpp-server._tcp.capulet.test,typo.capulet.test,5269"):
        console.go("Domains", "Check DNS: capulet.test")
    expect(console.row("Server address")).to_contain_text("192.0.2.7")
    expect(console.row("Clients")).to_contain_text(f"forwarded to port {company.starttls}")
    expect(console.row("typo")).to_contain_text("No address")
    expect(console.main).to_contain_text(f"rooms.capulet.test. IN SRV 0 0 {FEDERATION_PORT} xmpp.capulet.test.")
    assert company.api("GET /checklist")["items"][1]["state"] == "open"
    for prefix in ["", "rooms.", "pubsub."]:
        records.append(f"--srv-host=_xmpp-server._tcp.{prefix}capulet.test,xmpp.capulet.test,{FEDERATION_PORT}")
    with dns_server(*records):
        console.click("Check again")
    expect(console.main).not_to_contain_text("Records to add")
    assert company.api("GET /checklist")["items"][1]["state"] == "done"
    with socket.socket(type=socket.SOCK_DGRAM) as silent:
        silent.bind(("127.0.0.1", DNS_PORT))
        assert company.api("GET /dns/localhost")["items"] == []
        console.click("Check again")
    expect(console.row("Clients")).to_contain_text("No answer")


def test_find_out_why_another_server_is_unreachable(console):
    console.go("Domains", "Federation")
    console.run("Test connection", {"Other server's domain": "partner.test"}, "Cannot connect")
    console.open("/federation")
    expect(console.row("partner.test")).to_be_visible()


def test_finish_the_checklist(company, console, tmp_path):
    console.go("Overview")
    backup = console.main.get_by_role("listitem").filter(has_text="Backup")
    expect(backup).to_contain_text("To do")
    subprocess.run([BINARY, "backup", tmp_path / "copy", "--data", company.data], env=ENVIRONMENT, check=True)
    steps = [
        "DNS",
        "Certificate",
        "File upload",
        "Public web address",
        "Mail server",
        "Password length",
        "Second factor",
    ]
    console.run("Skip steps", dict.fromkeys(steps, True), "saved")
    expect(backup).to_be_hidden()
    console.main.get_by_text("Set-up checklist").click()
    expect(backup).to_contain_text("Last backup")
    console.run("Skip steps", dict.fromkeys(steps, False), "saved")
    assert not any(it["skipped"] for it in company.api("GET /checklist")["items"])


def test_missed_daily_backup_is_a_problem(company, console):
    def is_overdue_after(hours):
        (company.data / "last-backup").write_text(f"{datetime.now(UTC) - timedelta(hours=hours):%FT%TZ}")
        return "backup-overdue" in [it["kind"] for it in company.api("GET /cluster/problems")["items"]]

    assert not is_overdue_after(25)
    assert is_overdue_after(27)
    console.go("Overview")
    expect(console.main).to_contain_text("The last backup is over a day old")
    console.run("Skip steps", {"Backup": True}, "saved")
    assert not is_overdue_after(27)
    console.run("Skip steps", {"Backup": False}, "saved")
    (company.data / "last-backup").unlink()


def test_check_dns_without_a_running_server(tmp_path):
    config = tmp_path / "vesta.toml"
    config.write_text(f'hosts = [{{ domain = "a.test" }}]\nadministration.dns_servers = ["127.0.0.1:{DNS_PORT}"]')
    with dns_server("--host-record=a.test,192.0.2.7"):
        output = subprocess.check_output([BINARY, "check", "dns", "--config", config], env=ENVIRONMENT, text=True)
    assert output.splitlines() == [
        "ok\t_xmpp-client._tcp.a.test\tnot needed, because a.test has an address and the port is the default",
        "optional\t_xmpps-client._tcp.a.test\tadd: SRV 0 0 5223 a.test.",
    ]


@pytest.mark.extended
def test_overview_reports_a_wrong_name_and_a_failed_order(tmp_path, new_page):
    Pki(tmp_path).issue("other", "other.test")
    files = f'certificate = "{tmp_path}/other.crt", key = "{tmp_path}/other.key"'
    settings = f"""hosts = [{{ domain = "localhost", {files} }}, {{ domain = "ordered.test" }}]
        acme = {{ enabled = true, directory = "https://127.0.0.1:{CLOSED_PORT}/dir", http = [] }}"""
    with Company(tmp_path, settings) as server:
        console = Console(server.populate(), new_page())
        console.go("Overview")
        expect(console.main).to_contain_text("A certificate is not valid")
        expect(console.main).to_contain_text("could not be ordered")

"""The versions, defaults and ports in the manual are those of the code."""

import functools
import re
import tomllib

from markdown_pages import ROOT, Page, assert_no_problems, read_page, run_vesta

BYTES = {"B": 1, "KiB": 2**10, "MiB": 2**20, "GiB": 2**30}
SECONDS = {"s": 1, "min": 60, "h": 3600, "d": 86400, "second": 1, "minute": 60, "hour": 3600, "day": 86400}
UNITS = {"": 1} | BYTES | SECONDS
QUANTITY = r"\d(?:[\d,.]*\d)?(?: (?:B|[KMG]iB|s|min|h|d|seconds?|minutes?|hours?|days?)\b)?"
# `key` (30 s), `key` (default 64), `key`, by default 12. and a table row | `key` | 30 s |
QUOTED_DEFAULT = re.compile(
    rf"`([\w.]+)`(?: \((?:default:? )?({QUANTITY})(?: by default)?\)"
    rf"|, by default ({QUANTITY})[.,]\s| \| ({QUANTITY}) \|)"
)


def in_source(path, pattern):
    return re.search(pattern, (ROOT / path).read_text(), re.MULTILINE)[1]


@functools.cache
def versions():
    """For each way in which the manual writes a version, the current one."""
    package = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]
    schema = max(int(path.name[:4]) for path in (ROOT / "src/storage/migrations/postgres").iterdir())
    protocol = in_source("src/wire/src/attach.rs", r"const PROTOCOL_VERSION: u32 = (\d+);")
    return {
        r"\b(?:SQL schema|schema version):? (\d+)": str(schema),
        r"\b(?:node protocol|feature level):? (\d+)": protocol,
        r"\b(?:Rust |rust:)(1\.\d+)": package["rust-version"],
        r"\bvesta[ :_-](\d+\.\d+\.\d+)(?!\.?\d)": package["version"],
    }


def stale_versions(page):
    # The changelog's later sections describe earlier releases.
    text = "\n## ".join(page.text.split("\n## ")[:2]) if page.path == "CHANGELOG.md" else page.text
    for pattern, current in versions().items():
        for match in re.finditer(pattern, " ".join(text.split())):
            if match[1] != current:
                yield f"{match[0]}: the code has {current}"


@functools.cache
def defaults():
    def flatten(table, prefix):
        for name, value in table.items():
            yield from flatten(value, f"{prefix}{name}.") if isinstance(value, dict) else [(prefix + name, value)]

    result = run_vesta("config", "print-default")
    result.check_returncode()
    return dict(flatten(tomllib.loads(result.stdout), ""))


def amount(quantity):
    """A number, a size in bytes, or a duration in seconds."""
    number, _, unit = str(quantity).partition(" ")
    return float(number.replace(",", "")) * UNITS[unit if unit in UNITS else unit.removesuffix("s")]


def stale_defaults(page):
    for key, *forms in QUOTED_DEFAULT.findall(" ".join(page.prose.split())):
        quoted, default = "".join(forms), defaults().get(key)
        # A key such as `valid_days` has its unit in its name.
        if default is not None and amount(default) not in (amount(quoted), amount(quoted.partition(" ")[0])):
            yield f"{key}: {quoted}, but the default is {default}"


def test_versions_are_current():
    assert_no_problems(stale_versions)


def test_quoted_defaults_are_current():
    # The changelog quotes each release's own defaults.
    assert_no_problems(stale_defaults, skip=("CHANGELOG.md",))


def test_stale_numbers_are_found():
    page = Page(
        "planted.md",
        "SQL schema 2, feature\nlevel 1, Rust 1.0, `vesta:0.0.1`, `vesta 127.0.0.1`, `cluster.shards` (default 3), "
        "`limits.stanza` (1 KiB) and `clients.resume_timeout` (300 seconds).\n\n| `storage.pool_size` | 1,000 |",
    )
    stale = [problem.rpartition(":")[0] for problem in [*stale_versions(page), *stale_defaults(page)]]
    assert stale[:4] == ["SQL schema 2", "feature level 1", "Rust 1.0", "vesta:0.0.1"]
    assert stale[4:] == ["cluster.shards", "limits.stanza", "storage.pool_size"]


def test_compatibility_table_ends_with_the_current_formats():
    page = read_page("docs/operators/install/upgrading.md")
    rows = re.findall(r"^\| (\d[\d.]+) \|.*\| (\d+) \| (\d+) \|$", page.text, re.MULTILINE)
    schema, protocol, _, release = versions().values()
    assert rows[-1] == (release, schema, protocol)


def test_first_run_lists_the_default_ports():
    listeners = [*defaults()["clients.starttls"], *defaults()["clients.direct_tls"], defaults()["administration.http"]]
    # Only `vesta serve` has these defaults, so they are in the keys' descriptions.
    reference = read_page("docs/reference/configuration.md").text
    listeners += re.findall(r"(127\.0\.0\.1:\d+)\S* for `vesta serve`", reference)
    cells = re.findall(r"^ *\| ([\d, ]+) \|", read_page("docs/start/first-run.md").text, re.MULTILINE)
    assert set(re.findall(r"\d+", " ".join(cells))) == {address.rpartition(":")[2] for address in listeners}

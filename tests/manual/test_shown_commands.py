"""Every `vesta` subcommand and flag that a page shows exists. The generated command-line reference is the source."""

import functools
import re
from dataclasses import dataclass

from markdown_pages import Page, assert_no_problems, read_page

# `vesta` as a shell's command, also behind `sudo`, variables, `kubectl exec --` or `docker exec NAME`.
INVOCATION = re.compile(
    r"""(?:^\ *|\$\ |[|;&]\ |\$\(|\ --\ |\b(?:sudo(?:\ -u\ \S+)?|exec(?:\ -\S+)*\ \w\S*)\ )
        (?:[A-Z_]+=\S*\ )* (?:\S*(?:bin|debug|release|dist|\.)/)?vesta\ ([^|;&<>)\#\n]*)""",
    re.MULTILINE | re.VERBOSE,
)
# Only the binary of `src/example-extension` has these.
EXTENSION_COMMANDS = {"vesta ctl brevity"}


@dataclass
class Command:
    has_subcommands: bool
    takes_value: dict[str, bool]
    """For each flag, whether the next word is its value."""


@functools.cache
def commands():
    found = {}
    for section in read_page("docs/reference/cli.md").text.split("\n## `")[1:]:
        name, _, text = section.partition("`")
        command = found[name] = Command("\nCommands:" in text, {"-h": False, "--help": False})
        if parent := found.get(name.rpartition(" ")[0]):
            command.takes_value |= parent.takes_value
        for short, long, value in re.findall(r"^  (?:(-\w), |    )(--[\w-]+)( <)?", text, re.MULTILINE):
            command.takes_value |= dict.fromkeys([short, long], bool(value))
    return found


def problem_in(arguments):
    name, words = "vesta", iter(re.sub(r"'[^']*'|\"[^\"]*\"", "QUOTED", arguments).split())
    for word in words:
        command = commands()[name]
        if word in ("--", "help"):
            break
        if flag := re.match(r"--[a-z][\w-]*|-[a-zA-Z]$", word):
            if flag[0] not in command.takes_value:
                return f"`{name}` has no flag {flag[0]}"
            if command.takes_value[flag[0]] and "=" not in word:
                next(words, None)
        elif f"{name} {word}" in EXTENSION_COMMANDS:
            break
        elif f"{name} {word}" in commands():
            name += f" {word}"
        elif command.has_subcommands:
            # Anything but a lower-case word is a placeholder, or the output of `vesta --version`.
            return f"`{name}` has no command {word}" if re.fullmatch(r"[a-z][a-z0-9-]*", word) else None
    return None


def unknown_commands(page):
    scripts = [*page.spans(), *page.blocks("sh")]
    for session in page.blocks("console"):
        scripts += re.findall(r"^\$ (?:.*\\\n)*.*", session, re.MULTILINE)
    for script in scripts:
        script = re.sub(r"cargo run (?:--release |--bin vesta )*-- ", "vesta ", script.replace("\\\n", " "))
        yield from filter(None, map(problem_in, INVOCATION.findall(script)))


def test_commands_and_flags_exist():
    assert_no_problems(unknown_commands)


def test_unknown_commands_and_flags_are_found():
    text = """Run `vesta ctl --data d user
list`, `vesta ctl COMMAND` or `vesta ctl nobody`.

```console
$ sudo -u vesta vesta serve \\
    --nothing
vesta says something
$ kubectl exec vesta-0 -- vesta nowhere | grep --count vesta
```
"""
    assert list(unknown_commands(Page("planted.md", text))) == [
        "`vesta ctl` has no command nobody",
        "`vesta serve` has no flag --nothing",
        "`vesta` has no command nowhere",
    ]

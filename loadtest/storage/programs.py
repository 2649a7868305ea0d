"""Runs Vesta's commands and PostgreSQL."""

import os
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

ROOT = Path(__file__).resolve().parents[2]
VESTA = Path(os.environ.get("VESTA_BINARY", ROOT / "target/dist/vesta")).resolve()
LOADTEST = Path(os.environ.get("VESTA_LOADTEST_BINARY", ROOT / "target/dist/vesta-loadtest")).resolve()
PSQL = ["psql", "-XqAt", "--set=ON_ERROR_STOP=1"]
# Vesta takes every variable with its prefix for configuration.
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith(("VESTA_", "OTEL_"))}


def run(*command: object, stdin: str = "", **variables: str) -> str:
    """Returns a command's output, and exits if it fails."""
    words = [str(word) for word in command]
    result = subprocess.run(
        words, input=stdin, env=ENVIRONMENT | variables, text=True, capture_output=True, check=False
    )
    if result.returncode != 0:
        sys.exit(f"{words[0]} failed:\n{result.stderr}")
    return result.stdout.strip()


def vesta(*arguments: object, **variables: str) -> str:
    return run(VESTA, *arguments, **variables)


def sql(url: str, text: str, **variables: object) -> str:
    return run(*PSQL, *(f"--set={name}={value}" for name, value in variables.items()), url, stdin=text)


def progress(text: str) -> None:
    print(time.strftime("%T"), text, file=sys.stderr, flush=True)


@contextmanager
def postgres(settings: str, fsync: str = "on") -> Iterator[str]:
    """Runs a server with pg_stat_statements in the temporary directory, and yields its URL."""
    with TemporaryDirectory() as parent:
        os.chmod(parent, 0o755)
        variables = {
            "VESTA_POSTGRES_DIR": f"{parent}/server",
            "VESTA_POSTGRES_FSYNC": fsync,
            "VESTA_POSTGRES_PROGRAMS": os.environ.get("VESTA_POSTGRES_PROGRAMS", ""),
            "VESTA_POSTGRES_SETTINGS": f"shared_preload_libraries = pg_stat_statements\n{settings}",
        }
        try:
            url = run(ROOT / "tests/support/services/postgres", "start", **variables)
            sql(url, "CREATE EXTENSION pg_stat_statements")
            yield url
        finally:
            run(ROOT / "tests/support/services/postgres", "stop", **variables)

"""Runs the Java client against Openfire's REST API."""

import subprocess
from pathlib import Path

import pytest
from deployment import SECRET, Server
from harness import install

PROJECT = Path(__file__).parent.parent / "interop" / "restapi"


@pytest.fixture(scope="module")
def classpath(tmp_path_factory: pytest.TempPathFactory) -> str:
    install("Java")
    output = tmp_path_factory.mktemp("maven") / "classpath"
    goal = ["dependency:build-classpath", f"-Dmdep.outputFile={output}"]
    subprocess.run(["mvn", "--batch-mode", "--quiet", "--file", PROJECT / "pom.xml", *goal], check=True)
    return output.read_text()


@pytest.mark.parametrize("media", ["XML", "JSON"])
@pytest.mark.restapi
def test_java_client(server: Server, classpath: str, media: str) -> None:
    server.add_user("juliet@localhost")
    with server.connect("juliet@localhost").socket:
        arguments = [server.console.rpartition(":")[2], SECRET, media]
        subprocess.run(["java", "-cp", classpath, PROJECT / "Walk.java", *arguments], check=True, timeout=180)

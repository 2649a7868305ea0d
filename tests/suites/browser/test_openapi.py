"""Generated requests for every route of the OpenAPI document."""

import os
import subprocess
import sys
from pathlib import Path

import pytest


@pytest.mark.extended
def test_no_request_gives_a_server_error_or_an_undocumented_response(server, tmp_path):
    token = server.ctl("token", "create", "fuzzer", "administrator").split()[-1]
    server.add_user("romeo@localhost")
    server.ctl("room", "create", "garden@rooms.localhost", "--owner", "romeo@localhost")
    # Existing subjects, so that requests get past the first check.
    (tmp_path / "schemathesis.toml").write_text(
        '[parameters]\n"path.domain" = "localhost"\n"path.account" = "romeo@localhost"\n"path.room" = "garden@rooms.localhost"\n'
    )
    command = [Path(sys.executable).with_name("schemathesis"), "run", f"{server.console}/api/v1/openapi.json"]
    command += ["--header", f"Authorization: Bearer {token}", "--phases", "fuzzing", "--seed", "1"]
    command += ["--max-examples", os.environ.get("VESTA_API_EXAMPLES", "5"), "--generation-database", "none"]
    command += ["--checks", "not_a_server_error,content_type_conformance,response_schema_conformance"]
    command += ["--exclude-operation-id-regex", r"cluster\.(restart|shutdown)|user\.(remove|erase)$|room\.close"]
    result = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout[-6000:] + result.stderr[-2000:]

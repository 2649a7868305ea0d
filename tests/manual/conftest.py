import os
import subprocess

import pytest
from code_blocks import ROOT
from harness import install
from vesta_process import BINARY


@pytest.fixture(scope="session")
def build_packages(tmp_path_factory):
    """Runs deploy/package on a binary, and returns the directory with the .deb, the tarball and the checksums."""
    # Read once, so that a commit during the run does not change the files.
    commit_date = subprocess.check_output(["git", "log", "-1", "--format=%ct"], cwd=ROOT, text=True).strip()

    def build(binary):
        output = tmp_path_factory.mktemp("packages")
        # xz takes minutes for a debug build.
        environment = os.environ | {"DPKG_DEB_COMPRESSOR_TYPE": "gzip", "DPKG_DEB_COMPRESSOR_LEVEL": "1"}
        environment["SOURCE_DATE_EPOCH"] = commit_date
        subprocess.run([ROOT / "deploy/package", "--binary", binary, "--output", output], env=environment, check=True)
        return output

    install("build-essential", "debhelper")
    return build


@pytest.fixture(scope="session")
def packages(build_packages):
    return build_packages(BINARY)

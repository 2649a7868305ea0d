"""Writes a one-layer image as an archive that is both an OCI image layout and in the format of `docker save`."""

from __future__ import annotations

import gzip
import hashlib
import io
import json
import re
import tarfile
import time
from pathlib import Path

MEDIA_TYPE = "application/vnd.oci.image."
REGISTRY = r"[A-Za-z0-9]+([.-]+[A-Za-z0-9]+)*(:[0-9]+)?"
PATH_COMPONENT = r"[a-z0-9]+((\.|__?|-+)[a-z0-9]+)*"
TAG = r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,127}"
NAME_LENGTH_MAX = 255


def full_name(name: str, default_tag: str) -> str:
    """Expands a name as container runtimes do: `vesta:1` is `docker.io/library/vesta:1`. Raises ValueError if it is invalid."""
    registry, slash, rest = name.partition("/")
    if not slash or not re.search(r"[.:]|^localhost$", registry):
        registry, rest = "docker.io", name
    if registry == "docker.io" and "/" not in rest:
        rest = f"library/{rest}"
    path, tag = rest.split(":", 1) if ":" in rest else (rest, default_tag)
    repository = f"{registry}/{path}"
    if len(repository) > NAME_LENGTH_MAX or not re.fullmatch(
        f"{REGISTRY}(/{PATH_COMPONENT})+:{TAG}", f"{repository}:{tag}"
    ):
        raise ValueError(f"'{name}' is not [REGISTRY/]NAME[:TAG] with a lower-case name")
    return f"{repository}:{tag}"


def digest(content: bytes) -> str:
    return "sha256:" + hashlib.sha256(content).hexdigest()


def blob_path(content: bytes) -> str:
    return "blobs/" + digest(content).replace(":", "/")


def descriptor(kind: str, content: bytes) -> dict[str, object]:
    return {"mediaType": MEDIA_TYPE + kind, "digest": digest(content), "size": len(content)}


def encode(document: object) -> bytes:
    return json.dumps(document, sort_keys=True, separators=(",", ":")).encode()


def compress(content: bytes) -> bytes:
    compressed = io.BytesIO()
    with gzip.GzipFile(fileobj=compressed, mode="wb", compresslevel=6, mtime=0) as file:
        file.write(content)
    return compressed.getvalue()


def add_file(archive: tarfile.TarFile, name: str, content: bytes, mode: int = 0o644, timestamp: int = 0) -> None:
    entry = tarfile.TarInfo(name)
    entry.size = len(content)
    entry.mode = mode
    entry.mtime = timestamp
    archive.addfile(entry, io.BytesIO(content))


def add_directory(archive: tarfile.TarFile, name: str, mode: int = 0o755, owner: int = 0, timestamp: int = 0) -> None:
    entry = tarfile.TarInfo(name)
    entry.type = tarfile.DIRTYPE
    entry.mode = mode
    entry.uid = entry.gid = owner
    entry.mtime = timestamp
    archive.addfile(entry)


class Image:
    """`layer` is an uncompressed tar archive, and `runtime` the user, command and other defaults of a container."""

    def __init__(self, layer: bytes, runtime: object, architecture: str, timestamp: int) -> None:
        created = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(timestamp))
        self.platform = {"os": "linux", "architecture": architecture}
        self.layer = compress(layer)
        self.config = encode(
            {
                **self.platform,
                "created": created,
                "config": runtime,
                "rootfs": {"type": "layers", "diff_ids": [digest(layer)]},
                "history": [{"created": created, "created_by": "deploy/image"}],
            }
        )
        self.manifest = encode(
            {
                "schemaVersion": 2,
                "mediaType": MEDIA_TYPE + "manifest.v1+json",
                "config": descriptor("config.v1+json", self.config),
                "layers": [descriptor("layer.v1.tar+gzip", self.layer)],
            }
        )

    def index_entry(self, name: str) -> dict[str, object]:
        # containerd reads the first annotation, and Podman and skopeo the second.
        annotations = {"io.containerd.image.name": name, "org.opencontainers.image.ref.name": name}
        return {**descriptor("manifest.v1+json", self.manifest), "platform": self.platform, "annotations": annotations}

    def write(self, path: Path, names: list[str]) -> None:
        documents = {
            "oci-layout": {"imageLayoutVersion": "1.0.0"},
            "index.json": {
                "schemaVersion": 2,
                "mediaType": MEDIA_TYPE + "index.v1+json",
                "manifests": [self.index_entry(name) for name in names],
            },
            "manifest.json": [{"Config": blob_path(self.config), "RepoTags": names, "Layers": [blob_path(self.layer)]}],
        }
        with tarfile.open(path, "w") as archive:
            for name, document in documents.items():
                add_file(archive, name, encode(document))
            add_directory(archive, "blobs")
            add_directory(archive, "blobs/sha256")
            for blob in (self.manifest, self.config, self.layer):
                add_file(archive, blob_path(blob), blob)

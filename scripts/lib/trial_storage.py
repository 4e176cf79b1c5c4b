"""An S3 server with TLS that the containers of a private Podman can reach."""

import contextlib
import dataclasses
import secrets
from collections.abc import Iterator
from pathlib import Path

from check_steps import ROOT, run
from private_podman import Podman
from seaweed_server import seaweed_server

PORT = 8443


@dataclasses.dataclass(frozen=True)
class Storage:
    destination: str
    endpoint: str
    credentials: Path
    authority: Path
    key: Path


@contextlib.contextmanager
def trial_storage(podman: Podman) -> Iterator[Storage]:
    folder = podman.work / "storage"
    run(ROOT / "scripts/certificates", "--out", folder, f"storage={podman.gateway}")
    (folder / "key").write_text(secrets.token_hex(32) + "\n")
    # The private network namespace has only the loopback device and the containers' bridge.
    flags = ["-s3.ip.bind=0.0.0.0", f"-s3.port.https={PORT}"]
    flags += [f"-s3.cert.file={folder}/storage.pem", f"-s3.key.file={folder}/storage.key"]
    with seaweed_server(*flags, parent=str(folder)) as server:
        endpoint = f"https://{podman.gateway}:{PORT}"
        yield Storage(f"s3://{server.bucket}/kv", endpoint, Path(server.credentials), folder / "ca.pem", folder / "key")

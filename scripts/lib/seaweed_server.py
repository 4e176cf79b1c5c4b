"""Run a scratch SeaweedFS as an S3 server on loopback, with one bucket and one access key.

Scripts use `with seaweed_server() as s3:`. Run as a program, it prints the server as one line of JSON, and stops it
when standard input ends. It exits with 77 if `weed` is neither on PATH nor named by $WEED.
"""

import contextlib
import dataclasses
import json
import os
import pathlib
import secrets
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator

from local_cluster import ClusterError, free_ports

START_SECONDS = 120
PORT_FLAGS = [f"-{part}.port{suffix}" for part in ("s3", "filer", "master", "volume") for suffix in ("", ".grpc")]


@dataclasses.dataclass(frozen=True)
class S3Server:
    endpoint: str
    bucket: str
    credentials: str
    """The path of a file with the access key."""
    pid: int

    def flags(self) -> list[str]:
        """The options with which kvctl reaches the server."""
        return ["--s3-endpoint", self.endpoint, "--s3-credentials", self.credentials]


def find_weed() -> str | None:
    return shutil.which(os.environ.get("WEED") or "weed")


@contextlib.contextmanager
def seaweed_server(
    *arguments: str, bucket: str = "backups", parent: str | None = None, is_idle: bool = False
) -> Iterator[S3Server]:
    """Runs a server with its files in a temporary folder under `parent`; `arguments` go to `weed server`.

    With `is_idle`, it gets only the processor time that the rest of the session leaves free."""
    program = find_weed()
    if not program:
        raise ClusterError("SeaweedFS is not installed; put `weed` on PATH, or set WEED to it")
    ports: list[int] = free_ports(len(PORT_FLAGS))
    with tempfile.TemporaryDirectory(dir=parent) as name:
        folder = pathlib.Path(name).resolve()
        write_access_key(folder)
        command = [
            *(["chrt", "--idle", "0"] if is_idle else []),
            program, "server", "-s3", f"-dir={folder}", f"-s3.config={folder}/s3.json",
            "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-s3.ip.bind=127.0.0.1", "-master.telemetry=false",
            "-s3.port.iceberg=0", f"-s3.localSocket={folder}/s3.sock", f"-filer.localSocket={folder}/filer.sock",
            "-master.volumeSizeLimitMB=1024", "-volume.max=64", "-volume.minFreeSpace=200MiB",
            "-master.raftHashicorp", "-master.electionTimeout=1s",
            *(f"{flag}={port}" for flag, port in zip(PORT_FLAGS, ports, strict=True)), *arguments,
        ]
        # The server would accept an access key from the AWS_* variables, and send its own requests through a proxy.
        environment = {"HOME": str(folder), "PATH": os.environ.get("PATH", "")}
        with (folder / "weed.log").open("wb") as log:
            process = subprocess.Popen(
                command, cwd=folder, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )
        try:
            deadline = time.monotonic() + START_SECONDS
            while not is_ready(ports[0], ports[2], bucket):
                if process.poll() is not None or time.monotonic() > deadline:
                    end = (folder / "weed.log").read_text(errors="replace")[-2000:]
                    raise ClusterError(f"SeaweedFS did not start; its log ends with:\n{end}")
                time.sleep(0.2)
            yield S3Server(f"http://127.0.0.1:{ports[0]}", bucket, str(folder / "credentials"), process.pid)
        finally:
            process.kill()
            process.wait()
            for port in ports:
                for path in pathlib.Path("/tmp").glob(f"seaweedfs-*-{port}.sock"):
                    path.unlink(missing_ok=True)


def write_access_key(folder: pathlib.Path) -> None:
    key, secret = secrets.token_hex(10).upper(), secrets.token_hex(20)
    # With the action Admin, a write would create a missing bucket.
    actions = ["Read", "Write", "List"]
    identity = {"name": "kv", "credentials": [{"accessKey": key, "secretKey": secret}], "actions": actions}
    (folder / "s3.json").write_text(json.dumps({"identities": [identity]}))
    (folder / "credentials").write_text(f"[default]\naws_access_key_id = {key}\naws_secret_access_key = {secret}\n")


def is_ready(s3_port: int, filer_port: int, bucket: str) -> bool:
    """Whether a file can be written to the bucket; the first such write creates the bucket."""
    url = f"http://127.0.0.1:{filer_port}/buckets/{bucket}/ready"
    try:
        socket.create_connection(("127.0.0.1", s3_port), 1).close()
        for method, body in (("PUT", b"x"), ("DELETE", None)):
            urllib.request.urlopen(urllib.request.Request(url, body, method=method), timeout=20).close()
    except OSError:
        return False
    return True


def main() -> int:
    if not find_weed():
        print("skipped: SeaweedFS is not installed; put `weed` on PATH, or set WEED to it", file=sys.stderr)
        return 77
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    with seaweed_server(*sys.argv[1:]) as server, contextlib.suppress(KeyboardInterrupt):
        print(json.dumps(dataclasses.asdict(server)), flush=True)
        sys.stdin.read()
    return 0


if __name__ == "__main__":
    sys.exit(main())

"""A scratch cluster of etcd nodes. Each write is synced, which is etcd's default."""

import contextlib
import json
import os
import shutil
import subprocess
import time
import urllib.request
from base64 import b64encode
from pathlib import Path

from benchmark.figure import JSON
from local_cluster import POLL_SECONDS, ClusterError, free_ports

# etcd's default limit.
TRANSACTION_PUTS_MAX = 128
# The largest size that etcd recommends.
QUOTA_BYTES = 8 << 30


def snapshot_tool() -> str:
    """The program that checks and restores snapshot files; etcd 3.4 has no etcdutl."""
    return "etcdutl" if shutil.which("etcdutl") else "etcdctl"


class Etcd:
    def __init__(self, folder: Path, owner: contextlib.ExitStack, nodes: int = 3, snapshot: Path | None = None) -> None:
        ports = free_ports(2 * nodes)
        peers = {port: f"http://127.0.0.1:{peer}" for port, peer in zip(ports[:nodes], ports[nodes:], strict=True)}
        members = ",".join(f"e{port}={peer}" for port, peer in peers.items())
        # etcd takes settings from ETCD_… variables, which may be meant for another cluster.
        environment = {name: value for name, value in os.environ.items()
                       if not name.startswith("ETCD_") or name == "ETCD_UNSUPPORTED_ARCH"}
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        for port, peer in peers.items():
            client = f"http://127.0.0.1:{port}"
            member = ["--name", f"e{port}", "--data-dir", f"{folder}/e{port}", "--initial-cluster", members,
                      "--initial-advertise-peer-urls", peer]
            words = ["etcd", *member, "--listen-client-urls", client, "--advertise-client-urls", client,
                     "--listen-peer-urls", peer, "--logger", "zap", "--log-level", "error",
                     "--quota-backend-bytes", str(QUOTA_BYTES)]
            with open(folder / f"e{port}.log", "wb") as log:
                restore = [snapshot_tool(), "snapshot", "restore", str(snapshot), *member]
                if snapshot and subprocess.call(restore, stdout=log, stderr=log, env=environment):
                    raise ClusterError(f"{snapshot} cannot be restored; see e{port}.log")
                process = owner.enter_context(subprocess.Popen(words, stdout=log, stderr=log, env=environment))
            owner.callback(process.kill)
            self.processes[port] = process

    def leader(self) -> int:
        """The client port of the node that leads."""
        deadline = time.monotonic() + 30
        while time.monotonic() < deadline:
            for port, process in self.processes.items():
                if process.poll() is not None:
                    raise ClusterError(f"etcd exited with status {process.returncode}; see e{port}.log")
                with contextlib.suppress(OSError, ValueError):
                    status = post(port, "maintenance/status", {}, timeout=2)
                    if status.get("leader") == status["header"]["member_id"]:
                        return port
            time.sleep(POLL_SECONDS)
        raise ClusterError("etcd has no leader after 30 s")

    def fill(self, keys: int, value_bytes: int) -> None:
        """Writes every key that `kvbench grpc --keys KEYS` can choose."""
        port, value = self.leader(), b64encode(b"v" * value_bytes).decode()
        puts = [{"requestPut": {"key": b64encode(b"%016d" % key).decode(), "value": value}} for key in range(keys)]
        for start in range(0, keys, TRANSACTION_PUTS_MAX):
            post(port, "kv/txn", {"success": puts[start:start + TRANSACTION_PUTS_MAX]}, timeout=30)


def post(port: int, path: str, body: JSON, timeout: float) -> JSON:
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/v3/{path}", json.dumps(body).encode(), timeout) as answer:
        return dict(json.load(answer))

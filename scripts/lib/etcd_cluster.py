"""Start a scratch cluster of three etcd nodes on free loopback ports. Each write is synced, which is etcd's default."""

import base64
import contextlib
import json
import os
import subprocess
import time
import urllib.request

from local_cluster import POLL_SECONDS, ClusterError, free_ports

# etcd's default limit.
TRANSACTION_PUTS_MAX = 128


@contextlib.contextmanager
def etcd_cluster(folder):
    """A running cluster with its files in `folder`."""
    cluster = Etcd(folder)
    try:
        cluster.start()
        yield cluster
    finally:
        cluster.stop()


class Etcd:
    def __init__(self, folder):
        self.folder = folder
        ports = free_ports(6)
        self.clients, self.peers = ports[:3], ports[3:]
        self.processes = []

    def start(self):
        members = ",".join(f"e{i}=http://127.0.0.1:{port}" for i, port in enumerate(self.peers))
        # etcd takes settings from ETCD_… variables, which may be meant for another cluster.
        environment = {name: value for name, value in os.environ.items()
                       if not name.startswith("ETCD_") or name == "ETCD_UNSUPPORTED_ARCH"}
        for i in range(3):
            client, peer = f"http://127.0.0.1:{self.clients[i]}", f"http://127.0.0.1:{self.peers[i]}"
            with open(self.folder / f"e{i}.log", "wb") as log:
                self.processes.append(subprocess.Popen(
                    ["etcd", "--name", f"e{i}", "--data-dir", str(self.folder / f"e{i}"), "--listen-client-urls", client,
                     "--advertise-client-urls", client, "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
                     "--initial-cluster", members, "--initial-cluster-state", "new", "--logger", "zap", "--log-level", "error"],
                    stdout=log, stderr=log, env=environment))

    def stop(self):
        for process in self.processes:
            process.kill()
        for process in self.processes:
            process.wait()

    def post(self, port, path, body, timeout):
        request = urllib.request.Request(f"http://127.0.0.1:{port}/v3/{path}", json.dumps(body).encode())
        with urllib.request.urlopen(request, timeout=timeout) as answer:
            return json.loads(answer.read())

    def leader(self):
        """The client port of the node that leads."""
        deadline = time.monotonic() + 30
        while time.monotonic() < deadline:
            for i, port in enumerate(self.clients):
                if self.processes[i].poll() is not None:
                    log = (self.folder / f"e{i}.log").read_text(errors="replace").strip()[-400:]
                    raise ClusterError(f"etcd exited with status {self.processes[i].returncode}; its log ends with: {log}")
                try:
                    status = self.post(port, "maintenance/status", {}, 2)
                except (OSError, ValueError):
                    continue
                if status.get("leader") and status["leader"] == status["header"]["member_id"]:
                    return port
            time.sleep(POLL_SECONDS)
        raise ClusterError("etcd has no leader after 30 s")

    def fill(self, keys, value_bytes):
        """Writes every key that `kvbench grpc --keys KEYS` can choose."""
        port, value = self.leader(), base64.b64encode(b"v" * value_bytes).decode()
        for start in range(0, keys, TRANSACTION_PUTS_MAX):
            puts = [{"requestPut": {"key": base64.b64encode(b"%016d" % key).decode(), "value": value}}
                    for key in range(start, min(keys, start + TRANSACTION_PUTS_MAX))]
            try:
                self.post(port, "kv/txn", {"success": puts}, 30)
            except OSError as error:
                raise ClusterError(f"cannot write the keys to etcd: {error}") from None

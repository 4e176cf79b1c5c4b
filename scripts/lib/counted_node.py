"""A real node under callgrind, and clients whose requests all reach it in the same turn."""

import collections
import contextlib
import os
import pathlib
import signal
import socket
import ssl
import subprocess
import time
from collections.abc import Iterator, Sequence

from callgrind_profile import ENVIRONMENT, read_profile
from local_cluster import ROOT, ClusterError, free_ports

TIMEOUT_SECONDS = 300
# The timers' jobs are not counted, because they would grow with the time that callgrind takes.
PERIODIC_JOBS = ("*12scheduleTick*fU_TA", "*12RepeatedTaskC11reschedule0*fU_TA")
Command = Sequence[str]


class Client:
    """A Redis connection for commands whose replies are not arrays."""

    def __init__(self, port: int, tls: ssl.SSLContext | None) -> None:
        plain = socket.create_connection(("127.0.0.1", port), TIMEOUT_SECONDS)
        self.socket = tls.wrap_socket(plain, server_hostname="localhost") if tls else plain
        self.replies = self.socket.makefile("rb")

    def send(self, commands: Sequence[Command]) -> None:
        texts = (f"*{len(words)}\r\n" + "".join(f"${len(word)}\r\n{word}\r\n" for word in words) for words in commands)
        self.socket.sendall("".join(texts).encode())

    def expect_success(self) -> None:
        line = self.replies.readline()
        if not line or line.startswith((b"-", b"$-")):
            raise ClusterError(f"the node answered {line!r}")
        if line.startswith(b"$"):
            self.replies.read(int(line[1:]) + 2)

    def call(self, *words: str) -> None:
        self.send([words])
        self.expect_success()


class CountedNode:
    """With `is_secure`, clients use TLS and log in as a user with ACL rules. For `has_slow_clock`, see slow_clock.c."""

    def __init__(self, program: str, folder: pathlib.Path, is_secure: bool, has_slow_clock: bool) -> None:
        self.folder = folder
        self.port, *others = free_ports(4)
        self.tls: ssl.SSLContext | None = None
        self.dumps = 0
        lines = [
            f"node: {{id: 1, data_dir: {folder}/data}}",
            f"resp: {{listen: '127.0.0.1:{self.port}', tls: {str(is_secure).lower()}}}",
            # Callgrind's slowness must not count as a slow request.
            "logging: {slow_request: 1h}",
            "request: {timeout: 5m}",
            "threads: {loops: 1, group_loops: 1}",
            "raft: {heartbeat: 500ms, election_timeout: 2500ms}",
        ]
        for name, port in zip(("http", "peer", "grpc"), others, strict=True):
            lines.append(f"{name}: {{listen: '127.0.0.1:{port}'}}")
        if is_secure:
            subprocess.run([ROOT / "scripts/certificates", "--out", folder, "n1"], capture_output=True, check=True)
            lines.append(f"tls: {{certificate: {folder}/n1.pem, key: {folder}/n1.key}}")
            self.tls = ssl.create_default_context(cafile=folder / "ca.pem")
        (folder / "node.yaml").write_text("\n".join(lines) + "\n")
        options = "--quiet --tool=callgrind --instr-atstart=no --fair-sched=yes --compress-strings=no".split()
        options += ["--collect-systime=yes", "--separate-threads=yes", f"--callgrind-out-file={folder}/counts"]
        options += [*(f"--toggle-collect={job}" for job in PERIODIC_JOBS), "--collect-atstart=yes"]
        environment = {**os.environ, **ENVIRONMENT}
        if has_slow_clock:
            source, library = ROOT / "scripts/lib/slow_clock.c", folder / "slow_clock.so"
            subprocess.run(["clang", "-O2", "-shared", "-fPIC", "-o", library, source], check=True)
            environment["LD_PRELOAD"] = str(library)
        with (folder / "log").open("w") as log:
            self.process = subprocess.Popen(
                ["valgrind", *options, program, "--config", folder / "node.yaml"],
                env=environment,
                stdout=log,
                stderr=log,
            )

    def close(self) -> None:
        self.process.kill()
        self.process.wait()

    def connect(self, count: int) -> list[Client]:
        first = self.wait_until_ready()
        first.call("CONFIG", "SET", "slowlog-log-slower-than", "3600000000")
        clients = [Client(self.port, self.tls) for _ in range(count)]
        if self.tls:
            first.call(*"ACL SETUSER app on >password ~app:* +@read +@write".split())
            for client in clients:
                client.call("AUTH", "app", "password")
        return clients

    def wait_until_ready(self) -> Client:
        deadline = time.monotonic() + TIMEOUT_SECONDS
        while self.process.poll() is None and time.monotonic() < deadline:
            with contextlib.suppress(OSError, ClusterError):
                client = Client(self.port, self.tls)
                client.call("SET", "ready", "yes")
                return client
            time.sleep(0.2)
        raise ClusterError(f"the node does not start:\n{(self.folder / 'log').read_text()[-1500:]}")

    def run_round(self, clients: Sequence[Client], commands: Iterator[Command], pipeline: int) -> None:
        """The node is stopped while the clients send, so its batches do not depend on the machine's speed."""
        self.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WEXITED)
        for client in clients:
            client.send([next(commands) for _ in range(pipeline)])
        self.process.send_signal(signal.SIGCONT)
        for client in clients:
            for _ in range(pipeline):
                client.expect_success()

    def control(self, *words: str) -> None:
        subprocess.run(["vgdb", f"--pid={self.process.pid}", *words], capture_output=True, check=True)

    def dump(self) -> list[pathlib.Path]:
        """Writes a profile for each thread, and starts counting from zero."""
        self.control("dump")
        self.dumps += 1
        return sorted(self.folder.glob(f"counts.{self.dumps}-*"))


def count_requests(profiles: Sequence[pathlib.Path]) -> collections.Counter[str]:
    """The `read_profile` of the event loop and the workers that run scripts, and the instructions `on` each thread.

    The other threads flush and compact at times that differ between runs.
    """
    threads = {f"on thread {path.name.split('-')[-1]}": read_profile(path) for path in profiles}
    loop = max(threads.values(), key=lambda counts: counts["in KVRedisCommands"])
    totals = collections.Counter({name: counts["instructions"] for name, counts in threads.items()})
    return sum((counts for counts in threads.values() if counts is loop or counts["in KVScript"]), totals)

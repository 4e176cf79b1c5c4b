"""Start a scratch redis-server, and talk to it or to a node over RESP."""

import contextlib
import os
import pathlib
import shutil
import socket
import subprocess
import tempfile
import time

from local_cluster import POLL_SECONDS, ClusterError, free_ports


def require(program):
    if not shutil.which(program):
        raise ClusterError(f"{program} is not installed; run: sudo apt-get install -y redis-server redis-tools")


@contextlib.contextmanager
def redis_server(*arguments, program="redis-server", parent=None, sentinel=None):
    """Runs a server with its files in a temporary folder under `parent`, and yields its port.

    If `sentinel` is given, the server is a sentinel with that configuration.
    """
    require(program)
    port = free_ports(1)[0]
    with tempfile.TemporaryDirectory(dir=parent) as folder:
        role = ["--save", ""]
        if sentinel:
            pathlib.Path(folder, "sentinel.conf").write_text(sentinel)
            role = [f"{folder}/sentinel.conf", "--sentinel"]
        # SORT ALPHA and Lua's comparisons depend on the locale.
        process = subprocess.Popen([program, *role, "--port", str(port), "--bind", "127.0.0.1", "--dir", folder, *arguments],
                                   stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, env={**os.environ, "LC_ALL": "C"})
        try:
            wait_for_port(port, process)
            yield port
        finally:
            # A test runner may have blocked SIGTERM, and the server inherits that.
            process.kill()
            process.wait()


def wait_for_port(port, process):
    deadline = time.monotonic() + 10
    while time.monotonic() < deadline:
        if process.poll() is not None:
            raise ClusterError(f"{process.args[0]} exited at startup with status {process.returncode}; run it by hand to see why")
        try:
            socket.create_connection(("127.0.0.1", port), 1).close()
            return
        except OSError:
            time.sleep(POLL_SECONDS)
    raise ClusterError(f"{process.args[0]} is not listening on port {port} after 10 s")


def encoded(words):
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)


class Client:
    """A connection whose replies keep their RESP types.

    A bulk string is bytes. An aggregate is a list that starts with its type's character. Any other reply is its line as text.
    """

    def __init__(self, port, protocol=2, timeout=60, tls=None):
        """`tls` is an `ssl.SSLContext`, or None for a plain connection."""
        self.port = port
        try:
            self.socket = socket.create_connection(("127.0.0.1", port), timeout)
            if tls:
                self.socket = tls.wrap_socket(self.socket, server_hostname="127.0.0.1")
        except OSError as error:
            raise ClusterError(f"cannot connect to port {port}: {error}; is the server running?") from None
        self.stream = self.socket.makefile("rb")
        hello = self.call(b"HELLO", b"%d" % protocol)
        if not isinstance(hello, list):
            raise ClusterError(f"the server on port {port} refused HELLO: {hello}")
        self.version = tuple(int(part) for part in hello[hello.index(b"version") + 1].split(b".")[:2])
        self.is_valkey = hello[hello.index(b"server") + 1] == b"valkey"
        if self.is_valkey:
            # Valkey has the commands of Redis 7.2, and words the errors of later ones differently.
            self.version = (7, 2)

    def close(self):
        self.stream.close()
        self.socket.close()

    def call(self, *words):
        return self.ask([words])[0]

    def ask(self, commands):
        """Sends the commands together, and returns their replies."""
        try:
            self.socket.sendall(b"".join(encoded(words) for words in commands))
            return [self.read() for _ in commands]
        except OSError as error:
            raise ClusterError(f"the server on port {self.port} did not reply: {error}; see its log") from None

    def read(self):
        line = self.stream.readline()
        if not line:
            raise ConnectionError("it closed the connection")
        kind, rest = chr(line[0]), line[1:-2]
        if kind in "$=" and rest != b"-1":
            return self.stream.read(int(rest) + 2)[:-2]
        if kind in "*%~" and rest != b"-1":
            return [kind] + [self.read() for _ in range(int(rest) * (2 if kind == "%" else 1))]
        return kind + rest.decode(errors="replace")

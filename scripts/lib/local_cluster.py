"""Manage local clusters of kvnode processes for the other scripts, using only the standard library.

A cluster has one directory. cluster.json describes its nodes, and node I has the files nI.pid and nI.log. With the
default directory and settings, the nodes use the files in config/. Otherwise their configuration is generated in the
cluster's directory.
"""

import contextlib
import fcntl
import json
import os
import pathlib
import random
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request

ROOT = pathlib.Path(__file__).resolve().parents[2]
# The nodes are on this machine, so no request may go to the proxy in http_proxy.
urllib.request.install_opener(urllib.request.build_opener(urllib.request.ProxyHandler({})))
DEFAULT_DIRECTORY = ROOT / "data"
SINGLE_DIRECTORY = ROOT / "data" / "run-single"
SHARDED_DIRECTORY = ROOT / "data" / "run-sharded"
PORT_ADVICE = "If `make run` or `make run-sharded` is running, stop it first. `scripts/cluster start --base-port auto` picks free ports."
DATA_GROUP = "1"
NODES_MAX = 24
POLL_SECONDS = 0.02


class ClusterError(Exception):
    """What went wrong, for a person."""


class PartialStart(ClusterError):
    """Some nodes did not start; the others, a majority, serve. `processes` are those that were started, by node id."""

    def __init__(self, text, processes):
        super().__init__(text)
        self.processes = processes


def say(text, stream=sys.stdout):
    print(text, file=stream, flush=True)


def find_program(name):
    """The built program: $KVNODE or $KVCTL, else the release build, else the debug build."""
    given = os.environ.get(name.upper())
    if given:
        if os.access(given, os.X_OK):
            return given
        raise ClusterError(f"{name.upper()}={given} is not an executable file")
    for build in ("release", "debug"):
        path = ROOT / ".build" / build / name
        if os.access(path, os.X_OK):
            return str(path)
    raise ClusterError(f"{name} is not built yet; run `make build`")


def free_ports(count):
    """Ports that nobody uses now.

    A stopped node needs its ports again. So all of a user's processes take ports in turn, and from below those that
    Linux gives to outgoing connections. KV_PORTS=FROM-TO narrows the choice, so that tests can run side by side.
    """
    choice = range(*map(int, os.environ.get("KV_PORTS", "20000-32000").split("-")))
    path = pathlib.Path(tempfile.gettempdir()) / f"kv-ports-{os.getuid()}-{choice.start}-{choice.stop}"
    with open(os.open(path, os.O_RDWR | os.O_CREAT | os.O_NOFOLLOW, 0o600), "r+b") as turn:
        fcntl.flock(turn, fcntl.LOCK_EX)
        start = int.from_bytes(turn.read(2) or random.randbytes(2), "big")
        ports = []
        for index in (step % len(choice) for step in range(start, start + len(choice))):
            if len(ports) == count:
                turn.seek(0)
                turn.write(index.to_bytes(2, "big"))
                return ports
            if is_free(choice[index]):
                ports.append(choice[index])
    raise ClusterError(f"fewer than {count} ports are free between {choice.start} and {choice.stop}")


def default_ports(number):
    """The RESP, HTTP, gRPC and peer port of a node, as in config/cluster."""
    return 6400 + number, 8080 + number, 9080 + number, 7400 + number


def fetch_json(port, path, timeout=1.0):
    """The JSON that a node answers on its HTTP port; None where it does not answer."""
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", timeout=timeout) as answer:
            return json.loads(answer.read())
    except (OSError, ValueError, urllib.error.URLError):
        return None


def is_free(port):
    """Whether a program could listen on a port of this machine."""
    with socket.socket() as one:
        one.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            one.bind(("127.0.0.1", port))
        except OSError:
            return False
        return True


def process_is_alive(pid):
    """Whether the process runs; one that ended and was not yet collected does not."""
    try:
        with open(f"/proc/{pid}/stat", encoding="utf-8", errors="replace") as file:
            state = file.read().rpartition(")")[2].split()[0]
        # The first thread may have ended while others still hold files and locks.
        return state not in ("Z", "X") or len(os.listdir(f"/proc/{pid}/task")) > 1
    except OSError:
        return False


def process_arguments(pid):
    """What a process was started with; nothing where there is none."""
    try:
        return [one for one in pathlib.Path(f"/proc/{pid}/cmdline").read_bytes().split(b"\0") if one]
    except OSError:
        return []


def yaml_text(value):
    return json.dumps(value)


def yaml_lines(tree, depth=0):
    """A nested dictionary as YAML; leaves are text that already is YAML."""
    for key, value in tree.items():
        if isinstance(value, dict):
            yield "  " * depth + f"{key}:"
            yield from yaml_lines(value, depth + 1)
        else:
            yield "  " * depth + f"{key}: {value}"


class Node:
    def __init__(self, cluster, record):
        self.cluster = cluster
        self.id = record["id"]
        self.config = record["config"]
        self.data = record["data"]
        self.resp = record["resp"]
        self.http = record["http"]
        # 0 in what was written before there was gRPC.
        self.grpc = record.get("grpc", 0)
        self.peer = record["peer"]
        # 0 if the node has no listener for clients of Redis Cluster.
        self.resp_cluster = record.get("resp_cluster", 0)
        # 0 if the node has no listener for clients of Redis Sentinel.
        self.resp_sentinel = record.get("resp_sentinel", 0)
        # 0 if the node has no listener for etcd's clients.
        self.etcd = record.get("etcd", 0)
        # Whether it came to a cluster that was there; it names all others when it starts, which it needs until it is a member.
        self.joins = record.get("joins", False)
        # Where in its log this start begins.
        self.log_start = 0
        # Further environment variables for its process.
        self.environment = {}

    def record(self):
        return {key: getattr(self, key) for key in ("id", "config", "data", "resp", "http", "grpc", "peer", "resp_cluster", "resp_sentinel", "etcd", "joins")}

    @property
    def pid_file(self):
        return self.cluster.directory / f"n{self.id}.pid"

    @property
    def log_file(self):
        return self.cluster.directory / f"n{self.id}.log"

    @property
    def pid(self):
        """The process that runs this node now; None where there is none."""
        try:
            pid = int(self.pid_file.read_text())
        except (OSError, ValueError):
            return None
        arguments = process_arguments(pid)
        # A number may be used again by another program: ours has our configuration among its arguments.
        return pid if process_is_alive(pid) and self.config.encode() in arguments else None

    def launch(self):
        if self.pid:
            return None
        log = open(self.log_file, "ab")
        self.log_start = log.tell()
        try:
            process = subprocess.Popen(
                [self.cluster.program or find_program("kvnode"), "--config", self.config, *self.join_flags()],
                env={**os.environ, **self.environment},
                cwd=ROOT, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=not self.cluster.shares_session)
        finally:
            log.close()
        self.pid_file.write_text(f"{process.pid}\n")
        # For a moment at its start a program has no arguments that others can see, and `pid` would not know it.
        while process.poll() is None and not process_arguments(process.pid):
            time.sleep(POLL_SECONDS / 20)
        return process

    def join_flags(self):
        others = [node for node in self.cluster.nodes if node.id != self.id] if self.joins else []
        return [word for node in others for word in ("--join", f"127.0.0.1:{node.peer}")]

    def signal(self, number):
        pid = self.pid
        if pid:
            try:
                os.kill(pid, number)
            except ProcessLookupError:
                return None
        return pid

    def is_ready(self):
        """Whether this very node is ready: another cluster's may answer on its port."""
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{self.http}/readyz", timeout=1) as answer:
                if answer.status != 200:
                    return False
            with urllib.request.urlopen(f"http://127.0.0.1:{self.http}/status", timeout=1) as answer:
                return f"incarnation: {json.loads(answer.read()).get('incarnation')}" in self.identity()
        except urllib.error.HTTPError as error:
            # A cluster that requires a login shows no incarnation. A node whose port is taken exits, so it has no pid.
            return error.code in (401, 403) and bool(self.pid)
        except (OSError, ValueError, urllib.error.URLError):
            return False

    def status(self, timeout=1.0):
        return fetch_json(self.http, "/status", timeout)

    def metric(self, name):
        """The sum of a metric's samples."""
        with urllib.request.urlopen(f"http://127.0.0.1:{self.http}/metrics", timeout=30) as answer:
            samples = [line for line in answer.read().decode().splitlines() if line.startswith((name + " ", name + "{"))]
        if not samples:
            raise ClusterError(f"node {self.id} has no metric {name}")
        return sum(float(line.rpartition(" ")[2]) for line in samples)

    def identity(self):
        """The lines in which its data directory says whose it is; none where it is new."""
        try:
            return (ROOT / self.data / "node.yaml").read_text(errors="replace").splitlines()
        except OSError:
            return []

    def was_removed(self):
        """Whether the cluster removed it, as its data directory or it itself says."""
        return "removed: true" in self.identity() or bool(self.pid and (self.status() or {}).get("removed"))

    def waits_to_join(self):
        """Whether it came to a cluster that was there and is no member yet."""
        return self.joins and "formed: true" not in self.identity()

    def group(self, group=DATA_GROUP):
        """What the node says of its replica in a group; None where it does not answer."""
        for entry in (self.status() or {}).get("groups", []):
            if str(entry.get("id")) == group:
                return entry
        return None

    def read_ports(self):
        """Takes the ports from the configuration, which may have been edited."""
        shown = subprocess.run([find_program("kvnode"), "--config", self.config, "--print-config"], cwd=ROOT,
                               capture_output=True, text=True, check=False).stdout
        section = None
        # What cannot be read is said by the node itself when it starts.
        for line in shown.splitlines():
            name, _, value = line.partition(":")
            if not line.startswith(" "):
                section = name
            elif name == "  listen" and section in ("resp", "resp_sentinel", "http", "grpc", "etcd", "peer"):
                port = value.split("#")[0].strip().strip("\"'").rpartition(":")[2]
                if port.isdigit():
                    setattr(self, section, int(port))

    def log_tail(self, lines=15):
        """What it logged last, since it was started from here."""
        try:
            text = self.log_file.read_bytes()[self.log_start:].decode(errors="replace").splitlines()
        except OSError:
            return ""
        return "\n".join("    " + line for line in text[-lines:])


class LocalCluster:
    def __init__(self, directory=None):
        self.directory = pathlib.Path(directory).resolve() if directory else DEFAULT_DIRECTORY
        self.nodes = []
        # The numbers of nodes that the cluster removed: no other host may have them.
        self.removed = []
        # From which port on nodes have theirs; None where they were chosen otherwise.
        self.base_port = None
        # What was set on the command line, for the files that are written.
        self.settings = {}
        # The nodes that the cluster began with, by which its data knows it: number and port for peers.
        self.founders = []
        # The nodes are assigned to this many zones in turn; 0 for no zones.
        self.zones = 0
        self.has_cluster_listeners = False
        self.has_sentinels = False
        self.has_etcd = False
        # The kvnode program that the nodes run; None for the built one.
        self.program = None
        # Linux shares the processors between sessions first, so priorities count across nodes only within one session.
        self.shares_session = False
        if self.description_file.exists():
            description = json.loads(self.description_file.read_text())
            self.nodes = [Node(self, record) for record in description["nodes"]]
            self.removed = description.get("removed", [])
            self.base_port = description.get("basePort")
            self.settings = description.get("settings", {})
            self.zones = description.get("zones", 0)
            self.has_cluster_listeners = any(node.resp_cluster for node in self.nodes)
            self.has_sentinels = any(node.resp_sentinel for node in self.nodes)
            self.has_etcd = any(node.etcd for node in self.nodes)
            self.founders = description.get("founders") or [
                {"id": node.id, "peer": node.peer} for node in self.nodes if not node.joins]

    @property
    def description_file(self):
        return self.directory / "cluster.json"

    @property
    def next_number(self):
        return max([node.id for node in self.nodes] + self.removed) + 1

    # Making

    def define(self, count=None, base_port=None, settings=None, zones=0, cluster_listeners=False, sentinels=False, etcd=False):
        """Settles what the cluster is made of; keeps what an earlier start settled unless something else is asked for.

        `sentinels` applies only to a new cluster."""
        adds_listeners = cluster_listeners or (etcd and not self.has_etcd)
        if self.nodes and base_port is None and not (settings or zones or adds_listeners) and count in (None, len(self.nodes)):
            return
        if any(node.pid for node in self.nodes):
            raise ClusterError(f"the cluster in {self.directory} is running; stop it before changing its nodes or settings")
        if self.nodes and count not in (None, len(self.nodes)):
            raise ClusterError(f"{self.directory} holds a cluster of {len(self.nodes)}; choose another directory with --dir")
        count = count or len(self.nodes) or 3
        if not 1 <= count <= NODES_MAX:
            raise ClusterError(f"a cluster has 1 to {NODES_MAX} nodes, not {count}")
        self.directory.mkdir(parents=True, exist_ok=True)
        shipped = {DEFAULT_DIRECTORY: 3, SINGLE_DIRECTORY: 1}
        self.settings = {**self.settings, **(settings or {})}
        self.zones = zones or self.zones
        self.has_cluster_listeners |= cluster_listeners
        self.has_etcd |= etcd
        self.has_sentinels = self.has_sentinels if self.nodes else sentinels
        is_plain = self.has_sentinels and not (self.settings or self.zones or self.has_cluster_listeners or self.has_etcd)
        if shipped.get(self.directory) == count and base_port is None and is_plain:
            records = self.shipped_records(count)
            self.founders = [{"id": record["id"], "peer": record["peer"]} for record in records]
        else:
            records = self.written_records(count, base_port, self.settings)
        self.nodes = [Node(self, record) for record in records]
        self.save()

    def shipped_records(self, count):
        """The nodes of config/, whose ports these are."""
        if count == 1:
            return [{"id": 1, "config": "config/single.yaml", "data": str(DEFAULT_DIRECTORY / "single"),
                     "resp": 6400, "resp_sentinel": 6420, "http": 8080, "grpc": 9080, "peer": 7400}]
        return [{"id": i, "config": f"config/cluster/n{i}.yaml", "data": str(self.directory / f"n{i}"),
                 "resp": 6400 + i, "resp_sentinel": 6420 + i, "http": 8080 + i, "grpc": 9080 + i, "peer": 7400 + i} for i in range(1, count + 1)]

    def written_records(self, count, base_port, settings):
        present = {node.id: node for node in self.nodes}
        numbers = sorted(present) or range(1, count + 1)
        records = []
        for number, (resp, http, grpc, peer) in zip(numbers, self.ports(numbers, base_port)):
            old = present.get(number)
            records.append({"id": number, "config": str(self.directory / f"n{number}.yaml"),
                            "data": old.data if old else str(self.directory / f"n{number}"),
                            "resp": resp, "http": http, "grpc": grpc, "peer": peer, "joins": bool(old and old.joins)})
        self.add_optional_listeners(records)
        self.founders = self.founders or [{"id": record["id"], "peer": record["peer"]} for record in records]
        for record in records:
            # A node that came later knows itself alone.
            self.write_configurations([record], [record] if record["joins"] else self.founders, settings)
        return records

    def add_optional_listeners(self, records):
        """Gives each record ports for clients of Redis Cluster, Redis Sentinel and etcd, if the cluster has such listeners."""
        offsets = {**({"resp_cluster": 50} if self.has_cluster_listeners else {}), **({"resp_sentinel": 75} if self.has_sentinels else {})}
        if self.has_etcd:
            offsets["etcd"] = 25
        if not offsets:
            return
        spare = free_ports(len(offsets) * len(records))
        for record in records:
            is_fixed = self.base_port or record["resp"] == default_ports(record["id"])[0]
            for name, offset in offsets.items():
                record[name] = record["resp"] + offset if is_fixed else spare.pop()

    def write_configurations(self, records, founders, settings):
        """The files of these nodes, which name the founders."""
        members = "[" + ", ".join(f'{{id: {r["id"]}, peer: "127.0.0.1:{r["peer"]}"}}' for r in founders) + "]"
        for record in records:
            tree = {
                "node": {"id": record["id"], "data_dir": yaml_text(record["data"])},
                "cluster": {"nodes": members},
                "resp": {"listen": f'127.0.0.1:{record["resp"]}'},
                "http": {"listen": f'127.0.0.1:{record["http"]}'},
                "grpc": {"listen": f'127.0.0.1:{record["grpc"]}'},
                "peer": {"listen": f'127.0.0.1:{record["peer"]}'},
            }
            if self.zones:
                tree["node"]["zone"] = "rack-" + chr(ord("a") + (record["id"] - 1) % self.zones)
            for name in ("resp_cluster", "resp_sentinel", "etcd"):
                if record.get(name):
                    tree[name] = {"listen": f'127.0.0.1:{record[name]}'}
            for path, value in settings.items():
                branch = tree
                *parents, leaf = path.split(".")
                for name in parents:
                    branch = branch.setdefault(name, {})
                branch[leaf] = value
            text = "\n".join(["# Written by scripts/cluster.", *yaml_lines(tree)]) + "\n"
            pathlib.Path(record["config"]).write_text(text)

    def add(self, number=None, settings=None):
        """A further node, on free ports, that is to join; or one of the present ones that is to join anew, its data lost."""
        known = next((node for node in self.nodes if str(node.id) == str(number)), None)
        if known:
            if known.pid:
                raise ClusterError(f"node {known.id} runs")
            shutil.rmtree(known.data, ignore_errors=True)
            known.joins = True
        else:
            number = int(number or self.next_number)
            resp, http, grpc, peer = self.based_ports(number) if self.base_port else free_ports(4)
            record = {"id": number, "config": str(self.directory / f"n{number}.yaml"), "data": str(self.directory / f"n{number}"),
                      "resp": resp, "http": http, "grpc": grpc, "peer": peer, "joins": True}
            if number in self.removed:
                # Back as a new one: what it had is refused for ever.
                shutil.rmtree(record["data"], ignore_errors=True)
                self.removed.remove(number)
            self.add_optional_listeners([record])
            self.write_configurations([record], [record], {**self.settings, **(settings or {})})
            known = Node(self, record)
            self.nodes.append(known)
        self.save()
        return known

    def save(self):
        records = [node.record() for node in self.nodes]
        description = {"nodes": records, **({"removed": self.removed} if self.removed else {}),
                       **({"basePort": self.base_port} if self.base_port else {}),
                       **({"settings": self.settings} if self.settings else {}),
                       **({"zones": self.zones} if self.zones else {}),
                       "founders": self.founders}
        self.description_file.write_text(json.dumps(description, indent=2) + "\n")

    def drop(self, node):
        """Leaves out a node that the cluster removed, here and from now on."""
        self.stop(node.id)
        self.nodes.remove(node)
        self.removed.append(node.id)
        self.save()
        say(f"node {node.id} was removed from the cluster and is no longer started; its data remains in {node.data}", sys.stderr)

    def ports(self, numbers, base_port):
        """RESP, HTTP, gRPC and peer port of each of these nodes.

        Nodes that are there keep the port for their peers: by these their data knows its cluster."""
        present = self.nodes and {node.id: node for node in self.nodes}
        if base_port == "auto":
            self.base_port = None
            free = free_ports(4 * len(numbers))
            chosen = [tuple(free[4 * i:4 * i + 4]) for i in range(len(numbers))]
            if present:
                # Only ports that others took meanwhile are replaced.
                olds = [(present[number].resp, present[number].http, present[number].grpc) for number in numbers]
                chosen = [tuple(a if a and is_free(a) else b for a, b in zip(old, new)) for old, new in zip(olds, chosen)]
        elif base_port is not None:
            if not base_port.isdigit() or not 1 <= int(base_port) <= 65535 - 400:
                raise ClusterError(f"--base-port {base_port}: expected 1 to {65535 - 400}, or auto")
            self.base_port = int(base_port)
            chosen = [self.based_ports(number) for number in numbers]
        elif present:
            chosen = [(present[number].resp, present[number].http, present[number].grpc or free_ports(1)[0]) for number in numbers]
        else:
            chosen = [default_ports(number) for number in numbers]
        return [(*ports[:3], present[number].peer if present else ports[3]) for number, ports in zip(numbers, chosen)]

    def based_ports(self, number):
        return tuple(self.base_port + offset + number for offset in (0, 100, 300, 200))

    def node(self, name):
        for node in self.nodes:
            if str(node.id) == str(name).lstrip("n"):
                return node
        raise ClusterError(f"there is no node {name} in {self.directory}; there are {len(self.nodes)}")

    # Running

    def start(self, only=None, timeout=30.0, wait=True):
        """Starts the nodes that do not run and waits until they are ready; returns their processes by node id."""
        if not self.nodes:
            raise ClusterError(f"{self.directory} holds no cluster")
        if not only:
            for node in [one for one in self.nodes if one.was_removed()]:
                self.drop(node)
            if not self.nodes:
                raise ClusterError(f"all nodes in {self.directory} were removed from their cluster")
        chosen = [self.node(only)] if only else list(self.nodes)
        # The files of config/ are the user's.
        edited = [node for node in chosen if not pathlib.Path(node.config).is_absolute()]
        for node in edited:
            node.read_ports()
        if edited:
            self.save()
        processes = {}
        # Those that run may be about to end, such as after `kvctl member stop`: they are started once they have.
        running = set()
        for node in chosen:
            process = node.launch()
            if process:
                processes[node.id] = process
            else:
                running.add(node.id)
        if wait:
            try:
                self.wait_ready(chosen, timeout, drops=not only, running=running)
            except ClusterError as error:
                # One node of many is left for a second look.
                if only:
                    raise
                serving = [node for node in self.nodes if node.is_ready()]
                if len(serving) * 2 > len(self.nodes):
                    names = ", ".join(str(node.id) for node in serving)
                    raise PartialStart(f"{error}\nstill serving: node {names}", processes) from error
                # What came up for nothing ends again, and what ran before goes on.
                for number in processes:
                    self.stop(str(number))
                raise
        # Some may have been left out meanwhile.
        return {node.id: processes[node.id] for node in self.nodes if node.id in processes}

    def wait_ready(self, nodes, timeout=30.0, drops=False, running=()):
        deadline = time.monotonic() + timeout
        waiting = list(nodes)
        failed = []
        while waiting:
            for node in list(waiting):
                # One that was not there when it was removed hears of it now.
                if drops and len(self.nodes) > 1 and not node.is_ready() and node.was_removed():
                    waiting.remove(node)
                    self.drop(node)
                    continue
                if not node.pid and node.id in running:
                    running.remove(node.id)
                    node.launch()
                    continue
                if not node.pid:
                    hint = f"\n{PORT_ADVICE}" if "port is in use" in node.log_tail() else ""
                    failed.append(f"node {node.id} did not start; its log ({node.log_file}) ends with\n{node.log_tail()}{hint}")
                    waiting.remove(node)
                    # Others that have been a cluster before can be one without it.
                    if not any("formed: true" in other.identity() for other in waiting):
                        raise ClusterError(failed[0])
                    continue
                if node.is_ready():
                    waiting.remove(node)
            if not waiting:
                if failed:
                    raise ClusterError("\n".join(failed))
                return
            # Who was not added yet may wait for long; the others are a cluster without it.
            if drops and any(node not in waiting for node in self.nodes) and all(node.waits_to_join() for node in waiting):
                for node in waiting:
                    say(f"node {node.id} is waiting to join; run: kvctl member add {node.id} 127.0.0.1:{node.peer}", sys.stderr)
                return
            if time.monotonic() > deadline:
                names = ", ".join(str(node.id) for node in waiting)
                raise ClusterError("\n".join(failed + [
                    f"not ready after {timeout:.0f} s: node {names}; the log of the first ({waiting[0].log_file}) ends with\n"
                    f"{waiting[0].log_tail()}"]))
            time.sleep(POLL_SECONDS)

    def stop(self, only=None, timeout=20.0):
        """Asks the nodes to end and waits; returns those that had to be killed."""
        chosen = [self.node(only)] if only else self.nodes
        for node in chosen:
            # A process that a test had halted must run to hear that it shall end.
            node.signal(signal.SIGCONT)
            node.signal(signal.SIGTERM)
        stubborn = self.wait_gone(chosen, timeout)
        for node in stubborn:
            node.signal(signal.SIGKILL)
        self.wait_gone(stubborn, timeout)
        for node in chosen:
            node.pid_file.unlink(missing_ok=True)
        return stubborn

    def wait_gone(self, nodes, timeout):
        deadline = time.monotonic() + timeout
        left = [node for node in nodes if node.pid]
        while left and time.monotonic() < deadline:
            time.sleep(POLL_SECONDS)
            left = [node for node in left if node.pid]
        return left

    def kill(self, name):
        """SIGKILL to node `name`, or to the leader of the data group; returns the node."""
        node = self.wait_leader(10.0) if name == "leader" else self.node(name)
        if node.signal(signal.SIGKILL) is None:
            raise ClusterError(f"node {node.id} is not running")
        self.wait_gone([node], 10.0)
        return node

    def leader(self):
        """The node that leads the data group in the highest term, of those that answer."""
        best = None
        for node in self.nodes:
            group = node.group() if node.pid else None
            if group and group.get("role") == "leader":
                term = int(group.get("term", 0))
                if best is None or term > best[0]:
                    best = (term, node)
        return best[1] if best else None

    def wait_leader(self, timeout=30.0):
        deadline = time.monotonic() + timeout
        while time.monotonic() < deadline:
            node = self.leader()
            if node:
                return node
            time.sleep(POLL_SECONDS)
        raise ClusterError(f"no leader after {timeout:.0f} s")

    # Telling

    def states(self):
        rows = []
        for node in self.nodes:
            row = {**node.record(), "pid": node.pid, "ready": False, "role": None, "term": None, "applied": None}
            if row["pid"]:
                row["ready"] = node.is_ready()
                group = node.group() or {}
                row["role"] = group.get("role")
                row["term"] = group.get("term")
                row["applied"] = group.get("appliedIndex")
            rows.append(row)
        return rows

    def kvctl(self, *words, timeout=120, standard_input=None, nodes=None):
        """The output of a kvctl command that must succeed, sent to `nodes`, or else to the running nodes."""
        environment = self.client_environment(nodes or [node for node in self.nodes if node.pid and not node.waits_to_join()])
        done = subprocess.run([find_program("kvctl"), *map(str, words)], env=environment, input=standard_input,
                              capture_output=True, text=True, timeout=timeout)
        if done.returncode != 0:
            raise ClusterError(f"kvctl {' '.join(map(str, words))}: {(done.stdout + done.stderr).strip()[-1500:]}")
        return done.stdout.strip()

    def client_environment(self, nodes=None):
        """The environment in which kvctl talks to these nodes, all unless given."""
        chosen = nodes or self.nodes
        return {**os.environ,
                "KVCTL_ENDPOINTS": ",".join(f"127.0.0.1:{node.resp}" for node in chosen),
                "KVCTL_HTTP_ENDPOINTS": ",".join(f"127.0.0.1:{node.http}" for node in chosen)}

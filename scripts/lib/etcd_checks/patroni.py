"""Run two PostgreSQL servers under Patroni on kv. They must fail over, and never both be primaries."""

import contextlib
import json
import os
import pwd
import secrets
import shutil
import signal
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from random import Random
from typing import Any

from benchmark.figure import JSON
from benchmark.testbed import wait_until
from check_steps import CheckError, UnsupportedError, expect, run, say
from etcd_checks.trial import PATIENCE_SECONDS, Trial, ports_of
from local_cluster import ClusterError, LocalCluster, Node, free_ports

# Patroni accepts no shorter TTL.
TIMING = {"ttl": 20, "loop_wait": 2, "retry_timeout": 6}
SAMPLE_PAUSE_SECONDS = 0.2
PASSWORD = secrets.token_hex(16)


def find_postgres() -> Path:
    for program in (shutil.which("initdb"), *Path("/usr/lib/postgresql").glob("*/bin/initdb")):
        if program:
            return Path(program).resolve().parent
    raise UnsupportedError("PostgreSQL is not installed; run: scripts/setup postgresql")


def install_patroni(folder: Path) -> str:
    say("  installing Patroni from PyPI")
    # The user `nobody` can run the system's Python, but not one in root's home.
    run("/usr/bin/python3", "-m", "venv", folder, seconds=300)
    requirements = Path(__file__).with_name("patroni-requirements.txt")
    run(folder / "bin/pip", "install", "--quiet", "--no-compile", "-r", requirements, seconds=300)
    return str(folder / "bin/patroni")


class Server:
    """One Patroni with its PostgreSQL."""

    def __init__(self, trial: Trial, name: str, patroni: str, store: JSON) -> None:
        self.name, self.folder, self.programs = name, trial.new_folder(name), find_postgres()
        self.port, api_port = free_ports(2)
        (self.folder / "patroni.yaml").write_text(json.dumps(self.configuration(api_port, store)))
        account: dict[str, Any] = {}
        # PostgreSQL refuses to run as root.
        if os.geteuid() == 0:
            nobody = pwd.getpwnam("nobody")
            account = {"user": nobody.pw_uid, "group": nobody.pw_gid, "extra_groups": []}
            os.chown(self.folder, nobody.pw_uid, nobody.pw_gid)
            trial.folder.chmod(0o711)
        with (self.folder / "patroni.log").open("w") as log:
            self.process = subprocess.Popen(
                [patroni, "patroni.yaml"], cwd=self.folder, env={"PATH": os.defpath, "HOME": str(self.folder)},
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True, **account,
            )
        trial.callback(self.crash)

    def configuration(self, api_port: int, store: JSON) -> JSON:
        def listener(port: int) -> JSON:
            return dict.fromkeys(("listen", "connect_address"), f"127.0.0.1:{port}")

        users = {"superuser": "postgres", "replication": "replicator"}
        return {
            "scope": "trial", "name": self.name, "etcd3": store, "watchdog": {"mode": "off"},
            "restapi": {**listener(api_port), "authentication": {"username": "trial", "password": PASSWORD}},
            "bootstrap": {"dcs": {**TIMING, "postgresql": {"use_pg_rewind": True}}, "initdb": ["no-sync"]},
            "postgresql": {
                **listener(self.port), "data_dir": f"{self.folder}/data", "bin_dir": str(self.programs),
                "authentication": {role: {"username": user, "password": PASSWORD} for role, user in users.items()},
                "pg_hba": [f"host {database} all 127.0.0.1/32 md5" for database in ("all", "replication")],
                "basebackup": {"checkpoint": "fast"},
                "parameters": {"unix_socket_directories": "", "fsync": "off", "password_encryption": "md5"},
            },
        }

    def ask(self, statement: str) -> str | None:
        """Returns None if the server is down or refuses the statement."""
        command = [f"{self.programs}/psql", "-XAt", "-h127.0.0.1", f"-p{self.port}", "-Upostgres", "-c", statement]
        done = subprocess.run(command, env={"PGPASSWORD": PASSWORD}, capture_output=True, text=True, timeout=60)
        return None if done.returncode else done.stdout.strip()

    def is_primary(self) -> bool:
        return self.ask("select pg_is_in_recovery()") == "f"

    def crash(self) -> None:
        """Patroni gets no chance to give up its lease."""
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()
        pid_file = self.folder / "data/postmaster.pid"
        with contextlib.suppress(OSError, ValueError, ClusterError):
            os.kill(abs(int(pid_file.read_text().partition("\n")[0])), signal.SIGQUIT)
            wait_until(lambda: not pid_file.exists(), "PostgreSQL to stop", 30)


class Database:
    def __init__(self, trial: Trial, first: Server, second: Server) -> None:
        self.trial, self.first, self.second = trial, first, second
        self.samples = self.rows = 0

    def check_one_primary(self) -> None:
        # Asking the first server again rules out a failover between the questions.
        if all(server.is_primary() for server in (self.first, self.second, self.first)):
            raise CheckError("both PostgreSQL servers are primaries")
        self.samples += 1

    def replicate_a_row(self) -> None:
        self.rows += 1
        servers, insert = (self.first, self.second), f"insert into marks values ({self.rows}) on conflict do nothing"
        self.trial.wait(
            lambda: any(one.ask(insert) for one in servers) and all(map(self.has_all_rows, servers)),
            "a row to reach both servers", pause=1,
        )

    def has_all_rows(self, server: Server) -> bool:
        return server.ask("select count(*) from marks") == str(self.rows)

    def wait_for_promotion(self, server: Server, cause: str) -> None:
        began = time.monotonic()
        self.trial.wait(server.is_primary, f"the promotion of the {server.name} server", pause=0.5)
        expect("whether the new primary has all rows", self.has_all_rows(server), True)
        say(f"  {cause}: the standby took over after {time.monotonic() - began:.0f} s")


@contextlib.contextmanager
def paused(nodes: list[Node]) -> Iterator[None]:
    for node in nodes:
        node.signal(signal.SIGSTOP)
    yield
    for node in nodes:
        node.signal(signal.SIGCONT)


def disturb(trial: Trial, cluster: LocalCluster) -> None:
    random = Random(trial.options.seed)
    for step in trial.steps(least=4):
        nodes = [cluster.wait_leader()] if random.random() < 0.6 else random.sample(cluster.nodes, random.randint(1, 3))
        seconds, is_kill = random.choice((1, 3, 3, 8, 25)), step % 2
        say(f"  {'killing' if is_kill else 'pausing'} kv's nodes {[node.id for node in nodes]} for {seconds} s")
        for node in nodes if is_kill else []:
            cluster.kill(node.id)
        with paused(nodes):
            time.sleep(seconds)
        cluster.start(timeout=PATIENCE_SECONDS)
        time.sleep(random.uniform(0, 5))


def check(trial: Trial) -> None:
    find_postgres()
    patroni = shutil.which("patroni") or install_patroni(trial.folder / "python")
    cluster = trial.kv()
    hosts = [f"127.0.0.1:{port}" for port in ports_of(cluster)]
    # The first server knows only one node, so pausing that node cuts it off. The second must discover the other nodes.
    first = Server(trial, "first", patroni, {"hosts": hosts[:1], "use_proxies": True})
    trial.wait(lambda: first.ask("create table marks (n int primary key)"), "the first primary", pause=1)
    second = Server(trial, "second", patroni, {"hosts": hosts[:1]})
    database = Database(trial, first, second)
    with trial.repeating(database.check_one_primary, SAMPLE_PAUSE_SECONDS):
        database.replicate_a_row()
        with paused(cluster.nodes[:1]):
            database.wait_for_promotion(second, "the primary was cut off from kv")
        database.replicate_a_row()
        disturb(trial, cluster)
        with paused(cluster.nodes):
            trial.wait(lambda: not (first.is_primary() or second.is_primary()), "the primary to step down", pause=1)
        say("  all of kv was paused: the primary stepped down")
        database.replicate_a_row()
        primary, standby = (first, second) if first.is_primary() else (second, first)
        primary.crash()
        cluster.start(cluster.kill("leader").id, PATIENCE_SECONDS)
        database.wait_for_promotion(standby, "the primary and kv's leader were killed")
    say(f"  none of {database.samples:,} samples found two primaries")

"""Podman with its own state, which builds kv's image without a registry."""

import argparse
import contextlib
import os
import re
import resource
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from check_steps import ROOT, CheckError, UnsupportedError, need, run
from stop_signals import exit_on_stop_signals

DOCKER = ROOT / "deploy/docker"
NETWORK = "kv"
# Without fork and kill-child, killing unshare would leave the containers running.
UNSHARE = ("unshare", "--net", "--mount", "--pid", "--mount-proc", "--fork", "--kill-child")


def ulimit_flags(wanted: dict[str, int]) -> list[str]:
    """Lower the limits to this machine's, which even root may be unable to raise. Podman's defaults are too high."""
    flags = []
    for name, value in {"nofile": 1024, "nproc": 4096, **wanted}.items():
        hard = resource.getrlimit(getattr(resource, f"RLIMIT_{name.upper()}"))[1]
        limit = value if hard == resource.RLIM_INFINITY else min(value, hard)
        flags.append(f"--ulimit={name}={limit}:{limit}")
    return flags


class Podman:
    """An engine that keeps its state in one folder."""

    def __init__(self, work: Path) -> None:
        self.work = work
        self.gateway = ""
        (work / "containers.conf").write_text('[engine]\nlock_type = "file"\nevents_logger = "none"\n')
        os.environ.update(CONTAINERS_CONF=str(work / "containers.conf"), TMPDIR=str(work))
        self.command = (
            "podman", "--runtime=runc", "--storage-driver=vfs", "--cgroup-manager=cgroupfs",
            f"--root={work}/root", f"--runroot={work}/run", f"--tmpdir={work}/tmp",
            "--network-backend=netavark", f"--network-config-dir={work}/networks",
        )
        # Podman schedules health checks through systemd, which may not be running.
        self.run_flags = (
            f"--network={NETWORK}", f"--cgroup-parent=/{work.name}", "--no-healthcheck", "--log-driver=k8s-file"
        )

    def __call__(self, *words: str | Path) -> str:
        return run(*self.command, *words)

    def prepare(self) -> None:
        """Create the network and run this machine's `true` in it, so that a broken image cannot cause a skip."""
        program = "/bin/true"
        for file in [program, *re.findall(r"/\S+", run("ldd", program))]:
            run("install", "-D", file, f"{self.work}/probe{file}")
        try:
            # Podman keeps the addresses and names of containers here, whatever its other folders are.
            run("mount", "--mkdir", "-t", "tmpfs", "tmpfs", "/run/containers")
            run("ip", "link", "set", "lo", "up")
            self("network", "create", NETWORK)
            self("run", "--rm", *self.run_flags, *ulimit_flags({}), "--rootfs", self.work / "probe", program)
        except CheckError as error:
            raise UnsupportedError(f"Podman cannot run a trivial container here: {error}") from error
        # A bridge without its own hardware address borrows a container's. If that changes, the other containers
        # cannot reach the name server for half a minute.
        bridge = self("network", "inspect", "--format={{.NetworkInterface}}", NETWORK)
        self.gateway = self("network", "inspect", "--format={{(index .Subnets 0).Gateway}}", NETWORK)
        run("ip", "link", "add", bridge, "address", "02:00:00:00:00:01", "up", "type", "bridge")
        run("ip", "address", "add", f"{self.gateway}/24", "dev", bridge)

    def build(self, tag: str, program: Path) -> None:
        if not program.exists():
            raise CheckError(f"{program} does not exist; run make dist")
        stage, context = self.work / "stage", self.work / "context"
        run(ROOT / "scripts/dist", "--program", program, "--image-root", stage / "image")
        run("tar", "-C", stage, "-cf", self.work / "stage.tar", "image")
        self("import", self.work / "stage.tar", "localhost/build-stage")
        final = re.split(r"(?m)^(?=FROM )", (DOCKER / "Dockerfile").read_text())[-1]
        context.mkdir()
        (context / "Dockerfile").write_text(f"FROM localhost/build-stage AS build\n{final}")
        # The OCI format has no HEALTHCHECK.
        self("build", "--format=docker", "--pull-never", "--layers=false", "--tag", tag, context)


def add_namespace_options(parser: argparse.ArgumentParser, seconds: int) -> None:
    text = f"fail after this time ({seconds})"
    parser.add_argument("--timeout", type=float, default=seconds, metavar="SECONDS", help=text)
    parser.add_argument("--inside", type=Path, help=argparse.SUPPRESS)


def in_namespaces(options: argparse.Namespace, check: Callable[[Podman], None]) -> int:
    """Run the calling script again in private namespaces, where it gets here again and calls `check`."""
    if options.inside:
        podman = Podman(options.inside)
        podman.prepare()
        check(podman)
        return 0
    need("podman")
    if os.geteuid() != 0:
        raise UnsupportedError("running the containers needs root")
    try:
        run(*UNSHARE, "true")
    except CheckError as error:
        raise UnsupportedError(f"this machine does not allow namespaces: {error}") from error
    exit_on_stop_signals()
    # Podman limits the length of its paths, so $TMPDIR is not used.
    with tempfile.TemporaryDirectory(prefix="kv-image-", dir="/tmp") as work:
        # The shell is process 1, which must collect the daemons that Podman leaves behind.
        inside = ["bash", "-c", '"$@"; exit', "bash", sys.executable, *sys.argv, "--inside", work]
        try:
            return subprocess.run([*UNSHARE, *inside], timeout=options.timeout, check=False).returncode
        except subprocess.TimeoutExpired as error:
            raise CheckError(f"not finished after {options.timeout:g} s; on a slow machine, raise --timeout") from error
        finally:
            remove_cgroups(Path(work).name)


def remove_cgroups(name: str) -> None:
    """Remove the containers' cgroups, which outlive the namespaces. A cgroup is busy until its processes are gone."""
    base = Path("/sys/fs/cgroup")
    deadline = time.monotonic() + 5
    while (tops := [*base.glob(name), *base.glob(f"*/{name}")]) and time.monotonic() < deadline:
        for top in tops:
            for folder, _, _ in os.walk(top, topdown=False):
                with contextlib.suppress(OSError):
                    os.rmdir(folder)
        time.sleep(0.1)

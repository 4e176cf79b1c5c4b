"""Run the services of deploy/docker/compose.yaml with Podman, and talk to them."""

import base64
import contextlib
import http.client
import importlib
import json
import ssl
import subprocess
import sys
import time
from typing import Any

from check_steps import ROOT, WAIT_SECONDS, CheckError, eventually, expect
from private_podman import DOCKER, Podman, ulimit_flags

NODES = ("kv1", "kv2", "kv3")

Service = dict[str, Any]


class Deployment:
    """The services of compose.yaml that use kv's image."""

    def __init__(self, podman: Podman) -> None:
        self.podman = podman
        self.secrets = podman.work / "secrets"
        try:
            yaml = importlib.import_module("yaml")
        except ImportError as error:
            raise CheckError("cannot read compose.yaml without PyYAML; install python3-yaml") from error
        self.services: dict[str, Service] = yaml.safe_load((DOCKER / "compose.yaml").read_text())["services"]
        self.image: str = self.services[NODES[0]]["image"]

    def volume_flag(self, volume: str | dict[str, Any]) -> str:
        if isinstance(volume, str):
            return f"--volume={volume}"
        source, usual = (DOCKER / volume["source"]).resolve(), (ROOT / "deploy/secrets/compose").resolve()
        if source.is_relative_to(usual):
            source = self.secrets / source.relative_to(usual)
        return f"--volume={source}:{volume['target']}:{'ro' if volume.get('read_only') else 'rw'}"

    def run_arguments(self, name: str) -> list[str]:
        """Translate a service into the arguments of `podman run`."""
        service = dict(self.services[name])
        flags = [*self.podman.run_flags, f"--name={name}", *ulimit_flags(service.pop("ulimits", {}))]
        flags += [f"--env={key}={value}" for key, value in service.pop("environment", {}).items()]
        flags += map(self.volume_flag, service.pop("volumes", []))
        for key, flag in {"cap_drop": "cap-drop", "security_opt": "security-opt", "ports": "publish"}.items():
            flags += [f"--{flag}={value}" for value in service.pop(key, [])]
        if service.pop("read_only", False):
            # Unlike Docker, Podman would mount writable folders on /tmp and /run.
            flags += ["--read-only", "--read-only-tmpfs=false"]
        if "entrypoint" in service:
            flags.append(f"--entrypoint={json.dumps(service.pop('entrypoint'))}")
        flags.append(f"--stop-timeout={service.pop('stop_grace_period', '10s').removesuffix('s')}")
        arguments = [*flags, "--pull=never", service.pop("image"), *service.pop("command", [])]
        # The check orders and probes the containers itself, and an automatic restart would hide a crash.
        unknown = service.keys() - {"depends_on", "healthcheck", "restart", "pull_policy"}
        if unknown:
            raise CheckError(f"cannot apply {sorted(unknown)} of {name} in compose.yaml; extend run_arguments")
        return arguments

    def wait_healthy(self, node: str) -> None:
        (image,) = json.loads(self.podman("image", "inspect", self.image))
        kind, *health = image.get("Healthcheck", {}).get("Test", ["NONE"])
        expect("the form of the image's HEALTHCHECK", kind, "CMD")
        eventually(lambda: self.podman("exec", node, *health))
        eventually(lambda: self.get(node, "/readyz"))

    def kvctl(self, node: str, *words: str) -> str:
        return self.podman("exec", node, "kvctl", *words, "--password-file", "/run/kv/password")

    def get(self, node: str, path: str, *, login: bool = True, status: int = 200) -> str:
        """Send a request from outside the containers, to the HTTP address that the node advertises."""
        host, port = self.services[node]["environment"]["KVNODE_HTTP_ADVERTISE"].split(":")
        context = ssl.create_default_context(cafile=self.secrets / node / "ca.pem")
        proof = base64.b64encode((self.secrets / node / "administrator").read_bytes().strip()).decode()
        try:
            with contextlib.closing(http.client.HTTPSConnection(host, int(port), timeout=5, context=context)) as link:
                link.request("GET", path, headers={"Authorization": f"Basic {proof}"} if login else {})
                answer = link.getresponse()
                body = answer.read().decode()
        except (OSError, http.client.HTTPException) as error:
            raise CheckError(f"GET {path} on {node}: {error}") from error
        if answer.status != status:
            raise CheckError(f"GET {path} on {node} returned {answer.status} instead of {status}: {body}")
        return body

    def leader(self) -> str:
        """Wait for the leader of the data group."""
        deadline = time.monotonic() + WAIT_SECONDS
        while time.monotonic() < deadline:
            for node in NODES:
                groups = json.loads(self.get(node, "/status"))["groups"]
                if any(str(group["id"]) == "1" and group.get("role") == "leader" for group in groups):
                    return node
            time.sleep(0.3)
        raise CheckError(f"no node leads the data group after {WAIT_SECONDS} s")

    def print_logs(self) -> None:
        for node in NODES:
            print(f"-- the end of {node}'s log", file=sys.stderr, flush=True)
            subprocess.run([*self.podman.command, "logs", "--tail=15", node], stdout=sys.stderr, check=False)

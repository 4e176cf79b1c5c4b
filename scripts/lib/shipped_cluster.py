"""Run the nodes of the compose file or the Kubernetes manifests locally, without containers.

Each node gets its container's files and variables, mapped to local paths and addresses. Only kvnode and openssl are
required. The caller parses the YAML.
"""

import base64
import http.client
import os
import pathlib
import re
import socket
import ssl
import subprocess
import time

import patience
from local_cluster import ROOT, ClusterError, find_program, free_ports

PORTS = {"resp": 6400, "resp_sentinel": 6420, "http": 8080, "grpc": 9080, "peer": 7400, "metrics": 9100}
READY_SECONDS_MAX = 60


def make_secrets(target, folder):
    """What scripts/secrets prints, made in a folder."""
    done = subprocess.run([ROOT / "scripts/secrets", target, "--out", folder], capture_output=True, text=True, check=False)
    if done.returncode:
        raise ClusterError(f"scripts/secrets {target}: {done.stderr.strip()}")
    return done.stdout


class Container:
    """One container: what is mounted where, and its variables."""

    def __init__(self, name, folder, environment):
        self.name, self.folder, self.environment = name, folder, environment
        self.mounts = {}

    def mount(self, place, here):
        self.mounts[place] = str(here)

    def mount_files(self, place, files, only=None):
        """Files by their names and bytes, as from a ConfigMap or Secret; or one of them alone."""
        here = self.folder / place.strip("/").replace("/", "-")
        here.mkdir(parents=True)
        for name, content in files.items():
            (here / name).write_bytes(content)
        self.mount(place, here / only if only else here)

    def map(self, text):
        """A text with the container's paths replaced by where they are here."""
        places = sorted(self.mounts, key=len, reverse=True)
        pattern = "(?<![^\\s\"'=:])(" + "|".join(map(re.escape, places)) + ")(?=/|[\\s\"']|$)"
        return re.sub(pattern, lambda found: self.mounts[found[0]], text) if places else text

    def file(self, path):
        """The bytes of a file as a program inside would find it."""
        here = pathlib.Path(self.map(path))
        if str(here) == path or not here.is_file():
            raise ClusterError(f"{self.name}: there is no {path} in the container")
        return here.read_bytes()


def pod_container(name, template, folder, configs, secrets):
    """The first container of a pod, with what its volumes hold; `configs` and `secrets` are files by name."""
    spec = template["spec"]["containers"][0]
    variables = {}
    for entry in spec.get("env", []):
        source = entry.get("valueFrom", {})
        if "fieldRef" in source:
            value = name if source["fieldRef"]["fieldPath"] == "metadata.name" else name.rpartition("-")[2]
        elif "secretKeyRef" in source:
            value = secrets[source["secretKeyRef"]["name"]][source["secretKeyRef"]["key"]].decode()
        else:
            value = entry["value"]
        variables[entry["name"]] = re.sub(r"\$\((\w+)\)", lambda found: variables[found[1]], value)
    container = Container(name, folder / name, variables)
    volumes = {volume["name"]: volume for volume in template["spec"].get("volumes", [])}
    for mount in spec.get("volumeMounts", []):
        volume = volumes.get(mount["name"], {})
        if "secret" in volume:
            wanted = volume["secret"]["secretName"]
            if wanted not in secrets:
                raise ClusterError(f"{name}: scripts/secrets does not create the Secret {wanted}")
            container.mount_files(mount["mountPath"], secrets[wanted])
        elif volume.get("configMap", {}).get("name") in configs:
            container.mount_files(mount["mountPath"], configs[volume["configMap"]["name"]], mount.get("subPath"))
        else:
            container.mount_files(mount["mountPath"], {})
    return container


def compose_container(name, description, folder, secrets):
    """A service of the compose file; `secrets` is where scripts/secrets put them."""
    container = Container(name, folder / name, dict(description.get("environment", {})))
    for volume in description.get("volumes", []):
        if isinstance(volume, dict):
            source, place = volume["source"], volume["target"]
        else:
            source, place = volume.split(":")[:2]
        if not source.startswith("."):
            container.mount_files(place, {})
            continue
        here = (ROOT / "deploy/docker" / source).resolve()
        made = ROOT / "deploy/secrets/compose"
        if here.is_relative_to(made):
            here = secrets / here.relative_to(made)
        if not here.exists():
            raise ClusterError(f"{name}: {source} does not exist")
        container.mount(place, here)
    return container


def secrets_of(documents):
    return {document["metadata"]["name"]: {key: base64.b64decode(text) for key, text in document["data"].items()}
            for document in documents}


class ShippedCluster:
    """The nodes of these containers, by the host names under which they know each other."""

    def __init__(self, containers):
        self.containers = containers
        ports = free_ports(len(PORTS) * len(containers))
        self.ports = {host: dict(zip(PORTS, ports[len(PORTS) * i:])) for i, host in enumerate(containers)}
        self.processes = {}
        first = next(iter(containers.values()))
        self.authority = first.map("/run/kv/ca.pem")
        self.administrator = first.file("/run/kv/administrator").decode().strip()

    def local(self, host, text):
        """A text with the container's paths and addresses as they are here."""
        for other, ports in self.ports.items():
            text = text.replace(f"{other}:{PORTS['peer']}", f"127.0.0.1:{ports['peer']}")
        for kind, port in PORTS.items():
            text = text.replace(f"0.0.0.0:{port}", f"127.0.0.1:{self.ports[host][kind]}")
        return self.containers[host].map(text)

    def command(self, host, *arguments, **variables):
        """kvnode with the container's configuration as it is here; `variables` come on top."""
        container = self.containers[host]
        text = self.local(host, container.file("/etc/kv/kvnode.yaml").decode())
        given = {name: self.local(host, value) for name, value in {**container.environment, **variables}.items()}
        return self.written(host, text, {**patience.variables(), **given}, *arguments)

    def written(self, host, text, variables, *arguments):
        path = self.containers[host].folder / "kvnode.yaml"
        path.write_text(text)
        kept = {name: value for name, value in os.environ.items() if not name.startswith(("KVNODE_", "KVCTL_"))}
        return [find_program("kvnode"), "--config", str(path), *arguments], {**kept, **variables}

    def check(self, host):
        """What kvnode complains of in the configuration, word for word: on loopback it would allow more."""
        container = self.containers[host]
        text = container.file("/etc/kv/kvnode.yaml").decode()
        command, environment = self.written(host, text, container.environment, "--check-config")
        return self.ended(command, environment).stderr.strip()

    def run(self, host, *arguments, **variables):
        return self.ended(*self.command(host, *arguments, **variables))

    @staticmethod
    def ended(command, environment):
        return subprocess.run(command, env=environment, capture_output=True, text=True, check=False, timeout=READY_SECONDS_MAX)

    def start(self):
        for host, container in self.containers.items():
            command, environment = self.command(host)
            with open(container.folder / "log", "wb") as log:
                self.processes[host] = subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        for host in self.containers:
            self.wait(host, "/readyz", None)
            # Attempts in vain are few before they have to wait, so those come last.
            self.wait(host, "/status", self.administrator)

    def wait(self, host, path, credentials, expected=200, **more):
        """Until a request is answered as expected: what one node was told takes a moment to be known on all."""
        deadline = time.monotonic() + READY_SECONDS_MAX
        while True:
            try:
                status = self.ask(host, path, credentials, **more)
            except ssl.SSLCertVerificationError as error:
                raise ClusterError(f"{host}: {error.verify_message}") from error
            except OSError as error:
                status = error
            if status == expected:
                return
            if self.processes[host].poll() is not None or time.monotonic() > deadline:
                log = (self.containers[host].folder / "log").read_text(errors="replace")
                raise ClusterError(f"{host} answers {status} to {path}, not {expected}; its log ends with\n{log[-2000:]}")
            time.sleep(0.2)

    def ask(self, host, path, credentials=None, method="GET", body=None, name="localhost", authority=None, port="http"):
        """The status of a request by who has `name:password`, to a node that must prove to be `name`."""
        context = ssl.create_default_context(cafile=authority or self.authority)
        connection = http.client.HTTPConnection("127.0.0.1", self.ports[host][port], timeout=10)
        plain = socket.create_connection(("127.0.0.1", self.ports[host][port]), timeout=10)
        try:
            connection.sock = context.wrap_socket(plain, server_hostname=name)
            proof = {"Authorization": "Basic " + base64.b64encode(credentials.encode()).decode()} if credentials else {}
            connection.request(method, path, body=body, headers={"Connection": "close", **proof})
            return connection.getresponse().status
        finally:
            connection.close()
            plain.close()

    def change(self, path, body=None):
        """A change by the administrator, for which the node that leads is looked for."""
        answers = [self.ask(host, path, self.administrator, "PUT", body) for host in self.containers]
        if not {201, 204} & set(answers):
            raise ClusterError(f"PUT {path}: {answers}")

    def stop(self):
        for process in self.processes.values():
            process.terminate()
        for process in self.processes.values():
            try:
                process.wait(30)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()

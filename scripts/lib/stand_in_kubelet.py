"""Run the pods of one namespace with Podman, and report their state to the API server, as a kubelet does.

It applies the pods' volumes, variables, security contexts, memory limits, HTTP probes and preStop hooks.
"""

import base64
import contextlib
import http.client
import json
import os
import re
import ssl
import threading
import time
import urllib.request
from collections.abc import Callable
from pathlib import Path

from check_steps import CheckError, run
from control_plane import PORT, Object, get, kubectl
from private_podman import Podman, ulimit_flags

POLL_SECONDS = 1
RETRY_SECONDS = 3


def expand(text: str, variables: dict[str, str]) -> str:
    return re.sub(r"\$\((\w+)\)", lambda found: variables.get(found[1], found[0]), text)


def files_of(kind: str, source: Object) -> dict[str, bytes]:
    """The files that a Secret or a ConfigMap gives a volume."""
    data = get(kind.lower(), source.get("secretName") or source["name"])["data"]
    files = {key: base64.b64decode(text) if kind == "secret" else text.encode() for key, text in data.items()}
    return {item["path"]: files[item["key"]] for item in source["items"]} if "items" in source else files


class Pod:
    def __init__(self, podman: Podman, pod: Object) -> None:
        self.podman, self.metadata, self.spec = podman, pod["metadata"], pod["spec"]
        self.name: str = self.metadata["name"]
        self.is_deleted = threading.Event()
        self.is_ready = False
        self.last_failure = ""
        self.folders: dict[str, Path] = {}

    def live(self) -> None:
        for volume in self.spec["volumes"]:
            self.repeat(self.mount, volume)
        for container in self.spec.get("initContainers", []):
            self.repeat(self.run_to_end, container)
        (container,) = self.spec["containers"]
        if self.spec["restartPolicy"] == "Always":
            self.repeat(self.serve, container)
        else:
            self.repeat(self.run_to_end, container)
        # The pod may be gone already.
        with contextlib.suppress(CheckError):
            self.report("Succeeded", is_ready=False)
        self.is_deleted.wait()
        with contextlib.suppress(CheckError):
            kubectl("delete", "pod", self.name, "--grace-period=0", "--force", "--wait=false")

    def repeat(self, step: Callable[[Object], None], subject: Object) -> None:
        while not self.is_deleted.is_set():
            try:
                return step(subject)
            except CheckError as error:
                self.last_failure = f"{subject['name']}: {str(error).rpartition(' exited with ')[2]}"
                self.is_deleted.wait(RETRY_SECONDS)

    def report(self, phase: str, is_ready: bool) -> None:
        self.is_ready = is_ready
        now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        condition = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": now}
        patch = json.dumps({"status": {"phase": phase, "conditions": [condition]}})
        kubectl("patch", "pod", self.name, "--subresource=status", "--patch", patch)

    def mount(self, volume: Object) -> None:
        owner = f"{self.metadata['uid']}-{volume['name']}"
        if claim := volume.get("persistentVolumeClaim"):
            owner = get("pvc", claim["claimName"])["metadata"]["uid"]
        folder = self.folders[volume["name"]] = self.podman.work / "volumes" / owner
        group = self.spec["securityContext"]["fsGroup"]
        run("install", "-d", "-m", "2775", "-g", str(group), folder)
        files, settings = {}, volume.get("projected") or volume.get("secret") or volume.get("configMap") or {}
        for source in settings.get("sources", [volume]):
            for kind in source.keys() & {"secret", "configMap"}:
                files.update(files_of(kind, source[kind]))
            if token := source.get("serviceAccountToken"):
                files[token["path"]] = kubectl("create", "token", self.spec["serviceAccountName"]).encode()
        for name, content in files.items():
            (folder / "new").write_bytes(content)
            os.chmod(folder / "new", settings["defaultMode"])
            os.rename(folder / "new", folder / name)

    def variables(self, container: Object) -> dict[str, str]:
        fields = {"metadata.name": self.name, "spec.nodeName": self.spec["nodeName"]}
        fields |= {f"metadata.labels['{key}']": value for key, value in self.metadata["labels"].items()}
        found = {"KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": str(PORT)}
        for entry in container.get("env", []):
            source = entry.get("valueFrom", {})
            if field := source.get("fieldRef"):
                found[entry["name"]] = fields[field["fieldPath"]]
            elif secret := source.get("secretKeyRef"):
                found[entry["name"]] = files_of("secret", secret)[secret["key"]].decode()
            else:
                found[entry["name"]] = expand(entry["value"], found)
        return found

    def arguments(self, container: Object) -> list[str]:
        """Translate a container into the arguments of `podman run`. Podman applies its default seccomp profile."""
        identity, security = self.spec["securityContext"], container["securityContext"]
        variables = self.variables(container)
        flags = [*self.podman.run_flags, *ulimit_flags({"nofile": 65536}), f"--name={self.name}", "--replace"]
        if any("serviceaccount" in mount["mountPath"] for mount in container["volumeMounts"]):
            # The API server listens only on the loopback address.
            flags[0] = "--network=host"
        elif "subdomain" in self.spec:
            domain = f"{self.spec['subdomain']}.{self.metadata['namespace']}.svc.cluster.local"
            flags.append(f"--network-alias={self.name}.{domain}")
        flags += [f"--user={identity['runAsUser']}:{identity['runAsGroup']}", f"--group-add={identity['fsGroup']}"]
        flags += [f"--cap-drop={name}" for name in security["capabilities"]["drop"]]
        flags += [] if security["allowPrivilegeEscalation"] else ["--security-opt=no-new-privileges"]
        flags += ["--read-only", "--read-only-tmpfs=false"] if security["readOnlyRootFilesystem"] else []
        flags.append(f"--memory={container['resources']['limits']['memory'].removesuffix('i')}")
        flags += [f"--env={name}={value}" for name, value in variables.items()]
        for mount in container["volumeMounts"]:
            mode = "ro" if mount.get("readOnly") else "rw"
            flags.append(f"--volume={self.folders[mount['name']]}:{mount['mountPath']}:{mode}")
        if "command" in container:
            flags.append(f"--entrypoint={json.dumps([expand(word, variables) for word in container['command']])}")
        words = [expand(word, variables) for word in container.get("args", [])]
        return [*flags, "--pull=never", "--image-volume=ignore", container["image"], *words]

    def run_to_end(self, container: Object) -> None:
        run(*self.podman.command, "run", "--rm", *self.arguments(container), seconds=300)

    def serve(self, container: Object) -> None:
        self.podman("run", "--detach", *self.arguments(container))
        self.report("Running", is_ready=False)
        address = self.podman("inspect", "--format={{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", self.name)
        process = Path("/proc", self.podman("inspect", "--format={{.State.Pid}}", self.name))
        has_started, failures = False, {"livenessProbe": 0, "readinessProbe": 0}
        while not self.is_deleted.wait(container["readinessProbe"]["periodSeconds"]):
            has_started = has_started or probe(container, "startupProbe", address)
            for kind in failures if has_started else ():
                failures[kind] = 0 if probe(container, kind, address) else failures[kind] + 1
            has_failed = {kind: count >= container[kind]["failureThreshold"] for kind, count in failures.items()}
            if not process.exists() or has_failed["livenessProbe"]:
                self.report("Running", is_ready=False)
                logs = (*self.podman.command, "logs", "--tail=5", self.name)
                raise CheckError(run("sh", "-c", '"$@" 2>&1', "sh", *logs))
            is_ready = not has_failed["readinessProbe"] if self.is_ready else has_started and not any(failures.values())
            if is_ready != self.is_ready:
                self.report("Running", is_ready)
        self.report("Running", is_ready=False)
        try:
            self.podman("exec", self.name, *container["lifecycle"]["preStop"]["exec"]["command"])
        except CheckError as error:
            self.last_failure = f"preStop: {error}"
        self.podman("rm", "--force", f"--time={self.spec['terminationGracePeriodSeconds']}", self.name)


def probe(container: Object, kind: str, address: str) -> bool:
    request = container[kind]["httpGet"]
    (port,) = (port["containerPort"] for port in container["ports"] if port["name"] == request["port"])
    # Like the kubelet, a probe does not verify the certificate.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    try:
        url = f"{request['scheme'].lower()}://{address}:{port}{request['path']}"
        opener.open(url, timeout=container[kind]["timeoutSeconds"]).close()
    except (OSError, http.client.HTTPException):
        return False
    return True


class Kubelet:
    """Runs the pods of all hosts, until the process ends."""

    def __init__(self, podman: Podman) -> None:
        self.podman = podman
        self.pods: dict[str, Pod] = {}
        threading.Thread(target=self.follow, daemon=True).start()

    def follow(self) -> None:
        while True:
            listed = {}
            with contextlib.suppress(CheckError):
                listed = {pod["metadata"]["uid"]: pod for pod in get("pods")["items"] if "nodeName" in pod["spec"]}
                for uid in self.pods.keys() - listed.keys():
                    self.pods[uid].is_deleted.set()
            for uid, pod in listed.items():
                if uid not in self.pods:
                    self.pods[uid] = Pod(self.podman, pod)
                    threading.Thread(target=self.pods[uid].live, daemon=True).start()
                if "deletionTimestamp" in pod["metadata"]:
                    self.pods[uid].is_deleted.set()
            time.sleep(POLL_SECONDS)

    def refresh_volumes(self) -> None:
        """Update the files of Secrets and ConfigMaps, which a kubelet does about once a minute."""
        for pod in list(self.pods.values()):
            for volume in [] if pod.is_deleted.is_set() else pod.spec["volumes"]:
                pod.mount(volume)

    def failures(self) -> list[str]:
        return [f"{pod.name}, {pod.last_failure}" for pod in list(self.pods.values()) if pod.last_failure]

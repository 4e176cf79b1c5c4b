"""Kubernetes's real API server, controllers and scheduler, on the loopback address."""

import json
import os
import secrets
import subprocess
from pathlib import Path
from typing import Any

from check_steps import eventually, run

Object = dict[str, Any]

PROGRAMS = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubectl")
PORT = 6443
# Without the controller of the nodes' life cycle, nodes need no heartbeats.
CONTROLLERS = (
    "statefulset,job,disruption,garbagecollector,serviceaccount,root-ca-cert-publisher,"
    "persistentvolume-binder,pvc-protection,pv-protection"
)


def kubectl(*words: str | Path, given: Object | None = None) -> str:
    return run("kubectl", *words, given=json.dumps(given) if given else "")


def get(*words: str) -> Object:
    found: Object = json.loads(kubectl("get", *words, "--output=json"))
    return found


def create(*objects: Object) -> None:
    kubectl("create", "--filename=-", given={"apiVersion": "v1", "kind": "List", "items": objects})


def start(folder: Path, program: str, *flags: str) -> subprocess.Popen[bytes]:
    with (folder / f"{program}.log").open("w") as log:
        return subprocess.Popen([program, *flags], cwd=folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log)


def write_credentials(folder: Path, port: int, namespace: str) -> None:
    """Create the API server's folder, and point kubectl and Helm at that server."""
    folder.mkdir()
    token, authority, config = secrets.token_hex(16), folder / "apiserver.crt", folder / "config"
    (folder / "tokens.csv").write_text(f"{token},admin,admin,system:masters\n")
    run("openssl", "genrsa", "-out", folder / "accounts.key", "2048")
    cluster = {"server": f"https://127.0.0.1:{port}", "certificate-authority": str(authority)}
    context = {"cluster": "trial", "user": "admin", "namespace": namespace}
    config.touch(0o600)
    config.write_text(json.dumps({
        "apiVersion": "v1", "kind": "Config", "current-context": "trial",
        "clusters": [{"name": "trial", "cluster": cluster}],
        "users": [{"name": "admin", "user": {"token": token}}],
        "contexts": [{"name": "trial", "context": context}],
    }))
    os.environ.update(KUBECONFIG=str(config), HOME=str(folder))


def start_api_server(folder: Path, port: int, etcd_ports: list[int], *flags: str) -> subprocess.Popen[bytes]:
    servers = ",".join(f"http://127.0.0.1:{one}" for one in etcd_ports)
    return start(
        folder, "kube-apiserver", f"--etcd-servers={servers}", "--bind-address=127.0.0.1", f"--secure-port={port}",
        "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", "--cert-dir=.",
        "--token-auth-file=tokens.csv", "--authorization-mode=RBAC", "--service-account-issuer=https://localhost",
        "--service-account-key-file=accounts.key", "--service-account-signing-key-file=accounts.key",
        "--service-cluster-ip-range=192.0.2.0/24", "--disable-admission-plugins=TaintNodesByCondition", *flags,
    )


def wait_for_api_server() -> None:
    eventually(lambda: kubectl("get", "--raw=/readyz"), 180)


def start_control_plane(folder: Path, namespace: str) -> None:
    """Start the programs, which end with the process namespace."""
    write_credentials(folder, PORT, namespace)
    start(folder, "etcd", "--listen-client-urls=http://127.0.0.1:2379", "--advertise-client-urls=http://127.0.0.1:2379")
    start_api_server(folder, PORT, [2379])
    wait_for_api_server()
    common = (f"--kubeconfig={folder}/config", "--leader-elect=false", "--secure-port=0")
    authority = f"--root-ca-file={folder}/apiserver.crt"
    start(folder, "kube-controller-manager", *common, f"--controllers={CONTROLLERS}", authority)
    start(folder, "kube-scheduler", *common)
    labels = {"pod-security.kubernetes.io/enforce": "restricted"}
    create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace, "labels": labels}})


def add_host(name: str, zone: str) -> None:
    labels = {"kubernetes.io/hostname": name, "topology.kubernetes.io/zone": zone}
    room = {"cpu": "8", "memory": "32Gi", "pods": "20"}
    status = {"capacity": room, "allocatable": room}
    create({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "labels": labels}, "status": status})


def add_volumes(count: int) -> None:
    """Let claims bind. The stand-in for the kubelet keeps each claim's files in a folder of its own."""
    spec = {"capacity": {"storage": "1Ti"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": "/unused"}}
    kind = {"apiVersion": "v1", "kind": "PersistentVolume"}
    create(*({**kind, "metadata": {"name": f"volume-{number}"}, "spec": spec} for number in range(count)))


def add_kind(group: str, kind: str) -> None:
    """Let the server accept an operator's kind of object, with any fields."""
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    create({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{kind.lower()}s.{group}"},
        "spec": {
            "group": group, "scope": "Namespaced", "names": {"plural": f"{kind.lower()}s", "kind": kind},
            "versions": [{"name": "v1", "served": True, "storage": True, "schema": schema}],
        },
    })

"""Move a real kube-apiserver from etcd to kv, and watch with kubectl while kv's leader is killed repeatedly."""

import contextlib
import itertools
import json
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from unittest import mock

from check_steps import CheckError, eventually, expect, say
from control_plane import (
    Object,
    add_kind,
    create,
    get,
    kubectl,
    start_api_server,
    wait_for_api_server,
    write_credentials,
)
from etcd_checks.trial import Trial, ports_of
from local_cluster import LocalCluster, free_ports

NAMESPACE = "trial"
MAPS = f"/api/v1/namespaces/{NAMESPACE}/configmaps"
KINDS = "configmaps,secrets,services,deployments,events,widgets,customresourcedefinitions,namespaces,clusterroles"


def named(kind: str, name: str, **fields: object) -> Object:
    return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}, **fields}


def create_objects() -> None:
    create(named("Namespace", NAMESPACE))
    add_kind("example.com", "Widget")
    create(*(named("ConfigMap", f"map-{number}", data={"n": str(number)}) for number in range(100)))
    create(named("Secret", "large", stringData={"text": "x" * 900_000}))
    # An event has a lease.
    create(named("Event", "noted", involvedObject={"kind": "Secret", "namespace": NAMESPACE, "name": "large"}))
    kubectl("create", "deployment", "web", "--image=none")
    kubectl("expose", "deployment", "web", "--port=80")
    kubectl("label", "configmap", "map-1", "changed=yes")
    kubectl("delete", "configmap", "map-2")
    eventually(lambda: create(named("Widget", "one", apiVersion="example.com/v1")))


def all_objects() -> dict[str, Object]:
    return {f"{one['kind']}/{one['metadata']['name']}": one for one in get(KINDS, "--chunk-size=30")["items"]}


class KubectlWatch:
    """If the API server ends the watch, this resumes at the last version, as Kubernetes' informers do."""

    def __init__(self, trial: Trial, output: Path, version: str) -> None:
        self.trial, self.output, self.first_version = trial, output, version
        self.processes: list[subprocess.Popen[bytes]] = []
        output.touch()

    def events(self) -> list[Object]:
        events = [json.loads(line) for line in self.output.read_text().split("\n")[:-1]]
        return [event["object"]["metadata"] for event in events if event["type"] != "ERROR"]

    def keep_running(self) -> None:
        if self.processes and self.processes[-1].poll() is None:
            return
        version = events[-1]["resourceVersion"] if (events := self.events()) else self.first_version
        with self.output.open("a") as output:
            command = ["kubectl", "get", f"--raw={MAPS}?watch=1&resourceVersion={version}"]
            self.processes.append(self.trial.own(subprocess.Popen(command, stdout=output)))


def watch_across_kills(trial: Trial, cluster: LocalCluster) -> None:
    start = json.loads(kubectl("get", f"--raw={MAPS}?limit=1"))["metadata"]["resourceVersion"]
    watch = KubectlWatch(trial, trial.new_folder("kubectl") / "watch.log", start)
    names = (f"after-{start}-{number}" for number in itertools.count())
    acknowledged: list[str] = []

    def write() -> None:
        kubectl("create", "configmap", name := next(names))
        acknowledged.append(name)

    def try_to_write() -> None:
        with contextlib.suppress(CheckError):
            write()

    with trial.repeating(watch.keep_running, 0.2):
        with trial.repeating(try_to_write, 0.05):
            kills = trial.kill_leaders(cluster, lambda: len(acknowledged), writes_between=5)
        eventually(write)
        trial.wait(lambda: any(one["name"] == acknowledged[-1] for one in watch.events()), "kubectl's last event")
    stored = {int(one["metadata"]["resourceVersion"]): one["metadata"]["name"] for one in get("configmaps")["items"]}
    created = [stored[version] for version in sorted(stored) if version > int(start)]
    expect("the set of lost objects", set(acknowledged) - set(created), set())
    expect("the list of events", [one["name"] for one in watch.events()], created)
    say(f"  {kills} leaders were killed; kubectl saw all {len(created)} events, and resumed "
        f"{len(watch.processes) - 1} times")


def check(trial: Trial) -> None:
    folder, (port,) = trial.folder / "kubernetes", free_ports(1)
    # The credentials are set in the environment, which later parts must not inherit.
    trial.enter_context(mock.patch.dict(os.environ))
    write_credentials(folder, port, NAMESPACE)

    @contextlib.contextmanager
    def api_server(store: list[int], *flags: str) -> Iterator[None]:
        with Trial(folder, trial.options) as lifetime:
            lifetime.own(start_api_server(folder, port, store, *flags))
            wait_for_api_server()
            yield

    with Trial(trial.folder, trial.options) as source:
        etcd = source.single_etcd()
        with api_server([etcd]):
            create_objects()
            before = all_objects()
        cluster = trial.kv()
        cluster.kvctl("etcd", "import", "--from", f"http://127.0.0.1:{etcd}")
    with api_server(ports_of(cluster)):
        after = all_objects()
        expect("the list of changed objects", [one for one in before | after if before.get(one) != after.get(one)], [])
        # This update compares the revision that etcd gave the object.
        kubectl("replace", "--filename=-", given={**before["ConfigMap/map-1"], "data": {"n": "moved"}})
        say(f"  all {len(before)} objects are unchanged after the import")
        watch_across_kills(trial, cluster)

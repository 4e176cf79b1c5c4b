"""Check what the Helm chart renders, without a cluster."""

import functools
import importlib
import json
import re
import tempfile
from pathlib import Path

from check_steps import ROOT, CheckError, UnsupportedError, expect, expect_in, expect_refusal, run, say
from control_plane import Object
from local_cluster import find_program
from stand_in_kubelet import expand

CHART = ROOT / "deploy/helm/kv"

VALUES: dict[str, Object] = {
    "defaults": {},
    "everything": {
        "replicas": 6,
        "zones": ["a", "b", "c"],
        "replace": [2],
        "etcd": {"enabled": True, "clientCASecret": "clients"},
        "redisCluster": {"enabled": True},
        "settings": {"limits": {"script_steps": 200000000}, "resp": {"idle_timeout": "5m"}},
        "storage": {"size": "1Ti", "className": "fast"},
        "tls": {"extraHosts": ["KV.example.net.", "192.0.2.7", "2001:db8::7"], "requireForwardSecrecy": False},
        "backups": {
            "destination": "s3://bucket/kv", "every": "6h", "keep": "30d", "keySecret": "key",
            "s3": {"endpoint": "https://s3.example.net", "region": "r", "credentialsSecret": "s3", "caSecret": "ca"},
            "extraArgs": ["--rate", 50],
        },
        "monitoring": {"enabled": True, "job": "other", "labels": {"release": "stack"}},
        "service": {"type": "LoadBalancer", "annotations": {"a": "b"}},
        "networkPolicy": {"clients": [{"podSelector": {"matchLabels": {"kv-client": "true"}}}]},
        "image": {"repository": "registry.example.net/kv", "tag": "1", "pullSecrets": ["pull"]},
        "tolerations": [{"key": "database", "operator": "Exists"}],
        "nodeSelector": {"disk": "fast"},
        "podLabels": {"team": "x"},
        "extraEnv": [{"name": "KVNODE_LOGGING_LEVEL", "value": "notice"}],
    },
    "existing-secrets": {
        "tls": {"existingSecret": "mine"},
        "auth": {"existingSecret": "mine"},
        "monitoring": {"enabled": True, "existingSecret": "mine"},
        "backups": {"destination": "/backups/kv", "existingClaim": "shared"},
        "hostAntiAffinity": "preferred",
        "networkPolicy": {"enabled": False},
    },
    "listeners-in-settings": {
        "settings": {"etcd": {"listen": "0.0.0.0:2379", "tls": True}, "resp_cluster": {"listen": "0.0.0.0:6410"}},
    },
    "cert-manager-and-a-name-that-is-as-long-as-helm-takes": {"replicas": 4, "tls": {"issuerRef": {"name": "ca"}}},
}
REFUSED = {
    "replicas=2": "schema",
    "replica=5": "schema",
    "settings.resp.tls=false": "the chart sets resp.tls itself",
    "etcd.clientCASecret=a": "set etcd.enabled",
    "backups.destination=/backups": "existingClaim",
    "tls.existingSecret=a,tls.issuerRef.name=b": "remove one",
}


def parse(text: str) -> list[Object]:
    try:
        return [document for document in importlib.import_module("yaml").safe_load_all(text) if document]
    except ImportError as error:
        raise UnsupportedError("PyYAML is not installed; install python3-yaml") from error


def check_nodes(objects: dict[tuple[str, str], Object], values: Object, folder: Path) -> None:
    """kvnode accepts each pod's configuration, and only the founders start without joining."""
    (name, nodes), *_ = ((name, found) for (kind, name), found in objects.items() if kind == "StatefulSet")
    (container,) = nodes["spec"]["template"]["spec"]["containers"]
    for number in range(1, nodes["spec"]["replicas"] + 1):
        variables = {"POD_NAME": f"{name}-{number}", "KVNODE_NODE_ID": str(number)}
        variables |= {one["name"]: expand(one["value"], variables) for one in container["env"] if "value" in one}
        text = objects["ConfigMap", name]["data"][Path(expand(container["command"][-1], variables)).name]
        (folder / "kvnode.yaml").write_text(text)
        (folder / "zone").write_bytes(b"\xef\xbb\xbfeu-west-1a\r\n")
        arguments = [word.replace("/run/kv/zone", str(folder)) for word in container.get("args", [])]
        settings = run(
            "env", "-i", *(f"{key}={value}" for key, value in variables.items()), find_program("kvnode"),
            "--config", folder / "kvnode.yaml", *arguments, "--print-config",
        )
        expect(f"whether pod {number} has a zone", "eu-west-1a" in settings, "zones" in values)
        expect(f"whether pod {number} joins", "join:" in text, number > 3 or number in values.get("replace", []))


def check_jobs(objects: dict[tuple[str, str], Object]) -> None:
    """kvctl has the commands and flags that the jobs use."""
    for job in (found["spec"]["template"]["spec"] for (kind, _), found in objects.items() if kind == "Job"):
        for step in [*job.get("initContainers", []), *job["containers"]]:
            usage = run(find_program("kvctl"), *step["args"][:2], "--help")
            expect_in("kvctl's help", usage, f"USAGE: kvctl {' '.join(step['args'][:2])} ")
            for flag in (word for word in step["args"] if word.startswith("--")):
                if not re.search(rf"(?m)^  {flag}\s", usage):
                    raise CheckError(f"the chart's step {step['name']} uses {flag}, which kvctl does not have")


def check_optional_ports(objects: dict[tuple[str, str], Object], name: str, wanted: set[int]) -> None:
    """The Service and the NetworkPolicy open the ports for etcd and Redis Cluster only if those listeners are on."""
    for rule in (objects["Service", name]["spec"], objects["NetworkPolicy", name]["spec"]["ingress"][1]):
        expect(f"the optional ports of {name}", {one["port"] for one in rule["ports"]} & {2379, 6410}, wanted)


def check_monitoring(objects: dict[tuple[str, str], Object]) -> None:
    (rules,) = parse((ROOT / "deploy/prometheus/rules.yml").read_text().replace('job="kv"', 'job="other"'))
    expect("the alert rules", objects["PrometheusRule", "everything-kv"]["spec"], rules)
    dashboards = objects["ConfigMap", "everything-kv-dashboards"]["data"]
    expect("the dashboards", len(dashboards), len(list(ROOT.glob("deploy/grafana/dashboards/*.json"))))
    for text in [*dashboards.values(), json.dumps(rules)]:
        expect("the jobs in the queries", set(re.findall(r'job=~?\\"(\w+)', json.dumps(json.loads(text)))), {"other"})


def check_rendering() -> None:
    for release, values in VALUES.items():
        run("helm", "lint", "--strict", CHART, "--values=-", given=json.dumps(values))
        rendered = run("helm", "template", release, CHART, "--values=-", given=json.dumps(values))
        objects = {(found["kind"], found["metadata"]["name"]): found for found in parse(rendered)}
        with tempfile.TemporaryDirectory() as folder:
            check_nodes(objects, values, Path(folder))
        check_jobs(objects)
        if release in {"defaults", "everything", "listeners-in-settings"}:
            check_optional_ports(objects, f"{release}-kv", {2379, 6410} if values else set())
        if release == "everything":
            check_monitoring(objects)
        if release == "existing-secrets":
            expect("the Secrets", [name for kind, name in objects if kind == "Secret"], [])
    for setting, reason in REFUSED.items():
        expect_refusal(reason, functools.partial(run, "helm", "template", CHART, "--set", setting))
    say(f"{len(VALUES)} sets of values suit the programs, and {len(REFUSED)} wrong ones are refused")

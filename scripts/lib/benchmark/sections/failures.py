"""Measure how failures and maintenance affect the clients of three nodes."""

import os
import shlex
import signal
import subprocess
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from benchmark.figure import RATIO, Figure
from benchmark.loads import output_of, run_of, try_kvbench
from benchmark.measurement import Figures, Measurement, Plan, progress
from benchmark.testbed import Testbed, target_of, wait_until
from link_relays import Links
from local_cluster import ROOT, ClusterError, LocalCluster, find_program

# A paused node never answers, so the client tries another node after this time.
CLIENT_TIMEOUT_SECONDS = 0.25
VALUE_BYTES = 4_096

Action = Callable[[], object]


def as_shell_command(bed: Testbed, action: Action) -> str:
    """A command with which kvbench runs `action` in this process, through a pair of named pipes."""

    def serve() -> None:
        while os.read(asked, 1) == b"\n":
            code = b"1\n"
            try:
                action()
                code = b"0\n"
            except (ClusterError, OSError, subprocess.SubprocessError) as error:
                progress(f"  {error}")
            finally:
                os.write(answered, code)

    def pipe(name: str) -> int:
        os.mkfifo(folder / name)
        # Opening both ends does not wait for another process.
        descriptor = os.open(folder / name, os.O_RDWR)
        bed.callback(os.close, descriptor)
        return descriptor

    folder, thread = bed.new_folder("pipes"), threading.Thread(target=serve, daemon=True)
    asked, answered = pipe("asked"), pipe("answered")
    thread.start()
    # An action may start a node, so it must end before the cluster is stopped.
    bed.callback(thread.join)
    bed.callback(os.write, asked, b"q")
    return f"cd {shlex.quote(str(folder))} && echo > asked && read code < answered && exit $code"


def downtime(name: str, bed: Testbed, plan: Plan, cluster: LocalCluster, disturb: Action, restore: Action) -> Figures:
    report, complaint = try_kvbench(
        "failover", [node.resp for node in cluster.nodes], rounds=plan.rounds, timeout=CLIENT_TIMEOUT_SECONDS,
        settle=1.5, command=as_shell_command(bed, disturb), restore=as_shell_command(bed, restore))
    typical, worst = report.get("medianMilliseconds"), report.get("worstMilliseconds")
    if typical is None or worst is None:
        raise ClusterError(f"service did not resume in at least one round; {complaint}")
    writes = {kind: report[kind] for kind in ("acknowledged", "lost", "duplicated", "unread")}
    detail = "writes: " + ", ".join(f"{count:,} {kind}" for kind, count in writes.items())
    yield Figure(f"failures/{name}-median", f"median of {len(report['rounds'])}", typical, "ms")
    yield Figure(f"failures/{name}-worst", "worst", worst, "ms", detail, problem=complaint, more=writes)


def kill(bed: Testbed, plan: Plan) -> Figures:
    cluster = bed.cluster({})
    # `start` also handles a node that has been killed but has not yet ended.
    return downtime("kill", bed, plan, cluster, lambda: cluster.wait_leader(10).signal(signal.SIGKILL), cluster.start)


def halt(bed: Testbed, plan: Plan) -> Figures:
    cluster = bed.cluster({})
    return downtime("halt", bed, plan, cluster, lambda: cluster.wait_leader(10).signal(signal.SIGSTOP),
                    lambda: [node.signal(signal.SIGCONT) for node in cluster.nodes])


def cut(bed: Testbed, plan: Plan) -> Figures:
    def insert_relays(cluster: LocalCluster) -> None:
        links.pids = lambda: {node.id: node.pid for node in cluster.nodes if node.pid}
        for node in cluster.nodes:
            relay = links.relay(node.id, node.peer)
            for file in (Path(other.config) for other in cluster.nodes):
                file.write_text(file.read_text().replace(f'"127.0.0.1:{node.peer}"', f'"127.0.0.1:{relay}"'))

    def isolate_leader() -> None:
        leader = cluster.wait_leader(10)
        for node in cluster.nodes:
            links.cut(leader.id, node.id)
            links.cut(node.id, leader.id)

    links = Links(pids=dict)
    cluster = bed.cluster({}, before_start=insert_relays)
    bed.callback(links.heal)
    return downtime("cut", bed, plan, cluster, isolate_leader, links.heal)


def stop(bed: Testbed, plan: Plan) -> Figures:
    cluster = bed.cluster({})
    return downtime("stop", bed, plan, cluster, lambda: cluster.stop(cluster.wait_leader(10).id), cluster.start)


def restart(bed: Testbed, plan: Plan) -> Figures:
    cluster = bed.cluster({})
    steps = [shlex.join([f"{ROOT}/scripts/cluster", verb, "--dir", str(cluster.directory)]) + " $KV_NODE > /dev/null"
             for verb in ("stop", "start")]
    restart_all = partial(output_of, ROOT / "scripts/rolling-restart", "--kvctl", find_program("kvctl"),
                          "--restart", " && ".join(steps), environment=cluster.client_environment())
    return downtime("restart", bed, plan, cluster, restart_all, lambda: None)


def snapshot(bed: Testbed, plan: Plan) -> Figures:
    def is_storage_idle() -> bool:
        before = [(node.status() or {}).get("storage") for node in cluster.nodes]
        time.sleep(3)
        return before == [(node.status() or {}).get("storage") for node in cluster.nodes]

    # With placement on, the new member would receive only a share, after `member add` has returned.
    cluster, megabytes = bed.cluster({"placement.replicas": "all"}), plan.count(1_024)
    write = partial(try_kvbench, "cluster", [target_of(cluster).leader], keys=(megabytes << 20) // VALUE_BYTES,
                    value_size=VALUE_BYTES, mix="put=1")
    write(fill=True, duration=1)
    wait_until(is_storage_idle, "flushes and compactions", 900)
    steady = partial(write, rate=plan.rate, connections=32, duration=plan.seconds)
    (before, _), node = steady(), cluster.add()
    node.launch()
    with ThreadPoolExecutor() as threads:
        began, writing = time.monotonic(), threads.submit(steady)
        address = f"127.0.0.1:{node.peer}"
        cluster.kvctl("member", "add", node.id, address, "--wait", "--wait-timeout", "600s", timeout=630)
        seconds, (during, complaint) = time.monotonic() - began, writing.result()
    installed = (node.status(10) or {}).get("storage", {}).get("snapshotsInstalled", 0)
    ours, peer = (run_of(report).latencies["put"]["p99"] for report in (during, before))
    detail = (f"{ours:.2f} ms, and {peer:.2f} ms before; {megabytes} MB in {seconds:.1f} s, snapshots: {installed}; "
              f"{during['failed']} writes failed, {during['unsent']} were not sent in time")
    problem = complaint if during["failed"] else "" if installed else "the new member installed no snapshot"
    title = f"p99 at {plan.rate:,} writes per second"
    yield Figure("failures/snapshot", title, ours / peer, RATIO, detail, ours, peer, problem)


measurement = partial(Measurement, programs="kvnode kvctl kvbench", rounds=20)
MEASUREMENTS = [
    measurement("kill", "Downtime when the leader is killed", kill),
    measurement("halt", "Downtime when the leader is paused with SIGSTOP", halt),
    measurement("cut", "Downtime when the leader's links stay open but pass no data", cut),
    measurement("snapshot", "Latency while a new member receives the data, relative to before", snapshot, seconds=20),
    measurement("restart", "Downtime during a rolling restart", restart, rounds=5),
    measurement("stop", "Downtime when the leader is stopped with SIGTERM", stop),
]

"""Run a local cluster as two sites, with a delay between them.

Only the links between the sites pass a relay, so the links within a site cost as much as in any local cluster.
"""

import contextlib
import itertools
import json
import signal
import time
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from benchmark.loads import output_of
from benchmark.testbed import Testbed, wait_until
from link_relays import Links
from local_cluster import ROOT, ClusterError, LocalCluster, Node, fetch_json
from placement import layout

ROUND_TRIP_SECONDS = 0.08
GROUPS = 12
TWELVE_GROUPS = {"cluster.shards": str(GROUPS), "placement.shards_per_group": "1", "placement.divide": "auto"}
NEAR_ZONES, FAR_ZONE = ["rack-a", "rack-b", "rack-c"], "far"
# Only a failing run reaches this limit, so it is long enough for a debug build on a busy machine.
WAIT_SECONDS_MAX = 120
POLL_SECONDS = 0.1


def detour(bed: Testbed, links: Links, routes: Sequence[tuple[Node, Sequence[Node]]]) -> None:
    """Sends each node's connections to the listed peers through relays. Call it before the nodes start."""
    library = bed.new_folder("detours") / "detours.so"
    output_of("clang", "-O2", "-shared", "-fPIC", "-o", library, ROOT / "scripts/lib/detours.c")
    for node, others in routes:
        detours = [f"{other.peer}={links.relay(other.id, other.peer, node.id)}" for other in others]
        node.environment = {"LD_PRELOAD": str(library), "KV_DETOURS": " ".join(detours)}


class Distance:
    """The links between the near and the far nodes. It must be created before these nodes start."""

    def __init__(self, bed: Testbed, near: Sequence[Node], far: Sequence[Node]) -> None:
        self._links = Links(pids=dict)
        bed.callback(self._links.close)
        detour(bed, self._links, [(node, far) for node in near] + [(node, near) for node in far])
        self._pairs = [(one.id, other.id) for one, other in itertools.product(near, far)]
        self.heal()

    @property
    def passed_bytes(self) -> int:
        return int(self._links.passed)

    def cut(self, one: int, other: int) -> None:
        self._links.cut(one, other)
        self._links.cut(other, one)

    def heal(self) -> None:
        self._links.cuts.clear()
        for one, other in self._pairs:
            self._links.delay(one, other, ROUND_TRIP_SECONDS / 2)
            self._links.delay(other, one, ROUND_TRIP_SECONDS / 2)

    @contextlib.contextmanager
    def severed(self) -> Iterator[None]:
        for pair in self._pairs:
            self.cut(*pair)
        try:
            yield
        finally:
            self.heal()


class Sites:
    """Three near nodes in three zones, which begin as the main site, and far nodes in one zone as their standby."""

    def __init__(self, bed: Testbed, settings: Mapping[str, str], far_nodes: int, spare_nodes: int = 0,
                 old_program: str | None = None) -> None:
        self.cluster = LocalCluster(bed.new_folder("kv"))
        self.cluster.program = old_program
        self.cluster.define(len(NEAR_ZONES), "auto", {**TWELVE_GROUPS, **settings}, len(NEAR_ZONES))
        self.near: list[Node] = list(self.cluster.nodes)
        self.far: list[Node] = [self.cluster.add(settings={"node.zone": FAR_ZONE}) for _ in range(far_nodes)]
        self.spare: list[Node] = [self.cluster.add(settings={"node.zone": zone}) for zone in NEAR_ZONES[:spare_nodes]]
        self.was_consistent = True
        self.distance = Distance(bed, self.near + self.spare, self.far)
        bed.callback(self.kill, self.cluster.nodes)
        self.start(self.near)
        self.cluster.wait_ready(self.near, WAIT_SECONDS_MAX)
        # The standby joins while the first group is being divided, which saves time.
        if self.far:
            self.add_standby(self.far, [FAR_ZONE])
        if not self.spare:
            wait_until(self._is_divided, f"{GROUPS} groups", WAIT_SECONDS_MAX, POLL_SECONDS)
        self.await_point(self.far)

    def _is_divided(self) -> bool:
        found = layout(self.cluster)
        return len(found.groups) == GROUPS and bool(found.is_at_rest)

    def start(self, nodes: Sequence[Node]) -> None:
        for node in nodes:
            node.launch()

    def kill(self, nodes: Sequence[Node]) -> None:
        for node in nodes:
            node.signal(signal.SIGKILL)
        self.cluster.wait_gone(nodes, WAIT_SECONDS_MAX)

    def upgrade(self, nodes: Sequence[Node]) -> None:
        """Restarts the nodes one by one with this build's program."""
        self.cluster.program = None
        for node in nodes:
            node.signal(signal.SIGTERM)
            self.cluster.wait_gone([node], WAIT_SECONDS_MAX)
            node.launch()
            self.cluster.wait_ready([node], WAIT_SECONDS_MAX)

    @contextlib.contextmanager
    def frozen(self, nodes: Sequence[Node]) -> Iterator[None]:
        for node in nodes:
            node.signal(signal.SIGSTOP)
        try:
            yield
        finally:
            for node in nodes:
                node.signal(signal.SIGCONT)

    def kvctl(self, *words: object) -> str:
        """Gives kvctl the addresses of all nodes, as an operator's context does, even those that are down."""
        return str(self.cluster.kvctl(*words, nodes=self.cluster.nodes, timeout=2 * WAIT_SECONDS_MAX))

    def await_change(self, *words: object) -> None:
        self.kvctl(*words, "--wait", "--wait-timeout", f"{WAIT_SECONDS_MAX}s")

    def add_standby(self, nodes: Sequence[Node], zones: Sequence[str]) -> None:
        """Starts nodes that have no data, and returns once they could take over."""
        self.kvctl("zone", "standby", *zones)
        for node in nodes:
            self.kvctl("member", "add", node.id, f"127.0.0.1:{node.peer}")
        self.start(nodes)
        self.cluster.wait_ready(nodes, WAIT_SECONDS_MAX)
        self.await_change("zone", "standby", *zones)
        self.await_point(nodes)

    def await_point(self, standby: Sequence[Node]) -> float:
        """Waits until a consistent standby has every write that is acknowledged by now, and returns that time."""
        now = time.time()

        def has_passed(node: Node) -> bool:
            found = standby_status(node)
            return bool(found.get("consistent")) and int(found.get("recoveryPointMs", 0)) >= now * 1_000

        try:
            wait_until(lambda: all(map(has_passed, standby)), "the recovery point", WAIT_SECONDS_MAX, POLL_SECONDS)
        except ClusterError as error:
            raise ClusterError(f"{error}: {[standby_status(node) for node in standby]}") from None
        return now

    def grow(self) -> None:
        """Adds the spare nodes to the main site, without waiting for their data."""
        self.start(self.spare)
        for node in self.spare:
            self.kvctl("member", "add", node.id, f"127.0.0.1:{node.peer}")

    def recover(self, *flags: str) -> float:
        """Lets the standby take over, and returns the time before which it claims to have every write."""
        result = json.loads(self.kvctl("cluster", "recover", "--accept-data-loss", *flags, "-o", "json"))["data"]
        if "recoveryPointMs" not in result:
            raise ClusterError(f"the recovery reported no recovery point: {result}")
        self.was_consistent = not result.get("standbyInconsistency")
        return int(result["recoveryPointMs"]) / 1_000


def standby_status(node: Node) -> dict[str, Any]:
    """The field `standby` of a node's status; empty if the node does not answer."""
    return dict((fetch_json(node.http, "/status") or {}).get("standby", {}))

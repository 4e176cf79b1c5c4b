"""Upgrade a cluster with a low feature level while one member is down, and roll it back."""

import pathlib
import time

from local_cluster import ClusterError, LocalCluster, Node, say
from upgrade_cluster import wait_for_equal_replicas
from upgrade_load import POLL_SECONDS, WAIT_SECONDS_MAX, ask_until_served

# Many formats need a higher level, so all of them are first used after the upgrade.
LOW_LEVEL = 3
FLOOR = 14
KEYS_PER_STEP = 500


class Strings:
    """Writes new keys at each step. Strings leave the feature level of the earlier release as it is."""

    def __init__(self, cluster: LocalCluster) -> None:
        self._cluster = cluster
        self._keys: list[bytes] = []

    def add_and_verify(self, node: Node) -> None:
        added = [b"key-%d" % number for number in range(len(self._keys), len(self._keys) + KEYS_PER_STEP)]
        self._keys += added
        replies = ask_until_served(self._cluster, [[b"SET", key, key] for key in added], node)
        if failures := [reply for reply in replies if reply != "+OK"]:
            raise ClusterError(f"node {node.id} answered a write with {failures[0]!r}")
        if ask_until_served(self._cluster, [[b"GET", key] for key in self._keys], node) != self._keys:
            raise ClusterError(f"node {node.id} lacks some of the {len(self._keys)} keys")


def expect_level(node: Node, level: int) -> None:
    # The earlier release shows its level only in the metrics, which lag a little.
    deadline = time.monotonic() + WAIT_SECONDS_MAX
    while (found := node.metric("kv_feature_level")) != level:
        if found > level or time.monotonic() > deadline:
            raise ClusterError(f"node {node.id} is at feature level {found:.0f} instead of {level}")
        time.sleep(POLL_SECONDS)


def run_with(cluster: LocalCluster, node: Node, program: str) -> None:
    cluster.stop(str(node.id))
    cluster.program = program
    cluster.start(str(node.id), timeout=WAIT_SECONDS_MAX)


def upgrade_with_a_member_down(folder: pathlib.Path, old: str, new: str) -> None:
    cluster = LocalCluster(folder)
    cluster.program = old
    cluster.define(3, "auto", {"cluster.feature_level": str(LOW_LEVEL)})
    first, second, absent = cluster.nodes
    strings = Strings(cluster)
    try:
        cluster.start(timeout=60)
        strings.add_and_verify(first)
        expect_level(first, LOW_LEVEL)
        cluster.stop(str(absent.id))
        for node in (first, second):
            run_with(cluster, node, new)
            strings.add_and_verify(node)
            expect_level(node, FLOOR)
        # The absent member returns with the earlier release, and then the others go back to it.
        for node in (absent, first, second):
            run_with(cluster, node, old)
            strings.add_and_verify(node)
        wait_for_equal_replicas(cluster)
        say(f"from level {LOW_LEVEL} with node {absent.id} down: rose to {FLOOR}, and the rollback lost nothing")
    finally:
        cluster.stop()

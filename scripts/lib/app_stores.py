"""Start the stores on which scripts/apps runs its frameworks, each behind a load balancer."""

import sys

from balancer import Balancer
from benchmark.testbed import QUIET, Testbed
from local_cluster import ClusterError, say
from placement import coordinator, layout, wait_for_rest
from redis_server import redis_server

TWELVE_GROUPS = {"cluster.shards": "24", "placement.shards_per_group": "2", "placement.replicas": "3"}
ZONES = 3


class Nodes:
    """Three nodes with one group, or six nodes with twelve groups."""

    def __init__(self, bed: Testbed, is_divided: bool) -> None:
        settings, nodes = (TWELVE_GROUPS, 6) if is_divided else ({}, 3)
        self.cluster = bed.cluster({**QUIET, **settings}, nodes=nodes, zones=ZONES, folder=bed.folder / "cluster")
        if is_divided:
            if (groups := len(wait_for_rest(self.cluster).groups)) != 12:
                raise ClusterError(f"the cluster has {groups} groups instead of 12; unset the KVNODE_ variables")
            say(f"{nodes} nodes serve {groups} groups", sys.stderr)
        self.balancer = Balancer(node.resp for node in self.cluster.nodes)

    def kill(self, index: int) -> None:
        leader = coordinator(self.cluster)
        others = [node for node in self.cluster.nodes if node is not leader]
        node = max(others, key=lambda one: self.balancer.connections(one.resp)) if index % 2 else leader
        say(f"killing node {node.id}{', the leader of shard 0,' if node is leader else ''} "
            f"with {self.balancer.connections(node.resp)} connections", sys.stderr)
        self.cluster.kill(node.id)

    def restore(self) -> None:
        self.cluster.start(timeout=90)

    def grow(self) -> None:
        """Adds a node to each zone, as docs/operations/placement.md describes, and waits until all nodes hold data."""
        cluster = self.cluster
        say(f"growing from {len(cluster.nodes)} nodes with {len(layout(cluster).groups)} group", sys.stderr)
        cluster.kvctl("placement", "pause")
        for _ in range(ZONES):
            node = cluster.add()
            node.launch()
            cluster.kvctl("member", "add", node.id, f"127.0.0.1:{node.peer}", "--wait")
            self.balancer.ports.append(node.resp)
        cluster.kvctl("placement", "divide", "--yes")
        cluster.kvctl("placement", "resume")
        groups = wait_for_rest(cluster).groups
        if any(all(node.id not in group.nodes for group in groups) for node in cluster.nodes):
            raise ClusterError(f"a node got no data:\n{cluster.kvctl('placement', 'status')}")
        say(f"{len(cluster.nodes)} nodes serve {len(groups)} groups", sys.stderr)


class Redis:
    def __init__(self, bed: Testbed) -> None:
        self.balancer = Balancer([bed.enter_context(redis_server(parent=bed.folder))])

    def kill(self, index: int) -> None:
        say("closing all connections", sys.stderr)
        self.balancer.disconnect_all()

    def restore(self) -> None:
        """The server kept running."""

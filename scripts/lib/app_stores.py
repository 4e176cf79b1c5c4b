"""Start the stores on which scripts/apps runs its frameworks, each behind a load balancer or with sentinels."""

import re
import socket
import sys
import time

from balancer import Balancer
from benchmark.testbed import QUIET, Testbed
from local_cluster import POLL_SECONDS, ClusterError, LocalCluster, Node, say
from placement import coordinator, layout, wait_for_rest
from redis_server import redis_server

TWELVE_GROUPS = {"cluster.shards": "24", "placement.shards_per_group": "2", "placement.replicas": "3"}
ZONES = 3
MASTER_NAME = "mymaster"
SWITCH_SECONDS_MAX = 30


def start_nodes(bed: Testbed, is_divided: bool, has_sentinels: bool = False) -> LocalCluster:
    """Starts three nodes with one group, or six nodes with twelve groups."""
    settings, nodes = (TWELVE_GROUPS, 6) if is_divided else ({}, 3)
    cluster = bed.cluster(
        {**QUIET, **settings}, nodes=nodes, zones=ZONES, folder=bed.folder / "cluster", has_sentinels=has_sentinels
    )
    if is_divided:
        if (groups := len(wait_for_rest(cluster).groups)) != 12:
            raise ClusterError(f"the cluster has {groups} groups instead of 12; unset the KVNODE_ variables")
        say(f"{nodes} nodes serve {groups} groups", sys.stderr)
    return cluster


class Nodes:
    """Nodes behind a load balancer."""

    def __init__(self, bed: Testbed, is_divided: bool) -> None:
        self.cluster = start_nodes(bed, is_divided)
        self.balancer = Balancer(node.resp for node in self.cluster.nodes)
        self.host, self.sentinels = f"127.0.0.1:{self.balancer.port}", ""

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


class SentinelNodes:
    """Nodes that clients find through their sentinels."""

    def __init__(self, bed: Testbed, is_divided: bool) -> None:
        self.cluster = start_nodes(bed, is_divided, has_sentinels=True)
        self.host = MASTER_NAME
        self.sentinels = ",".join(f"127.0.0.1:{node.resp_sentinel}" for node in self.cluster.nodes)
        self.spared = list(self.cluster.nodes)

    def kill(self, index: int) -> None:
        """Kills a node that has not been killed yet, preferably the master."""
        master = self.agreed_master(self.cluster.nodes)
        node = master if master in self.spared else self.spared[0]
        self.spared.remove(node)
        began = time.monotonic()
        self.cluster.kill(node.id)
        successor = self.agreed_master([other for other in self.cluster.nodes if other is not node])
        say(f"killed node {node.id}{', the master' if node is master else ''}; "
            f"after {time.monotonic() - began:.2f} s, all other sentinels name node {successor.id}", sys.stderr)

    def restore(self) -> None:
        self.cluster.start(timeout=90)

    @staticmethod
    def agreed_master(nodes: list[Node]) -> Node:
        """Waits until the sentinels of these nodes all name the same one of them."""
        deadline = time.monotonic() + SWITCH_SECONDS_MAX
        while time.monotonic() < deadline:
            ports = {named_port(node) for node in nodes}
            if master := next((node for node in nodes if ports == {node.resp}), None):
                return master
            time.sleep(POLL_SECONDS)
        raise ClusterError(f"the sentinels agree on no running node after {SWITCH_SECONDS_MAX} s; see the nodes' logs")


def named_port(node: Node) -> int | None:
    """The port of the master that a node's sentinel names."""
    address = ("127.0.0.1", node.resp_sentinel)
    with socket.create_connection(address, SWITCH_SECONDS_MAX) as connection, connection.makefile("rb") as replies:
        connection.sendall(f"SENTINEL get-master-addr-by-name {MASTER_NAME}\r\nQUIT\r\n".encode())
        found = re.search(rb"\n(\d+)\r\n\+OK", replies.read())
    return int(found[1]) if found else None


class Redis:
    def __init__(self, bed: Testbed) -> None:
        self.balancer = Balancer([bed.enter_context(redis_server(parent=bed.folder))])
        self.host, self.sentinels = f"127.0.0.1:{self.balancer.port}", ""

    def kill(self, index: int) -> None:
        say("closing all connections", sys.stderr)
        self.balancer.disconnect_all()

    def restore(self) -> None:
        """The server kept running."""

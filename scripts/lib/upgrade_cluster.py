"""Prepare and check the cluster of scripts/upgrade-test."""

import contextlib
import time

from bank import Teller, book_reads, check_books, open_accounts, outcomes_of
from local_cluster import ClusterError, LocalCluster
from placement import wait_for_rest
from redis_server import Client
from upgrade_load import POLL_SECONDS, WAIT_SECONDS_MAX, ask_until_served
from upgrade_writes import Outcome

SEVERAL_GROUPS = {"placement.shards_per_group": "4", "placement.divide": "auto"}
TRANSFERS_PER_NODE = 10


def wait_for_groups(cluster: LocalCluster) -> int:
    """Waits until a cluster with `SEVERAL_GROUPS` has divided its data, and returns the number of data groups."""
    count = len(wait_for_rest(cluster, WAIT_SECONDS_MAX).groups)
    if count < 2:
        raise ClusterError(f"the cluster did not divide its data into groups:\n{cluster.kvctl('placement', 'status')}")
    return count


def wait_for_equal_replicas(cluster: LocalCluster) -> None:
    deadline = time.monotonic() + WAIT_SECONDS_MAX
    while True:
        try:
            cluster.kvctl("digest", "--timeout", "60s")
            return
        except ClusterError as error:
            # A follower may still be applying the last writes, but a difference at the same index is final.
            if "DIFFERENT" in str(error) or time.monotonic() > deadline:
                raise
        time.sleep(10 * POLL_SECONDS)


def transfer_across_groups(cluster: LocalCluster) -> int:
    """Sends transactions and scripts over several groups to every node, and returns their number. All must succeed."""
    tellers = [Teller(number, seed=0) for number in range(2)]
    for node in cluster.nodes:
        with contextlib.closing(Client(node.resp)) as client:
            if node is cluster.nodes[0]:
                client.ask([[b"DEL", teller.ledger] for teller in tellers])
                open_accounts(client)
            for teller in tellers * TRANSFERS_PER_NODE:
                teller.transfer(client)
    outcomes, count = outcomes_of(tellers), len(cluster.nodes) * len(tellers) * TRANSFERS_PER_NODE
    check_books(outcomes, ask_until_served(cluster, book_reads(outcomes)))
    if (succeeded := sum(teller.outcomes.count(Outcome.ACKNOWLEDGED) for teller in tellers)) != count:
        raise ClusterError(f"only {succeeded} of {count} transactions across groups succeeded after the upgrade")
    return count

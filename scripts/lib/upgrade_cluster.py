"""Prepare and check the cluster of scripts/upgrade-test, as far as the old release has the features for it."""

import pathlib
import subprocess
import tempfile
import time

from local_cluster import ClusterError, LocalCluster
from placement import wait_for_rest
from upgrade_load import POLL_SECONDS, WAIT_SECONDS_MAX

SEVERAL_GROUPS = {"placement.shards_per_group": "4", "placement.divide": "auto"}


def group_settings(kvnode: str) -> dict[str, str]:
    """The settings that divide the data into several groups; none if this program has no placement."""
    with tempfile.TemporaryDirectory() as folder:
        probe = LocalCluster(pathlib.Path(folder))
        probe.define(3, "auto", SEVERAL_GROUPS)
        command = [kvnode, "--config", probe.nodes[0].config, "--check-config"]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
    if done.returncode == 0:
        return SEVERAL_GROUPS
    if "unknown key" in done.stdout + done.stderr:
        return {}
    raise ClusterError(f"{kvnode} refuses the settings for several groups: {(done.stdout + done.stderr).strip()}")


def wait_for_groups(cluster: LocalCluster) -> int:
    """Waits until a cluster with `group_settings` has divided its data, and returns the number of data groups."""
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

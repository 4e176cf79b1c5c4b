"""The measurements, by section. Their names are unique across all sections."""

from benchmark.sections import (
    changes,
    client_libraries,
    cluster,
    collection_types,
    engine,
    equal_work,
    etcd_api,
    eviction,
    failures,
    messaging,
    operations,
    overview,
    protocols,
    regions,
    rude_clients,
    scale,
    splits,
    strings,
    transactions,
)

OVERVIEW = overview.MEASUREMENTS
SECTIONS = {
    "cluster": [*cluster.MEASUREMENTS, equal_work.EQUAL_WORK, equal_work.EQUAL_WORK_WITH_TLS,
                client_libraries.CLIENTS],
    "types": collection_types.MEASUREMENTS + messaging.MEASUREMENTS,
    "strings": strings.MEASUREMENTS,
    "changes": changes.MEASUREMENTS,
    "eviction": eviction.MEASUREMENTS,
    "scale": scale.MEASUREMENTS,
    "splits": splits.MEASUREMENTS,
    "transactions": transactions.MEASUREMENTS,
    "protocols": protocols.MEASUREMENTS,
    "etcd": etcd_api.MEASUREMENTS,
    "engine": engine.MEASUREMENTS,
    "failures": failures.MEASUREMENTS,
    "rude": rude_clients.MEASUREMENTS,
    "regions": regions.MEASUREMENTS,
    "operations": operations.MEASUREMENTS,
}

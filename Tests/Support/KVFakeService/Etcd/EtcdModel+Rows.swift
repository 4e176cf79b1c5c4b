import KVBase
package import KVEtcd

extension EtcdModel {
    /// Describes the rows that are missing or orphaned, in a keyspace that has collected all its garbage.
    package func faults(in rows: [EtcdRow]) -> [String] {
        let (expected, found) = (Set(neededRows), Set(rows.map(Self.describe)))
        return
            (expected.subtracting(found).map { "missing: \($0)" }
            + found.subtracting(expected).map { "orphaned: \($0)" }).ordered()
    }

    private var neededRows: [String] {
        func bytes(_ versions: some Sequence<EtcdRevision.Version>) -> Int {
            versions.reduce(0) { $0 + $1.key.count + $1.value.count }
        }
        var rows = present.keys.map { "live \($0.key) \($0.place)" }
        var stored = Set(present.keys)
        for (new, old) in revisions.flatMap(\.events) {
            stored.formUnion([new, old ?? new])
            guard let old, old.place.revision < new.place.revision else { continue }
            rows.append("old \(old.key) \(old.place) \(new.place.revision)")
        }
        rows += stored.map { "change \($0.key) \($0.place)" }
        for (id, lease) in leases {
            let keys = keys(ofLease: id)
            rows.append("lease \(id) \(lease.seconds) \(keys.count) \(keys.joined().count)")
            rows += keys.map { "attachment \($0) \(id)" }
        }
        let totals = [present.keys.count, bytes(present.keys), bytes(stored), leases.count]
        return rows + ["state \(revision) \(compacted) \(totals)"]
    }

    private static func describe(_ row: EtcdRow) -> String {
        switch row {
        case .live(let key, let head): "live \(key) \(head.place)"
        case .old(let key, let end, let head): "old \(key) \(head.place) \(end)"
        case .change(let place, let change): "change \(change.key) \(place)"
        case .lease(let id, let lease): "lease \(id) \(lease.seconds) \(lease.keyCount) \(lease.keyBytes)"
        case .attachment(let key, let id): "attachment \(key) \(id)"
        case .state(let state):
            "state \(state.revision) \(state.compacted) "
                + "\([state.keyCount, state.liveBytes, state.storedBytes, state.leaseCount])"
        }
    }
}

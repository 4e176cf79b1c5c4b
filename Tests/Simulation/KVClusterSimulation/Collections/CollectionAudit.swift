import KVBase
import KVCollections
import KVNode
import KVRequests
import KVShard
import KVStorage

/// Reads the tablets of every replica, and compares the pages on disk with the pages that the keys use.
enum CollectionAudit {
    /// How long to wait for the garbage collector, which visits one shard per group each second.
    private static let collectorSecondsMax = 30

    /// Verifies every collection, and lets time pass until no orphaned page is left; call it when the clients have
    /// stopped.
    static func run(
        on hosts: () -> [SimulatedCluster.Host],
        passSecond: () throws -> Void
    ) throws -> [CollectionCount: Int] {
        var findings = try inspect(hosts())
        let orphansAtFirst = findings.orphans.count
        var seconds = 0
        while let orphan = findings.orphans.first {
            guard seconds < collectorSecondsMax else {
                throw SimulationViolation(
                    "no orphaned page is left",
                    "\(findings.orphans.count) pages, such as \(orphan)"
                )
            }
            try passSecond()
            seconds += 1
            findings = try inspect(hosts())
        }
        return [.packed: findings.packed, .spread: findings.spread, .orphanedPage: orphansAtFirst]
    }

    /// Counts the orphaned pages before a wait in which the collector may remove them all.
    ///
    /// Faults may still make a replica unreadable, so only `run` reports violations.
    static func countOrphans(on hosts: [SimulatedCluster.Host]) -> [CollectionCount: Int] {
        [.orphanedPage: (try? inspect(hosts))?.orphans.count ?? 0]
    }

    /// Verifies every collection, and returns how many of them are spread over pages.
    static func verify(on hosts: [SimulatedCluster.Host]) throws -> Int { try inspect(hosts).spread }

    /// The replica and the key of each string in pages, which is not verified.
    static func pagedStrings(on hosts: [SimulatedCluster.Host]) throws -> [String] {
        try tablets(of: hosts).flatMap { place, rows in
            rows.collections.filter(\.row.kind.isPagedString).map { name(of: $0.key, at: place) }
        }
    }

    private static func name(of key: [UInt8], at place: String) -> String {
        "\(place), key \(String(decoding: key, as: UTF8.self))"
    }

    private struct Findings {
        var packed = 0
        var spread = 0
        var orphans: [(place: String, page: PageKey)] = []
    }

    private static func inspect(_ hosts: [SimulatedCluster.Host]) throws -> Findings {
        var findings = Findings()
        for (place, rows) in try tablets(of: hosts) { try inspect(rows, at: place, &findings) }
        return findings
    }

    private static func tablets(of hosts: [SimulatedCluster.Host]) throws -> [(place: String, rows: CopiedRows)] {
        var tablets: [(place: String, rows: CopiedRows)] = []
        for host in hosts {
            for replica in host.node?.hostedReplicas ?? [] where replica.id != .controller {
                for hosted in replica.tablets where !hosted.isReleased {
                    let place = "node \(host.id), group \(replica.id), shard \(hosted.shard)"
                    do { tablets.append((place, try CopiedRows(hosted.tablet))) } catch {
                        throw SimulationViolation("replicas can be read", "\(place): \(error)")
                    }
                }
            }
        }
        return tablets
    }

    private static func inspect(_ rows: CopiedRows, at place: String, _ findings: inout Findings) throws {
        var unused = Set(rows.pages.keys)
        for (key, row) in rows.collections {
            do {
                // The check reads the whole value, so it needs the built-in limits.
                unused.subtract(try LimitScope([:]).enter { try CollectionEngine.verify(row, of: key[...], on: rows) })
            } catch {
                let details = "\(name(of: key, at: place)): \(error)"
                throw SimulationViolation("each collection agrees with its pages", details)
            }
            guard !row.kind.isPagedString else { continue }
            if row.kind.isSpread { findings.spread += 1 } else { findings.packed += 1 }
        }
        findings.orphans += unused.sorted().map { (place, $0) }
    }
}

/// All rows of one tablet that belong to collections or to strings in pages, including those that have expired.
private final class CopiedRows: CollectionRows {
    private(set) var collections: [(key: [UInt8], row: KeyRow)] = []
    private(set) var pages: [PageKey: [UInt8]] = [:]

    init(_ store: some RowStore) throws {
        var cursor = try store.makeCursor(at: nil)
        try cursor.seek(to: [TabletRows.userPrefix])
        while cursor.isValid, cursor.key[0] < CollectionFormat.end {
            if cursor.key[0] == TabletRows.userPrefix {
                let stored = try StoredValue(cursor.value)
                let row = KeyRow(kind: stored.kind, expiresAt: stored.expiresAt, bytes: Array(stored.bytes))
                if row.kind.type != .string || row.kind.isPagedString {
                    collections.append((Array(cursor.key.dropFirst()), row))
                }
            } else if let key = PageKey(rowKey: cursor.key) {
                pages[key] = Array(cursor.value)
            } else {
                throw DecodingError.invalid(offset: 0, what: "the row key \(Array(cursor.key))")
            }
            try cursor.next()
        }
    }

    func row(of key: Bytes) -> KeyRow? { collections.first { $0.key[...] == key }?.row }

    func page(_ key: PageKey) -> [UInt8]? { pages[key] }
}

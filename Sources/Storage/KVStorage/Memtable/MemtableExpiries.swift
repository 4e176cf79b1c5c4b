/// Indexes a memtable's expiring entries by expiry time.
///
/// Entries are appended to fixed-size runs. A run is sorted only when it is full, which keeps adding cheap.
struct MemtableExpiries: Sendable {
    private struct Item {
        let moment: UInt64
        let node: UInt32
    }

    static var bytesPerEntry: Int { MemoryLayout<Item>.stride }
    private static let runCountMax = 1_024

    private var runs: [(items: [Item], sequenceMax: UInt64)] = []
    private var filling: [Item] = []

    mutating func add(_ node: UInt32, moment: UInt64, sequence: UInt64) {
        filling.append(Item(moment: moment, node: node))
        guard filling.count == Self.runCountMax else { return }
        runs.append((filling.sorted { $0.moment < $1.moment }, sequence))
        filling.removeAll(keepingCapacity: true)
    }

    /// The nodes of all matching entries, possibly with false positives.
    func nodes(for query: ExpiryQuery) -> [UInt32] {
        var nodes: [UInt32] = []
        for (items, sequenceMax) in runs {
            let after = query.after(forSequence: sequenceMax)
            for item in items[items.partitionPoint { $0.moment > after }...] {
                guard item.moment <= query.through else { break }
                nodes.append(item.node)
            }
        }
        for item in filling where item.moment <= query.through { nodes.append(item.node) }
        return nodes
    }
}

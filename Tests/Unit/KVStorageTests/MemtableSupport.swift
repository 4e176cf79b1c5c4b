@testable import KVStorage

extension Memtable {
    /// Creates an empty memtable with its own memory ledger.
    convenience init(capacity: Int) {
        self.init(id: 1, capacity: capacity, mark: TabletMark(), lastSequence: 0, ledger: MemoryLedger())
    }
}

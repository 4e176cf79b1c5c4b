@testable import KVStorage

extension Memtable {
    /// The first memtable of a new tablet that shares nothing with others.
    convenience init(capacity: Int) {
        self.init(id: 1, capacity: capacity, mark: TabletMark(), lastSequence: 0, ledger: MemoryLedger())
    }
}

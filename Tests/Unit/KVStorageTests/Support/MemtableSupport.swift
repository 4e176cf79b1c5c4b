@testable import KVStorage

extension Memtable {
    /// Creates an empty memtable with its own memory ledger.
    convenience init(capacity: Int) {
        self.init(id: 1, capacity: capacity, mark: TabletMark(), lastSequence: 0, ledger: MemoryLedger())
    }
}

extension KeyList {
    /// The newest version of `key` at or below `tag`, found through the tree; 0 if there is none.
    func find(_ key: ByteView, _ tag: UInt64) -> UInt32 {
        let anchor = anchor(of: key)
        return anchor == 0 ? 0 : version(of: anchor, atMost: tag)
    }
}

import KVBase
import Synchronization

/// A large batch in a memtable of its own, which `Tablet.write` installs in constant time.
///
/// No reader sees the rows before that. The memtable counts toward the shared budget for as long as it lives.
package struct BuiltBatch: Sendable {
    fileprivate let memtable: Memtable
    /// The tablet's last sequence before the batch.
    fileprivate let baseSequence: UInt64
    fileprivate let byteCount: Int
}

extension WriteBatch {
    /// The cost of inserting the batch into a memtable, as the number of bytes that take as long to copy.
    package var workBytes: Int { byteCount &+ count &* 512 }
}

extension Tablet {
    /// Inserts a batch into a new memtable, and leaves the tablet unchanged.
    ///
    /// Call it on a worker. Nothing may be written to the tablet until the result is written or dropped.
    @export(interface)
    package func build(_ batch: borrowing WriteBatch, mark: TabletMark) -> BuiltBatch {
        let base = lastSequence
        return batch.withStaged { staged in
            // The usual capacity lets later writes fill the memtable, so that it does not become a small table.
            let usual = TabletOptions.memtableCapacity(sealedAt: options.memtableBytes)
            let memtable = makeMemtable(capacity: max(usual, staged.memtableBytes + 4096), mark: mark, after: base)
            memtable.expectGrowth(by: staged.payloadBytes)
            let last = insert(staged, into: memtable, mark: mark, after: base)
            memtable.advance(to: mark, lastSequence: last, nowNanoseconds: options.clock.monotonicNanoseconds)
            memtable.chargeGrowth()
            return BuiltBatch(memtable: memtable, baseSequence: base, byteCount: staged.byteCount)
        }
    }

    /// Returns false if writing a built batch would throw `memtablesFull`.
    ///
    /// Home scheduler only.
    @export(interface)
    package func makeRoomForBuiltBatch() -> Bool { maySeal() }

    /// Seals the active memtable, puts the batch's memtable in its place, and moves the tablet to the batch's mark.
    ///
    /// Home scheduler only.
    /// - Precondition: no rows were written since `build`, and the tablet has no log of its own.
    /// - Throws: as the other `write` does. Nothing was applied then, and the call can be repeated.
    @export(interface)
    package func write(_ built: BuiltBatch) throws(StorageError) {
        let (memtable, mark) = (built.memtable, built.memtable.mark)
        precondition(log == nil, "a built batch cannot be logged")
        precondition(built.baseSequence == lastSequence, "built after \(built.baseSequence), not \(lastSequence)")
        precondition(
            mark.appliedIndex >= active.mark.appliedIndex,
            "applied index \(mark.appliedIndex) after \(active.mark.appliedIndex)"
        )
        try checkLength(built.byteCount)
        try checkWritable()
        guard maySeal() else { throw .memtablesFull }
        let slots = active.mark.slots
        // Publish the memtable before its sequences, so that a snapshot that covers the rows also finds them.
        replaceActive(with: memtable, sealedAt: options.memtableBytes)
        if mark.slots != nil, mark.slots != slots { narrow(to: mark, after: memtable.lastSequence) }
        activeBytes.store(memtable.used, ordering: .relaxed)
        visible.store(memtable.lastSequence, ordering: .releasing)
        sealIfFull()
    }
}

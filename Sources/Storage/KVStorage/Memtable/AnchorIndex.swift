import Synchronization

/// A hash table from a memtable's keys to their list nodes (anchors), which avoids searching the tree.
///
/// A tree search can miss the CPU cache at every level, while a bucket is one cache line.
///
/// 1. A slot holds an anchor and some bits of its key's hash. A bucket's slots are filled in order, and never change.
/// 2. Every key is added if it fits, so a bucket with a free slot proves that a key is absent. A full bucket
///    proves nothing, and the caller searches the tree.
/// 3. Growing builds a new table. Readers may still use an older table, so tables are freed only with the index.
///
/// One writer adds anchors, and any thread may probe.
///
/// SAFETY: a table is one allocation: a `Header` in the place of one bucket, followed by `bucketMask + 1` buckets.
struct AnchorIndex: ~Copyable {
    typealias Slot = UnsafeMutablePointer<Atomic<UInt32>>

    /// The bucket for one key; it stays valid as long as the index exists.
    struct Probe {
        let bucket: Slot
        fileprivate let fingerprint: UInt32
        fileprivate let anchorMask: UInt32

        /// The first anchor that may belong to the key, or 0; unlike `anchor(of:in:)`, this reads no key.
        @inline(__always)
        var guess: UInt32 { first { _ in true } ?? 0 }

        /// The key's anchor; 0 if the key is absent, and nil if the bucket is full and the caller must search the tree.
        @inline(__always)
        func anchor(of key: ByteView, in list: KeyList) -> UInt32? { first { compareBytes(list.key($0), key) == 0 } }

        @inline(__always)
        private func first(where isWanted: (UInt32) -> Bool) -> UInt32? {
            for position in 0..<AnchorIndex.bucketSlots {
                let slot = bucket[position].load(ordering: .acquiring)
                if slot == 0 { return 0 }
                let anchor = (slot & anchorMask) &<< AnchorIndex.alignmentBits
                if slot & ~anchorMask == fingerprint, isWanted(anchor) { return anchor }
            }
            return nil
        }

        /// Adds the anchor of a new key, unless the bucket is full; writer only.
        @inline(__always)
        func add(_ anchor: UInt32) {
            for position in 0..<AnchorIndex.bucketSlots where bucket[position].load(ordering: .relaxed) == 0 {
                return bucket[position].store(fingerprint | anchor &>> AnchorIndex.alignmentBits, ordering: .releasing)
            }
        }
    }

    private struct Header {
        let bucketMask: Int
        /// The size of this table and all earlier ones.
        let byteCount: Int
        let earlier: UnsafeMutablePointer<Header>?
    }

    private static var bucketSlots: Int { 8 }
    private static var bucketBytes: Int { bucketSlots * MemoryLayout<UInt32>.size }
    /// The low bits of an anchor that a slot omits; they are always zero, because anchors are multiples of four.
    private static var alignmentBits: UInt32 { 2 }
    /// No table is built for fewer keys than this, because the tree is then shallow and stays in the CPU cache.
    private static var keysMin: Int { 256 }
    /// The average number of keys per bucket at which the table grows; one bucket in eight is then full.
    private static var bucketKeysMax: Int { 5 }
    /// Limits a table to an eighth of the arena's size.
    private static var arenaBytesPerBucketMin: Int { 8 * bucketBytes }

    private let table = Atomic<UnsafeMutablePointer<Header>?>(nil)
    private let anchorMask: UInt32
    private let bucketCountMax: Int

    init(arenaBytes: Int) {
        anchorMask = .max >> (UInt32(arenaBytes) >> Self.alignmentBits).leadingZeroBitCount
        let wanted = max(1, arenaBytes / Self.arenaBytesPerBucketMin)
        bucketCountMax = 1 << (Int.bitWidth - 1 - wanted.leadingZeroBitCount)
    }

    deinit {
        var next = table.load(ordering: .acquiring)
        while let table = next {
            next = table.pointee.earlier
            table.deallocate()
        }
    }

    var byteCount: Int { table.load(ordering: .acquiring)?.pointee.byteCount ?? 0 }

    /// Returns the bucket for a key's hash; nil if no table has been built yet.
    @inline(__always)
    func probe(hash: @autoclosure () -> UInt64) -> Probe? {
        guard let table = table.load(ordering: .acquiring) else { return nil }
        return probe(hash(), in: table)
    }

    /// Builds a larger table if the list has outgrown the present one; writer only.
    @inline(__always)
    func grow(toHold keyCount: Int, of list: KeyList) {
        let bucketCount = table.load(ordering: .relaxed).map { $0.pointee.bucketMask &+ 1 } ?? 0
        guard keyCount >= max(Self.keysMin, bucketCount &* Self.bucketKeysMax), bucketCount < bucketCountMax else {
            return
        }
        var larger = Self.keysMin
        while larger * Self.bucketKeysMax <= keyCount { larger *= 4 }
        build(bucketCount: min(larger, bucketCountMax), from: list)
    }

    @inline(never)
    private func build(bucketCount: Int, from list: KeyList) {
        let size = (1 + bucketCount) * Self.bucketBytes
        let memory = UnsafeMutableRawPointer.allocate(byteCount: size, alignment: Self.bucketBytes)
        let slots = (memory + Self.bucketBytes)
            .bindMemory(to: Atomic<UInt32>.self, capacity: bucketCount * Self.bucketSlots)
        for position in 0..<bucketCount * Self.bucketSlots { (slots + position).initialize(to: Atomic(0)) }
        let earlier = table.load(ordering: .relaxed)
        let header = Header(bucketMask: bucketCount - 1, byteCount: byteCount + size, earlier: earlier)
        let built = memory.initializeMemory(as: Header.self, repeating: header, count: 1)
        var anchor = list.anchor(after: KeyList.head)
        while anchor != 0 {
            probe(hashKey(list.key(anchor)), in: built).add(anchor)
            anchor = list.anchor(after: anchor)
        }
        table.store(built, ordering: .releasing)
    }

    @inline(__always)
    private func probe(_ hash: UInt64, in table: UnsafeMutablePointer<Header>) -> Probe {
        let offset = (1 &+ (Int(truncatingIfNeeded: hash) & table.pointee.bucketMask)) &* Self.bucketBytes
        return Probe(
            bucket: (UnsafeMutableRawPointer(table) + offset).assumingMemoryBound(to: Atomic<UInt32>.self),
            fingerprint: UInt32(truncatingIfNeeded: hash &>> 32) & ~anchorMask,
            anchorMask: anchorMask
        )
    }
}

import KVBase

/// An uncompressed block in memory, shared by reference counting between the cache and readers.
///
/// The bytes are stored inline, so a block needs one allocation, and retaining it loads its first cache line.
///
/// SAFETY: `make` writes the bytes before the block is shared. Views are valid while the block is held.
// SENDABLE: immutable after `make`.
struct Block: @unchecked Sendable {
    /// The block's memory; the `ManagedBuffer` header holds the byte count.
    final class Storage: ManagedBuffer<Int, UInt8> {}

    /// The bytes used by the object header, the allocator and the cache entry.
    static let overhead = 96

    let storage: Storage

    @inline(__always)
    init(_ storage: Storage) { self.storage = storage }

    /// Creates a block; `fill` must initialize all `count` bytes.
    static func make<E: Error>(
        count: Int,
        _ fill: (UnsafeMutableRawPointer) throws(E) -> Void
    ) throws(E) -> Block {
        let block = Block(unsafeDowncast(Storage.create(minimumCapacity: count) { _ in count }, to: Storage.self))
        try fill(UnsafeMutableRawPointer(mutating: block.base))
        return block
    }

    @inline(__always)
    var base: UnsafeRawPointer { storage.withUnsafeMutablePointerToElements { UnsafeRawPointer($0) } }

    @inline(__always)
    var count: Int { storage.header }

    /// The size that counts against the cache's capacity.
    var charge: Int { count + Self.overhead }

    @inline(__always)
    var view: ByteView { ByteView(base, count) }
}

/// Locates the entries and the restart points within a block.
///
/// Trivially copyable.
struct BlockLayout {
    let base: UnsafeRawPointer
    /// Where the entries end.
    let limit: Int
    let restartCount: Int

    /// The layout of `bytes`, or nil if they are not a block of entries.
    @inline(__always)
    init?(_ bytes: ByteView) {
        guard bytes.count >= 2 * SSTableFormat.restartSize else { return nil }
        let count = Int(
            UInt32(littleEndian: bytes.base.loadUnaligned(fromByteOffset: bytes.count &- 4, as: UInt32.self))
        )
        guard count >= 1, count <= (bytes.count &- 4) / SSTableFormat.restartSize else { return nil }
        base = bytes.base
        restartCount = count
        limit = bytes.count &- 4 &- count &* SSTableFormat.restartSize
    }

    /// The offset of restart point `index`.
    ///
    /// A corrupt offset may exceed `limit`; `BlockEntry.parse` rejects such offsets.
    @inline(__always)
    func restart(_ index: Int) -> Int {
        Int(UInt32(littleEndian: base.loadUnaligned(fromByteOffset: limit &+ index &* 4, as: UInt32.self)))
    }
}

struct BlockEntry {
    var shared = 0
    var unshared = 0
    var keyOffset = 0
    var valueOffset = 0
    var valueLength = 0
    var tag: UInt64 = 0
    /// Where the next entry starts.
    var end = 0

    /// Parses the entry at `start`; returns false if it extends past `limit`.
    @inline(__always)
    mutating func parse(_ base: UnsafeRawPointer, _ start: Int, _ limit: Int) -> Bool {
        var position = start
        let shared = readVarint(base, &position, limit)
        let unshared = readVarint(base, &position, limit)
        let valueLength = readVarint(base, &position, limit)
        tag = readVarint(base, &position, limit)
        guard position <= limit else { return false }
        let left = UInt64(truncatingIfNeeded: limit &- position)
        guard unshared <= left, valueLength <= left &- unshared, shared <= UInt64(Limits.keyBytesMax) &* 2 else {
            return false
        }
        self.shared = Int(truncatingIfNeeded: shared)
        self.unshared = Int(truncatingIfNeeded: unshared)
        self.valueLength = Int(truncatingIfNeeded: valueLength)
        keyOffset = position
        valueOffset = position &+ self.unshared
        end = valueOffset &+ self.valueLength
        return true
    }
}

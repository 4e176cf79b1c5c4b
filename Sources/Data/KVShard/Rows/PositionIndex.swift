/// A hash index that finds an entry's position in an array which only grows.
///
/// It uses open addressing, and is at most half full.
struct PositionIndex {
    /// `number` is an entry's position plus 1, or 0 if the bucket is free.
    private typealias Bucket = (hash: UInt32, number: UInt32)

    private static let bucketsMin = 32

    private var buckets: [Bucket] = []
    private var count = 0

    var isEmpty: Bool { count == 0 }

    @inline(__always)
    func position(of hash: UInt32, where isMatch: (_ position: Int) -> Bool) -> Int? {
        guard count > 0 else { return nil }
        var index = Int(hash) & (buckets.count - 1)
        while buckets[index].number != 0 {
            let position = Int(buckets[index].number) - 1
            if buckets[index].hash == hash, isMatch(position) { return position }
            index = (index + 1) & (buckets.count - 1)
        }
        return nil
    }

    /// Adds the array's next entry.
    mutating func append(_ hash: UInt32) {
        count += 1
        if 2 * count > buckets.count {
            let larger = [Bucket](repeating: (0, 0), count: max(Self.bucketsMin, 2 * buckets.count))
            for bucket in exchange(&buckets, with: larger) where bucket.number != 0 { insert(bucket) }
        }
        insert((hash, UInt32(count)))
    }

    /// Empties the index, in a time that depends on its entries and not on its earlier size.
    mutating func removeAll() {
        guard count > 0 else { return }
        if buckets.count > 32 * count {
            buckets = []
        } else {
            buckets.withUnsafeMutableBufferPointer { $0.update(repeating: (0, 0)) }
        }
        count = 0
    }

    private mutating func insert(_ bucket: Bucket) {
        var index = Int(bucket.hash) & (buckets.count - 1)
        while buckets[index].number != 0 { index = (index + 1) & (buckets.count - 1) }
        buckets[index] = bucket
    }
}

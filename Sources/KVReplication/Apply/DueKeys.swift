import KVBase
import KVService

/// Keys that are about to expire, so that a leader with listeners can remove them on time.
///
/// These are hints. The sweeper finds the keys that did not fit, or that were written under another leader.
struct DueKeys {
    struct Key: Sendable {
        let shard: ShardID
        let key: [UInt8]
        /// In logged time.
        let moment: UInt64
    }

    /// Later expiries are left to the sweeper.
    static let horizonMilliseconds: UInt64 = 600_000
    static let bytesMax = 16 << 20
    private static let stepMilliseconds: UInt64 = 100
    private static let overheadBytes = 64

    /// By the step at whose start they have expired.
    private var steps: [UInt64: [Key]] = [:]
    private var byteCount = 0

    var isEmpty: Bool { steps.isEmpty }

    mutating func add(_ key: Key) {
        guard byteCount < Self.bytesMax else { return }
        byteCount += key.key.count + Self.overheadBytes
        steps[key.moment / Self.stepMilliseconds + 1, default: []].append(key)
    }

    /// Takes as many expired keys as one entry should remove.
    mutating func take(at time: UInt64) -> [Key] {
        var (taken, bytes) = ([Key](), 0)
        for step in steps.keys.filter({ $0 <= time / Self.stepMilliseconds }).sorted() {
            while bytes < 4 * Sweeper.foundBytesMax, let key = steps[step]?.popLast() {
                bytes += key.key.count + Self.overheadBytes
                taken.append(key)
            }
            if steps[step]?.isEmpty == true { steps[step] = nil }
        }
        byteCount -= bytes
        return taken
    }
}

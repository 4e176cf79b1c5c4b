import KVBase
import Synchronization

/// Ids that link a response to its log lines.
package enum RequestID {
    private static let seed = UInt64.random(in: 0 ... .max)
    private static let count = Atomic<UInt64>(0)

    /// Returns 16 hexadecimal digits that are unique in this process, and very likely across processes.
    ///
    /// Ids are predictable. They come from SplitMix64, which needs no system call (Steele, Lea, Flood: Fast splittable
    /// pseudorandom number generators).
    package static func make() -> String {
        var bits = seed &+ count.wrappingAdd(1, ordering: .relaxed).newValue &* 0x9e37_79b9_7f4a_7c15
        bits = (bits ^ bits >> 30) &* 0xbf58_476d_1ce4_e5b9
        bits = (bits ^ bits >> 27) &* 0x94d0_49bb_1331_11eb
        return hexadecimal(bits ^ bits >> 31)
    }

    /// Whether a client-supplied id is valid: 1 to 128 visible characters.
    package static func isOne(_ text: String) -> Bool {
        (1...128).contains(text.utf8.count) && text.utf8.allSatisfy { $0 > 0x20 && $0 < 0x7f }
    }
}

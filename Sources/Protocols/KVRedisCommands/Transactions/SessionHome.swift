import KVBase

/// A slot whose shard has a given session, and so can store the reply of a transaction without keys.
///
/// The low bits of the session's id name that slot, so every node finds the same one.
struct SessionHome {
    private static let slotMask = UInt64(Slot.count - 1)

    private let slot: Slot

    init(of id: UInt64) { slot = Slot(rawValue: UInt16(id & Self.slotMask)) }

    /// Makes the id of a session that is opened only for `slot`, or in all shards if that is nil.
    static func makeID(from random: UInt64, naming slot: Slot?) -> UInt64 {
        // The id must fit Redis's signed integers, and 0 means no session.
        guard let slot else { return max(1, random >> 1) }
        return max(slotMask + 1, random >> 1 & ~slotMask) | UInt64(slot.rawValue)
    }

    /// A key in the slot.
    var key: [UInt8] { withUnsafeBytes(of: Self.keysBySlot[Int(slot.rawValue)].bigEndian) { Array($0) } }

    /// The lowest key of two bytes in each slot; CRC-16 maps four such keys to every slot.
    private static let keysBySlot: [UInt16] = {
        var keys = [UInt16](repeating: 0, count: Slot.count)
        for key in (0...UInt16.max).reversed() {
            keys[Int(withUnsafeBytes(of: key.bigEndian) { Slot(key: $0) }.rawValue)] = key
        }
        return keys
    }()
}

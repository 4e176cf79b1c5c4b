import KVBase
import KVRequests

/// The slots that KEYS, SCAN and DBSIZE cover in a script.
///
/// A client of Redis Cluster sends such a script to each master, so it covers the slots of the client's node. The script
/// may run at another node. Few scripts list keys, so that node asks for the slots only when it needs them.
enum ListingScope: Sendable, Equatable {
    case all
    /// The script comes from the cluster listener, which has not sent its slots.
    case notSent
    /// The slots that the client's node leads, and those that its SCAN covers; see `ScanScope`.
    indirect case slots(own: SlotSet, scanned: SlotSet)

    /// The leader's answer if the script must be sent again with its slots.
    ///
    /// A script's own answer is longer.
    static let question: [UInt8] = [2]

    // The scope shares a byte with the database, and the slots follow that byte. docs/formats/collections.md
    private static var clusterBit: UInt8 { 128 }
    private static var slotsBit: UInt8 { 64 }

    /// The slots of a new listing; nil means all slots.
    func slots(forScan isScan: Bool) throws(ScriptInterruption) -> SlotSet? {
        switch self {
        case .all: nil
        case .notSent: throw .needsScope
        case .slots(let own, let scanned): isScan ? scanned : own
        }
    }

    func append(with database: Database, to bytes: inout [UInt8]) {
        let number = UInt8(database.number)
        switch self {
        case .all: bytes.append(number)
        case .notSent: bytes.append(number | Self.clusterBit)
        case .slots(let own, let scanned):
            bytes.append(number | Self.clusterBit | Self.slotsBit)
            for slots in [own, scanned] {
                bytes.append(varint: UInt64(slots.ranges.count))
                for range in slots.ranges { bytes.append(slotRange: Range(range)) }
            }
        }
    }

    /// Reads what `append` has written; the database is nil if its number is invalid.
    static func read(_ reader: inout ByteReader) throws(DecodingError) -> (Database?, ListingScope) {
        let byte = try reader.readByte()
        guard byte & clusterBit != 0 else { return (Database(byte), .all) }
        let database = Database(byte & ~(clusterBit | slotsBit))
        guard byte & slotsBit != 0 else { return (database, .notSent) }
        return (database, .slots(own: try readSlots(&reader), scanned: try readSlots(&reader)))
    }

    private static func readSlots(_ reader: inout ByteReader) throws(DecodingError) -> SlotSet {
        var ranges: [ClosedRange<Int>] = []
        for _ in 0..<(try reader.readVarint()) { ranges.append(ClosedRange(try reader.readSlotRange())) }
        return SlotSet(ranges)
    }
}

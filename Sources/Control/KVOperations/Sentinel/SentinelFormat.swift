package import KVBase
import KVNodeCore

// The encoding of a peer call whose topic is `sentinel`. See docs/formats/peer-call.md.

/// Whether sentinels may send clients to a node.
///
/// The raw values are part of the wire format.
enum Availability: UInt8 {
    case down = 0
    case ready = 1
    /// The node has only just stopped being ready, as during an election; it keeps its clients, but cannot become
    /// master.
    case unsure = 2
    case drained = 3

    var isUsable: Bool { self == .ready || self == .unsure }
}

/// The state that a sentinel regularly sends to the other sentinels.
package struct SentinelNotice: Equatable {
    var availability = Availability.down
    /// The node that the sender names as the master.
    var master: NodeID?
    /// Whether a client has asked for the master's address, either at the sender or at a sentinel that told the sender.
    var hasClients = false

    var encoded: [UInt8] {
        var bytes = [availability.rawValue]
        bytes.append(bits: hasClients)
        bytes.append(optional: master?.rawValue)
        return bytes
    }
}

extension SentinelNotice {
    package init(decoding payload: [UInt8]) throws(DecodingError) {
        self = try ByteReader.decode(payload) { reader throws(DecodingError) in
            let code = try reader.readByte()
            guard let availability = Availability(rawValue: code) else {
                throw .invalid(offset: 0, what: "the availability \(code)")
            }
            let hasClients = try reader.readBits().0
            let master = try reader.readOptional()
            return SentinelNotice(availability: availability, master: master.map { NodeID($0) }, hasClients: hasClients)
        }
    }
}

package import KVBase
import KVNodeCore

/// Asks a group's leader to transfer leadership to another node; see docs/formats/peer-call.md.
package struct LeadershipRequest: Equatable {
    let group: GroupID
    let target: NodeID
    /// A log index of group 0 that makes the request conditional, or 0 for no condition.
    ///
    /// If an index is given, the leader transfers leadership only if its copy of the cluster may be outdated. That is
    /// the case, for example, if it has not applied this index or cannot reach group 0.
    let controllerIndex: LogIndex

    package init(group: GroupID, target: NodeID, controllerIndex: LogIndex = 0) {
        self.group = group
        self.target = target
        self.controllerIndex = controllerIndex
    }

    package init(decoding payload: [UInt8]) throws(DecodingError) {
        self = try ByteReader.decode(payload) { (reader) throws(DecodingError) in
            let group = GroupID(try reader.readVarint(as: UInt32.self))
            let target = NodeID(try reader.readVarint())
            return LeadershipRequest(group: group, target: target, controllerIndex: try reader.readVarint())
        }
    }

    package var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(varint: UInt64(group.rawValue))
        bytes.append(varint: target.rawValue)
        bytes.append(varint: controllerIndex)
        return bytes
    }
}

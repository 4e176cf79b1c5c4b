package import KVBase

/// Asks a group's leader to hand the group to another node. docs/formats/peer-call.md
package struct LeadershipRequest: Equatable {
    let group: GroupID
    let target: NodeID
    /// If not 0, the leader hands over only if it lacks this index of group 0, or is cut off from that group.
    let viewIndex: LogIndex

    package init(group: GroupID, target: NodeID, viewIndex: LogIndex = 0) {
        self.group = group
        self.target = target
        self.viewIndex = viewIndex
    }

    package init(decoding payload: [UInt8]) throws(DecodingError) {
        self = try ByteReader.decode(payload) { (reader) throws(DecodingError) in
            let group = GroupID(try reader.readVarint(as: UInt32.self))
            let target = NodeID(try reader.readVarint())
            return LeadershipRequest(group: group, target: target, viewIndex: try reader.readVarint())
        }
    }

    package var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(varint: UInt64(group.rawValue))
        bytes.append(varint: target.rawValue)
        bytes.append(varint: viewIndex)
        return bytes
    }
}

package import KVBase

/// Asks a group's leader to hand the group to another node. docs/formats/peer-call.md
package struct LeadershipRequest: Equatable {
    let group: GroupID
    let target: NodeID
    /// A log index of group 0, or 0 for none.
    ///
    /// If it is set, the leader hands over only if its own view may be outdated, for example because it has not applied
    /// this index or cannot reach group 0.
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

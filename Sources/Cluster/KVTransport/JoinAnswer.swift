package import KVBase

/// A member's answer to a node that wants to join (docs/formats/join.md).
///
///     u8 version 1 · u64 cluster high · u64 cluster low · varint shards · u8 state · text
///     varint members × (varint node · text address · u8 has incarnation [· u64 incarnation])
///     varint replicas × (varint group · varint replica)
///     text = varint length · UTF-8
package struct JoinAnswer: Sendable, Equatable {
    /// The joining node's status in the cluster.
    package enum State: UInt8, Sendable {
        /// The node has not been added, or has no replicas assigned yet; it should ask again.
        case unknown = 0
        /// The node has been assigned its replicas.
        case placed = 1
        /// The node can never join; `text` says why.
        case refused = 2
    }

    package struct Member: Sendable, Equatable {
        package var node: NodeID
        /// The member's peer address.
        package var address: String
        /// The incarnation of the member's data directory, if known.
        package var incarnation: Incarnation?

        package init(node: NodeID, address: String, incarnation: Incarnation?) {
            self.node = node
            self.address = address
            self.incarnation = incarnation
        }
    }

    package var cluster: ClusterID
    package var shardCount: Int
    package var state: State
    /// Advice for the operator.
    package var text: String
    package var members: [Member]
    /// The replicas assigned to the joining node, if `state` is `placed`.
    package var replicas: [GroupID: ReplicaID]

    package init(
        cluster: ClusterID,
        shardCount: Int,
        state: State,
        text: String,
        members: [Member] = [],
        replicas: [GroupID: ReplicaID] = [:]
    ) {
        self.cluster = cluster
        self.shardCount = shardCount
        self.state = state
        self.text = text
        self.members = members
        self.replicas = replicas
    }

    private static let version: UInt8 = 1
    private static let countMax: UInt64 = 4_096

    package var encoded: [UInt8] {
        var bytes = [UInt8](fields: Self.version, cluster, shardCount, state.rawValue, text)
        bytes.append(list: members) { bytes, member in
            bytes.append(fields: member.node, member.address, member.incarnation != nil)
            member.incarnation?.write(to: &bytes)
        }
        bytes.append(fields: replicas)
        return bytes
    }

    /// Decodes an answer.
    /// - Throws: `DecodingError` if the bytes are invalid.
    package init(decoding bytes: [UInt8]) throws(DecodingError) { self = try ByteReader.decode(bytes, Self.read) }

    private static func read(_ reader: inout ByteReader) throws(DecodingError) -> JoinAnswer {
        let version = try reader.readByte()
        guard version == Self.version else { throw .invalid(offset: 0, what: "join answer of version \(version)") }
        let cluster = try reader.readCluster()
        let shards = try reader.readVarint()
        guard (1...UInt64(UInt16.max)).contains(shards) else {
            throw .invalid(offset: reader.offset, what: "\(shards) shards")
        }
        guard let state = State(rawValue: try reader.readByte()) else {
            throw .invalid(offset: reader.offset, what: "unknown join state")
        }
        let text = try reader.readText()
        var answer = JoinAnswer(cluster: cluster, shardCount: Int(shards), state: state, text: text)
        for _ in 0..<(try readCount(&reader)) {
            let node = NodeID(try reader.readVarint())
            let address = try reader.readText()
            var incarnation: Incarnation?
            if try reader.readByte() == 1 { incarnation = Incarnation(try reader.readLittleEndian()) }
            answer.members.append(Member(node: node, address: address, incarnation: incarnation))
        }
        for _ in 0..<(try readCount(&reader)) {
            let group = try reader.readVarint()
            guard let group = UInt32(exactly: group) else {
                throw .invalid(offset: reader.offset, what: "group \(group)")
            }
            let replica = try reader.readVarint()
            guard replica > 0, replica < 1 << 62 else {
                throw .invalid(offset: reader.offset, what: "replica \(replica)")
            }
            answer.replicas[GroupID(group)] = ReplicaID(replica)
        }
        return answer
    }

    private static func readCount(_ reader: inout ByteReader) throws(DecodingError) -> UInt64 {
        let count = try reader.readVarint()
        guard count <= countMax else { throw .invalid(offset: reader.offset, what: "a count of \(count)") }
        return count
    }
}

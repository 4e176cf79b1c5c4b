package import KVBase
package import KVRaft

/// A group's configuration and the node of each replica, as manifests and snapshots store them.
///
/// See docs/formats/configuration.md.
package struct GroupMembership: Sendable, Equatable {
    /// Records which version of group 0's state a configuration change was based on.
    package struct Stamp: Sendable, Equatable {
        /// The proposing node's applied index in group 0.
        package var controllerIndex: LogIndex
        /// Whether the configuration entry only confirms the previous configuration, without changing it.
        package var isSeal: Bool

        package init(controllerIndex: LogIndex, isSeal: Bool = false) {
            self.controllerIndex = controllerIndex
            self.isSeal = isSeal
        }

        /// Whether a leader's copy of group 0 is older than this stamp.
        ///
        /// Such a leader must not change the configuration, because it could bring back a deleted replica.
        package func fences(_ otherControllerIndex: LogIndex) -> Bool { otherControllerIndex < controllerIndex }
    }

    /// Extra data attached to a configuration change; it is opaque to the Raft core.
    package struct Context: Sendable, Equatable {
        /// The nodes of the added replicas.
        package var newcomers: [ReplicaID: NodeID] = [:]
        /// The change's stamp; nil if placement is off, or if the entry exits a joint configuration.
        package var stamp: Stamp?

        package init(newcomers: [ReplicaID: NodeID], stamp: Stamp?) {
            self.newcomers = newcomers
            self.stamp = stamp
        }

        /// Decodes a context, which may be empty.
        /// - Throws: if the bytes are malformed.
        package init(decoding bytes: [UInt8]) throws(DecodingError) {
            guard !bytes.isEmpty else { return }
            self = try bytes.withUnsafeBufferPointer { (buffer) throws(DecodingError) in
                var reader = ByteReader(UnsafeRawBufferPointer(buffer))
                return Context(newcomers: try readNodes(&reader), stamp: try readFinalStamp(&reader))
            }
        }

        package var encoded: [UInt8] {
            var bytes: [UInt8] = []
            append(newcomers, stamp, to: &bytes)
            return bytes
        }
    }

    private static let stampVersion: UInt8 = 1

    /// Voters and learners.
    package var configuration: Configuration
    package private(set) var nodes: [ReplicaID: NodeID]
    /// The stamp of the latest configuration change; nil if the configuration has never changed while placement was
    /// enabled.
    package private(set) var stamp: Stamp?

    package init(configuration: Configuration, nodes: [ReplicaID: NodeID]) {
        self.configuration = configuration
        self.nodes = nodes
    }

    package func node(of replica: ReplicaID) -> NodeID? { nodes[replica] }

    package func replica(on node: NodeID) -> ReplicaID? {
        nodes.filter { $0.value == node }.keys.max()
    }

    /// The membership after a change to `configuration`; the nodes of removed replicas are forgotten.
    package func changed(to configuration: Configuration, _ context: Context) -> GroupMembership {
        let known = nodes.merging(context.newcomers) { _, new in new }
        var next = GroupMembership(configuration: configuration, nodes: known.filter { configuration.contains($0.key) })
        next.stamp = context.stamp ?? stamp.map { Stamp(controllerIndex: $0.controllerIndex) }
        return next
    }

    private static func append(_ nodes: [ReplicaID: NodeID], _ stamp: Stamp?, to bytes: inout [UInt8]) {
        bytes.append(varint: UInt64(nodes.count))
        for (replica, node) in nodes.ordered(by: { $0.key < $1.key }) {
            bytes.append(varint: replica.rawValue)
            bytes.append(varint: node.rawValue)
        }
        guard let stamp else { return }
        bytes.append(stampVersion)
        bytes.append(varint: stamp.controllerIndex)
        bytes.append(stamp.isSeal ? 1 : 0)
    }

    private static func readFinalStamp(_ reader: inout ByteReader) throws(DecodingError) -> Stamp? {
        guard !reader.isAtEnd else { return nil }
        let version = try reader.readByte()
        guard version == stampVersion else {
            throw .invalid(offset: reader.offset - 1, what: "stamp version \(version), expected \(stampVersion)")
        }
        let (controllerIndex, flag) = (try reader.readVarint(), try reader.readByte())
        guard flag <= 1 else { throw .invalid(offset: reader.offset - 1, what: "seal flag \(flag)") }
        guard reader.isAtEnd else { throw .invalid(offset: reader.offset, what: "\(reader.remaining) bytes left over") }
        return Stamp(controllerIndex: controllerIndex, isSeal: flag == 1)
    }

    private static func readNodes(_ reader: inout ByteReader) throws(DecodingError) -> [ReplicaID: NodeID] {
        let count = try reader.readVarint()
        guard count <= 1_024 else { throw .invalid(offset: reader.offset, what: "\(count) replicas") }
        var nodes: [ReplicaID: NodeID] = [:]
        for _ in 0..<count { nodes[ReplicaID(try reader.readVarint())] = NodeID(try reader.readVarint()) }
        return nodes
    }

    package var encoded: [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(lengthPrefixed: configuration.encoded)
        Self.append(nodes, stamp, to: &bytes)
        return bytes
    }

    /// Decodes a stored membership.
    /// - Throws: if the bytes are malformed.
    package init(decoding bytes: [UInt8]) throws(DecodingError) {
        self = try bytes.withUnsafeBufferPointer { (buffer) throws(DecodingError) in
            var reader = ByteReader(UnsafeRawBufferPointer(buffer))
            let configuration = try Configuration(decoding: Array(try reader.readLengthPrefixed()))
            var membership = GroupMembership(configuration: configuration, nodes: try Self.readNodes(&reader))
            membership.stamp = try Self.readFinalStamp(&reader)
            return membership
        }
    }
}

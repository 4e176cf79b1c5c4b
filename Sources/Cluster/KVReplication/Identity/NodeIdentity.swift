package import KVBase

/// The identity of a data directory, stored as text in `node.yaml`.
///
///     format: 1
///     cluster: 32 hexadecimal digits
///     node: 1
///     incarnation: 16 hexadecimal digits
///     formed: true                      whether every member met this incarnation
///     joined: true                      only if the node joined an existing cluster
///     removed: true                     only if the node learned that it was removed
///     log: 32 hexadecimal digits        the cluster id in the log's files, only if it differs
///     peer.0: 16 hexadecimal digits     the digest of the cluster's name (older versions refuse new keys)
///     peer.2: 16 hexadecimal digits     the incarnation of each peer that was met
///     peer.1: 16 hexadecimal digits     under the node's own id: restored, and has not met every member yet
///     checksum: 8 hexadecimal digits    CRC32C of all lines before
package struct NodeIdentity: Equatable, Sendable {
    /// The format of data directories that this version writes and reads.
    package static let format: UInt64 = 1

    package var cluster: ClusterID
    package var node: NodeID
    /// Distinguishes this directory from earlier and later ones of the same node.
    package var incarnation: Incarnation
    /// Whether every member has seen this node's incarnation; only then may the node vote and acknowledge entries.
    package var isFormed = false
    /// Whether the node joined an existing cluster; if so, the cluster id is not derived from its configuration.
    package var isJoined = false
    /// Whether the cluster removed the node; this incarnation can never rejoin.
    package var isRemoved = false
    /// The cluster id in the log's files, which differs from `cluster` after a recovery.
    package var logCluster: ClusterID
    /// The incarnation (the id of the data directory) of each peer that this node has been connected to.
    package var peers: [NodeID: Incarnation] = [:]

    /// A hash of the cluster's original name; nil if the node joined later, or an older version wrote the file.
    package var nameDigest: UInt64? {
        get { peers[Self.nobody]?.rawValue }
        set { peers[Self.nobody] = newValue.map { Incarnation($0) } }
    }

    /// Whether the directory was restored from a backup, and the node has not yet connected to every member.
    ///
    /// While this is true, the node does not take part in Raft. Setting `isFormed` to false would not work instead,
    /// because such a directory counts as empty and may be discarded.
    package var isNewlyRestored: Bool {
        get { peers[node] != nil }
        set { peers[node] = newValue ? incarnation : nil }
    }

    private static let nobody = NodeID(0)

    /// The FNV-1a hash of a cluster's name.
    package static func digest(ofName name: String) -> UInt64 {
        name.utf8.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1)) &* 0x0000_0100_0000_01b3 }
    }

    /// The identity of a new directory.
    package init(cluster: ClusterID, node: NodeID, incarnation: Incarnation) {
        self.cluster = cluster
        logCluster = cluster
        self.node = node
        self.incarnation = incarnation
    }

    /// Describes how the directory contradicts the configuration; nil if it matches.
    ///
    /// The caller puts the directory's name in front of the text.
    package func mismatch(node: NodeID, cluster: ClusterID, nameDigest: UInt64?) -> String? {
        guard self.node == node else {
            return "belongs to node \(self.node), the configuration says node \(node): correct node.id or node.data_dir"
        }
        guard !isJoined, self.cluster != cluster else { return nil }
        let text = "belongs to cluster \(self.cluster), the configuration describes cluster \(cluster)"
        guard isFormed else {
            return
                "\(text): cluster.name, cluster.shards and cluster.nodes must have their original values;"
                + " correct them or node.data_dir"
        }
        // Once formed, a cluster tracks its own members and addresses, so only the configured cluster name must still
        // match.
        guard let own = self.nameDigest, let nameDigest, own != nameDigest else { return nil }
        return "\(text): cluster.name is not what the cluster was created with; correct it or node.data_dir"
    }

    package struct Malformed: Error, Equatable, Sendable, CustomStringConvertible {
        /// Describes the problem in the file, and names its line.
        package let description: String
    }

    package var text: String {
        var text =
            "format: \(Self.format)\ncluster: \(cluster)\nnode: \(node)\nincarnation: \(incarnation)\nformed: \(isFormed)\n"
        if isJoined { text += "joined: true\n" }
        if isRemoved { text += "removed: true\n" }
        if logCluster != cluster { text += "log: \(logCluster)\n" }
        for (peer, incarnation) in peers.ordered(by: { $0.key < $1.key }) { text += "peer.\(peer): \(incarnation)\n" }
        return text + "checksum: \(Self.checksum(text))\n"
    }

    /// Parses `node.yaml`.
    /// - Throws: `Malformed` if a line is missing, unknown or repeated, or the checksum is wrong.
    package init(parsing bytes: [UInt8]) throws(Malformed) {
        guard let text = String(validating: bytes, as: UTF8.self), let mark = text.range(ofLast: "checksum: ") else {
            throw Malformed(description: "no checksum line")
        }
        let body = String(text[..<mark])
        guard text == body + "checksum: \(Self.checksum(body))\n" else {
            throw Malformed(description: "the checksum does not match the lines before it")
        }
        var values: [String: String] = [:]
        for line in body.split(separator: "\n") {
            guard let colon = line.firstIndex(of: ":"), line[colon...].hasPrefix(": ") else {
                throw Malformed(description: "line '\(line)' is not 'key: value'")
            }
            let key = String(line[..<colon])
            guard values.updateValue(String(line[colon...].dropFirst(2)), forKey: key) == nil else {
                throw Malformed(description: "'\(key)' appears twice")
            }
        }
        guard values.removeValue(forKey: "format") == "\(Self.format)" else {
            throw Malformed(description: "the format is not \(Self.format): use the version of kvnode that wrote it")
        }
        guard let cluster = values.removeValue(forKey: "cluster").flatMap({ ClusterID($0) }),
            let node = values.removeValue(forKey: "node").flatMap({ UInt64($0) }),
            let incarnation = values.removeValue(forKey: "incarnation").flatMap({ Incarnation($0) }),
            let formed = values.removeValue(forKey: "formed").flatMap({ Bool($0) })
        else { throw Malformed(description: "cluster, node, incarnation or formed is missing or wrong") }
        self.init(cluster: cluster, node: NodeID(node), incarnation: incarnation)
        isFormed = formed
        isJoined = try Self.takeFlag("joined", &values)
        isRemoved = try Self.takeFlag("removed", &values)
        if let text = values.removeValue(forKey: "log") {
            guard let other = ClusterID(text) else {
                throw Malformed(description: "'log: \(text)' is not a cluster id")
            }
            logCluster = other
        }
        for (key, value) in values.ordered(by: { $0.key < $1.key }) {
            guard key.hasPrefix("peer."), let peer = UInt64(key.dropFirst(5)), let life = Incarnation(value) else {
                throw Malformed(description: "unknown line '\(key): \(value)'")
            }
            peers[NodeID(peer)] = life
        }
    }

    /// Reads a flag whose line is omitted when false.
    private static func takeFlag(_ key: String, _ values: inout [String: String]) throws(Malformed) -> Bool {
        switch values.removeValue(forKey: key) {
        case nil: return false
        case "true": return true
        case let other?: throw Malformed(description: "'\(key): \(other)' is not '\(key): true'")
        }
    }

    private static func checksum(_ text: String) -> String {
        let digits = String(CRC32C.checksum(Array(text.utf8)), radix: 16)
        return String(repeating: "0", count: 8 - digits.count) + digits
    }
}

extension String {
    /// Finds the last line with this prefix, and returns the index of the line's first character.
    fileprivate func range(ofLast prefix: String) -> Index? {
        var found: Index?
        var start = startIndex
        while start < endIndex {
            if self[start...].hasPrefix(prefix) { found = start }
            guard let end = self[start...].firstIndex(of: "\n") else { break }
            start = index(after: end)
        }
        return found
    }
}

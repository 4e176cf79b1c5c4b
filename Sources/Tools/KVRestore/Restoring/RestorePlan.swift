package import KVBackup
package import KVBase

/// The id and the members of the new cluster into which a backup is restored.
///
///     format: 2
///     cluster: 32 hexadecimal digits                   random, so that no other cluster has it
///     versions_from: 1766423341000000                  creation time in µs since 1970; absent in format 1
///     users: no                                        optional; leaves out the backup's users and tokens
///     member.1: 10.0.0.1:7400 /var/lib/kv              peer address and data directory of node 1
///
/// The same file is used on every host.
package struct RestorePlan: Equatable, Sendable {
    package struct Member: Equatable, Sendable {
        /// The member's peer address.
        package var peer: String
        package var directory: String

        package init(peer: String, directory: String) {
            self.peer = peer
            self.directory = directory
        }
    }

    /// The new cluster.
    package var cluster: ClusterID
    package var members: [NodeID: Member]
    /// A lower bound for the key versions that the new cluster issues; 0 in plans from older releases.
    package var versionsFrom: UInt64
    /// Whether the new cluster gets the users and tokens of the backup.
    package var keepsUsers = true

    /// Versions stay far below 2^53, above which JSON readers lose precision.
    private static let versionsFromMax: UInt64 = 1 << 52

    package init(cluster: ClusterID, members: [NodeID: Member], versionsFrom: UInt64 = 0) {
        self.cluster = cluster
        self.members = members
        self.versionsFrom = versionsFrom
    }

    package var text: String {
        var text = "format: \(versionsFrom > 0 ? 2 : 1)\ncluster: \(cluster)\n"
        if versionsFrom > 0 { text += "versions_from: \(versionsFrom)\n" }
        if !keepsUsers { text += "users: no\n" }
        for (node, member) in members.ordered(by: { $0.key < $1.key }) {
            text += "member.\(node): \(member.peer) \(member.directory)\n"
        }
        return text
    }

    /// Parses a plan; `#` starts a comment.
    /// - Throws: `usage`, naming the invalid line.
    package init(parsing text: String) throws(BackupError) {
        var values: [String: String] = [:]
        for (number, line) in text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).enumerated() {
            let words = line.prefix { $0 != "#" }.split(whereSeparator: \.isWhitespace)
            guard let first = words.first else { continue }
            let value = Self.unquoted(words.dropFirst().joined(separator: " "))
            guard first.hasSuffix(":"), !value.isEmpty else {
                throw BackupError(.usage, "line \(number + 1) of the plan is not 'key: value'")
            }
            guard values.updateValue(value, forKey: String(first.dropLast())) == nil else {
                throw BackupError(.usage, "line \(number + 1) of the plan repeats '\(first.dropLast())'")
            }
        }
        let format = values.removeValue(forKey: "format")
        guard format == "1" || format == "2" else {
            throw BackupError(
                .usage,
                "the plan does not begin with 'format: 2' or 'format: 1'; create a plan with 'kvctl snapshot plan'"
            )
        }
        guard let cluster = values.removeValue(forKey: "cluster").flatMap({ ClusterID($0) }) else {
            throw BackupError(.usage, "the plan names no cluster; 'kvctl snapshot plan' makes one with a new id")
        }
        self.cluster = cluster
        versionsFrom = 0
        if format == "2" {
            guard let number = values.removeValue(forKey: "versions_from").flatMap({ UInt64($0) }), number > 0,
                number < Self.versionsFromMax
            else {
                throw BackupError(
                    .usage,
                    "the plan has no 'versions_from' with the microseconds since 1970; 'kvctl snapshot plan' writes it"
                )
            }
            versionsFrom = number
        }
        switch values.removeValue(forKey: "users")?.lowercased() {
        case nil, "yes", "true": keepsUsers = true
        case "no", "false": keepsUsers = false
        default: throw BackupError(.usage, "'users' in the plan must be 'yes' or 'no'")
        }
        members = [:]
        for (key, value) in values.ordered(by: { $0.key < $1.key }) {
            let words = value.split(separator: " ")
            guard key.hasPrefix("member."), let node = UInt64(key.dropFirst(7)), node > 0, words.count == 2 else {
                throw BackupError(
                    .usage,
                    "'\(key): \(value)' is not a valid member; expected 'member.N: HOST:PORT DIRECTORY'"
                )
            }
            members[NodeID(node)] = Member(peer: String(words[0]), directory: String(words[1]))
        }
        guard !members.isEmpty else { throw BackupError(.usage, "the plan names no member") }
        guard Set(members.values.map(\.peer)).count == members.count else {
            throw BackupError(.usage, "two members of the plan have the same peer address")
        }
    }

    /// A value without the quotes that templates put around it.
    private static func unquoted(_ value: String) -> String {
        guard value.count >= 2, let quote = value.first, quote == "\"" || quote == "'", value.last == quote else {
            return value
        }
        return String(value.dropFirst().dropLast())
    }

    /// Checks that these members can all be restored on one host.
    /// - Throws: `usage` if two of them have the same data directory.
    package func checkDirectories(of nodes: [NodeID]) throws(BackupError) {
        var owners: [String: NodeID] = [:]
        for node in nodes {
            guard let directory = members[node]?.directory else { continue }
            guard let other = owners.updateValue(node, forKey: directory) else { continue }
            throw BackupError(
                .usage,
                "members \(other) and \(node) of the plan have the same data directory, \(directory): restore each"
                    + " on its own host with --member N"
            )
        }
    }
}

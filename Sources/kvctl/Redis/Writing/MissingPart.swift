import KVClient

/// Data that an import's source lacks, such as the slots of other Redis Cluster masters.
struct MissingPart: Equatable {
    let name: String
    let reason: String

    static let unknownMasters = clusterPart("the slots of any other masters")

    static let appendOnlyRemedy = "start a Redis server on the append-only files, and import it with --from"

    static let laterChanges = MissingPart(
        name: "the changes in the incremental files",
        reason: "the file is only the base of an append-only folder (\(appendOnlyRemedy))"
    )

    private static func clusterPart(_ name: String) -> MissingPart {
        let remedy = "import each master with --partial-source"
        return MissingPart(name: name, reason: "the source is only one node of a Redis Cluster (\(remedy))")
    }

    /// Asks a Redis server which other masters hold data of its Redis Cluster; nil if it refuses to answer.
    static func ask(_ link: RedisLink) throws -> [MissingPart]? {
        if case .bulk(let nodes) = try link.ask("CLUSTER NODES") {
            return otherMasters(nodes: String(decoding: nodes, as: UTF8.self))
        }
        // Fall back to HELLO, which needs no ACL permission.
        guard case .array(let fields) = try link.ask("HELLO 2") else { return nil }
        let mode = fields.drop { $0.bytes != Array("mode".utf8) }.dropFirst().first
        return mode?.bytes == Array("cluster".utf8) ? [unknownMasters] : []
    }

    /// Parses a CLUSTER NODES reply, and returns the other masters that own slots.
    ///
    /// If the server is a replica, its own master is left out too.
    static func otherMasters(nodes: String) -> [MissingPart] {
        // Each line has these fields: id, address, flags, the master's id, four unused fields, and the slot ranges.
        let lines = nodes.split(whereSeparator: \.isNewline).map { $0.split(separator: " ") }.filter { $0.count >= 8 }
        let own = lines.first { $0[2].split(separator: ",").contains("myself") }.map { [$0[0], $0[3]] } ?? []
        return lines.filter { $0.count > 8 && !own.contains($0[0]) }.map { words in
            clusterPart("the slots of \(shownText(Array(words[1].prefix { $0 != "@" }.utf8)))")
        }
    }
}

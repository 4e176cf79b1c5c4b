import Foundation
import KVHistoryClient
import Testing

extension EndToEnd {
    /// Checks that this build can read the collections, groups, history, functions and users stored by earlier
    /// releases.
    struct `the data types of earlier releases` {
        @Test(StoredArchive.needed(in: "stored-types"), arguments: StoredArchive.all(in: "stored-types"))
        func `give the stored answers, also after splits and a compaction, and so does their backup`(_ file: URL) throws
        {
            try StoredArchive.unpack(file, nodeCount: 4) { archive in
                let answers = try Self.answers(in: archive)
                try archive.serveData { endpoints in
                    try Self.expect(answers, from: endpoints)
                    let users = try endpoints.kvctl("user", "list").successfulText()
                    #expect(users.split(whereSeparator: \.isWhitespace).contains("app"), "\(users)")
                    try endpoints.splitShards()
                    try Self.expect(answers, from: endpoints)
                    try endpoints.convert()
                    try Self.expect(answers, from: endpoints)
                }
                try archive.serveBackup(nodeCount: 3) { endpoints in
                    // A backup does not hold the history of changes.
                    try Self.expect(answers.filter { $0.name != "KV.CHANGES" }, from: endpoints)
                }
            }
        }

        /// These archives add a split shard, an ACL rule, a cache, a setting, an etcd keyspace and scheduled backups.
        @Test(StoredArchive.needed(in: "stored-all"), arguments: StoredArchive.all(in: "stored-all"))
        func `keep their rules, settings and etcd keys, and so do both kinds of backup`(_ file: URL) throws {
            try Self.expectEverything(in: file)
        }

        /// These archives also have strings in pages, sparse bitmaps and zones.
        @Test(StoredArchive.needed(in: "stored-long"), arguments: StoredArchive.all(in: "stored-long"))
        func `keep their long strings and bitmaps, and so do both kinds of backup`(_ file: URL) throws {
            try Self.expectEverything(in: file)
        }

        /// These archives also have value files, some with garbage, and large hashes.
        @Test(StoredArchive.needed(in: "stored-values"), arguments: StoredArchive.all(in: "stored-values"))
        func `keep their value files and large hashes, and so do both kinds of backup`(_ file: URL) throws {
            try Self.expectEverything(in: file)
        }

        private static func expectEverything(in file: URL) throws {
            try StoredArchive.unpack(file, nodeCount: 4) { archive in
                let answers = try Self.answers(in: archive)
                let etcdKeys = try JSONDecoder()
                    .decode([[String: String]].self, from: Data(contentsOf: archive.folder.file("etcd.json")))
                func expectAll(_ answers: [StoredAnswer], from endpoints: StoredArchive.Endpoints) throws {
                    try Self.expect(answers, from: endpoints)
                    #expect(try endpoints.kvctl("config", "show").successfulText().contains("777ms"))
                    // The range from "/" to "0", in base64.
                    let range = Array(#"{"key":"Lw==","range_end":"MA=="}"#.utf8)
                    let found = try HTTPExchange.send("POST", "/v3/kv/range", port: endpoints.etcd[1], body: range)
                    #expect(found.object["kvs"] as? [[String: String]] == etcdKeys)
                }
                func expectAllAndConvert(_ answers: [StoredAnswer], at endpoints: StoredArchive.Endpoints) throws {
                    try expectAll(answers, from: endpoints)
                    try endpoints.convert()
                    try expectAll(answers, from: endpoints)
                }
                try archive.serveData { try expectAllAndConvert(answers, at: $0) }
                let restored = answers.filter { $0.name != "KV.CHANGES" }
                try archive.serveBackup(nodeCount: 3) { try expectAllAndConvert(restored, at: $0) }
                try archive.serveScheduledBackup(nodeCount: 3) { try expectAll(restored, from: $0) }
            }
        }

        private static func answers(in archive: StoredArchive) throws -> [StoredAnswer] {
            let answers = try String(contentsOf: archive.folder.file("answers.jsonl"), encoding: .utf8)
                .split(separator: "\n").map(StoredAnswer.init)
            try #require(!answers.isEmpty)
            return answers
        }

        private static func expect(
            _ answers: [StoredAnswer],
            from endpoints: StoredArchive.Endpoints,
            sourceLocation: SourceLocation = #_sourceLocation
        ) throws {
            // The answers were recorded at node 1, so another node is asked.
            let connection = try RESPConnection(port: endpoints.resp[1], within: StoredArchive.waitSecondsMax)
            let differences = try answers.compactMap { try $0.difference(at: connection) }
            let (count, first) = (differences.count, differences.prefix(3).joined(separator: "\n"))
            #expect(count == 0, "of \(answers.count) answers; the first:\n\(first)", sourceLocation: sourceLocation)
        }
    }
}

/// A line of answers.jsonl: `[database, command, reply]`.
private struct StoredAnswer {
    /// Error codes caused by an election or a timeout.
    ///
    /// Every stored command is safe to retry.
    private static let transientCodes = ["CLUSTERDOWN", "TRYAGAIN", "OVERLOADED", "LOADING", "UNKNOWN"]

    private let database: StoredValue
    private let command: [StoredValue]
    private let reply: StoredValue

    init(_ line: Substring) throws {
        let parts = try JSONDecoder().decode([StoredValue].self, from: Data(line.utf8))
        try #require(parts.count == 3 && !parts[1].elements.isEmpty, "\(line.prefix(200))")
        (database, command, reply) = (parts[0], parts[1].elements, parts[2])
    }

    var name: String { String(decoding: command[0].word, as: UTF8.self) }

    /// Sends the command, and describes the reply if it is not the stored one.
    func difference(at connection: RESPConnection) throws -> String? {
        let selected = try Self.ask(connection, [Array("SELECT".utf8), database.word])
        try #require(selected == .ok)
        let found = normalized(StoredValue(try Self.ask(connection, command.map(\.word))))
        if found == reply { return nil }
        return "\(command) in database \(database): \(found.description.prefix(300)), "
            + "but stored is \(reply.description.prefix(300))"
    }

    private static func ask(_ connection: RESPConnection, _ words: [[UInt8]]) throws -> RESPConnection.Answer {
        var answer = RESPConnection.Answer.none
        _ = try Poll.until(StoredArchive.waitSecondsMax) {
            answer = try connection.ask(words)
            guard case .error(let text) = answer else { return true }
            return !transientCodes.contains { text.hasPrefix($0) }
        }
        return answer
    }

    /// Converts a reply to the stored form: sorts unordered results, and drops fields that change with time.
    private func normalized(_ found: StoredValue) -> StoredValue {
        guard case .list(let elements) = found else { return found }
        switch name {
        case "SMEMBERS", "KEYS":
            return .sorted(elements)
        case "HGETALL":
            let starts = stride(from: 0, to: elements.count, by: 2)
            return .sorted(starts.map { .list(Array(elements[$0...].prefix(2))) })
        case "XPENDING":
            // The third field is the idle time.
            return .list(elements.map { .list(Array($0.elements.prefix(2)) + $0.elements.dropFirst(3)) })
        case "KV.CHANGES" where elements.count > 1:
            // Only the kind and the key of each event are stored.
            return .sorted(elements[1].elements.map { .list(Array($0.elements.prefix(2))) })
        default:
            return found
        }
    }
}

/// A reply or a word of a command; in JSON, bytes are written as Latin-1 text.
private enum StoredValue: Equatable, Decodable, CustomStringConvertible {
    case null
    case number(Int64)
    case bytes([UInt8])
    case list([StoredValue])
    /// An error reply, which never matches a recorded reply, because none of those is an error.
    case error(String)

    init(_ answer: RESPConnection.Answer) {
        switch answer {
        case .none: self = .null
        case .number(let number): self = .number(number)
        case .simple(let text): self = .bytes(Array(text.utf8))
        case .bulk(let bytes): self = .bytes(bytes)
        case .list(let answers): self = .list(answers.map { StoredValue($0) })
        case .error(let text): self = .error(text)
        }
    }

    init(from decoder: any Decoder) throws {
        let container = try decoder.singleValueContainer()
        // Try each JSON type in turn, ignoring the errors.
        if container.decodeNil() {
            self = .null
        } else if let text = try? container.decode(String.self) {
            self = .bytes(Array(try #require(text.data(using: .isoLatin1))))
        } else if let number = try? container.decode(Int64.self) {
            self = .number(number)
        } else {
            self = .list(try container.decode([StoredValue].self))
        }
    }

    /// Sorts strings, or lists of strings, bytewise.
    static func sorted(_ values: [StoredValue]) -> StoredValue {
        let keyed = values.map { (key: [$0.word] + $0.elements.map(\.word), value: $0) }
        let ordered = keyed.sorted { $0.key.lexicographicallyPrecedes($1.key) { $0.lexicographicallyPrecedes($1) } }
        return .list(ordered.map(\.value))
    }

    /// The elements of a list; empty for other values.
    var elements: [StoredValue] { if case .list(let elements) = self { elements } else { [] } }

    /// This value as a command argument; empty unless it is a string or a number.
    var word: [UInt8] {
        switch self {
        case .bytes(let bytes): bytes
        case .number(let number): Array("\(number)".utf8)
        case .null, .list, .error: []
        }
    }

    var description: String {
        switch self {
        case .null: "null"
        case .number(let number): "\(number)"
        case .bytes(let bytes): String(decoding: bytes, as: UTF8.self).debugDescription
        case .list(let elements): "\(elements)"
        case .error(let text): "-\(text)"
        }
    }
}

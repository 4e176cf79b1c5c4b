import ArgumentParser
import KVBase
import KVClient

struct BigCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "big",
        abstract: "Show the largest keys of the cluster, and the space by prefix.",
        discussion: """
            One replica of each shard reads all matching data at low priority. No value is sent to kvctl, and the \
            nodes stop if kvctl ends. Sizes count one replica, before compression. Exit with 7 if a shard could not \
            be read.
            """
    )

    @OptionGroup var global: GlobalOptions
    @Option(help: "Measure only the keys that start with this prefix.") var prefix = ""
    @Option(help: ArgumentHelp("Measure only this database. Default: all.", valueName: "number")) var database: Int?
    @Option(help: "Split names into parts at this text.") var delimiter = ":"
    @Option(help: ArgumentHelp("Group keys by this many parts after --prefix, up to 16.", valueName: "count"))
    var depth = 1
    @Option(help: ArgumentHelp("List this many keys and prefixes, up to 100.", valueName: "count")) var top = 10

    func validate() throws {
        guard (1...100).contains(top) else { throw ValidationError("--top must be a number from 1 to 100") }
        guard (1...16).contains(depth) else { throw ValidationError("--depth must be a number from 1 to 16") }
        guard (1...16).contains(delimiter.utf8.count) else {
            throw ValidationError("--delimiter must have 1 to 16 bytes")
        }
        if let database, Database(database) == nil {
            throw ValidationError("--database must be a number from 0 to \(Database.count - 1)")
        }
    }

    func run() async throws {
        let query = BigKeysQuery(
            prefix: try global.keyFormat.parse(prefix),
            database: database,
            delimiter: Array(delimiter.utf8),
            depth: depth,
            top: top
        )
        try await global.performOverHTTP { session in
            var line = ProgressLine()
            let report: BigKeys
            do {
                defer { line.end() }
                report = try await session.client.bigKeys(query) { found in
                    let shards = "\(found.finishedShards) of \(counted(found.shardCount, "shard"))"
                    line.show(
                        share: Double(found.finishedShards) / Double(max(1, found.shardCount)),
                        "\(shards), \(counted(Int(found.keyCount), "key")), \(sizeText(found.bytes))"
                    )
                }
            }
            let gaps = report.missingShards.map { "shard \($0.shard) is not fully counted: \($0.reason)" }
            try showReport(report, gaps: gaps) {
                report.text(global.keyFormat) + (report.keyCount == 0 ? Self.hint(forUnmatched: prefix) : "")
            }
        }
    }

    /// A line for a prefix that looks like a pattern; otherwise empty.
    static func hint(forUnmatched prefix: String) -> String {
        guard let wildcard = prefix.first(where: { "*?[".contains($0) }) else { return "" }
        return "--prefix is not a pattern, so '\(wildcard)' matches only itself. Give only the start of the keys.\n"
    }
}

extension BigKeys {
    func text(_ format: KeyFormat) -> String {
        let shards = (missingShards.isEmpty ? "" : "\(finishedShards) of ") + counted(shardCount, "shard")
        guard keyCount > 0 else { return "No key was found in \(shards).\n" }
        let keyRows = keys.map {
            [
                sizeText($0.bytes), $0.type, $0.elements?.description ?? $0.length.map { "\($0) bytes" } ?? "-",
                "\($0.database)",
                format.show(base64: $0.key),
            ]
        }
        let prefixRows = prefixes.map {
            [
                sizeText($0.bytes), finePercentText(Double($0.bytes) / Double(max(1, bytes))), "\($0.keyCount)",
                "\($0.database)", $0.prefix.isEmpty ? "(no delimiter)" : format.show(base64: $0.prefix),
            ]
        }
        let right: Set = ["SIZE", "ELEMENTS", "SHARE", "KEYS", "DB"]
        let caveat =
            "There were too many prefixes to keep, so these sizes are lower bounds. For exact sizes, choose"
            + " options that give fewer prefixes.\n"
        return
            "\(counted(Int(keyCount), "key")) with \(sizeText(bytes)) in \(shards), for one replica before compression.\n"
            + "\nLargest keys\n" + tableText(["SIZE", "TYPE", "ELEMENTS", "DB", "KEY"], keyRows, right: right)
            + "\nSpace by prefix\n" + tableText(["SIZE", "SHARE", "KEYS", "DB", "PREFIX"], prefixRows, right: right)
            + (prefixesAreLowerBounds ? caveat : "")
    }
}

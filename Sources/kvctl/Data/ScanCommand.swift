import ArgumentParser
import FoundationEssentials
import KVClient
import SystemPackage

struct ScanCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "scan",
        abstract: "List keys in key order, a page at a time.",
        discussion: """
            A collection is listed with its type, such as (hash), instead of its value. A string of over 16 MiB is \
            listed with its length.
            """
    )

    @OptionGroup var global: GlobalOptions
    @Option(help: "Set the read consistency.") var consistency = KVClient.Consistency.linearizable
    @Option(help: "Start at this key (inclusive).") var start: String?
    @Option(help: "Stop at this key (exclusive).") var end: String?
    @Option(help: "List at most this many keys.") var limit = 100
    @Option(help: "Continue from the cursor of an earlier page.") var cursor: String?
    @Flag(help: "List keys without their values.") var keysOnly = false
    @Flag(help: "List keys in descending order.") var reverse = false
    @Argument(help: "List only keys with this prefix.") var prefix: String?

    private struct Payload: Encodable {
        struct Row: Encodable {
            let key: JSONBytes
            /// The collection's type; nil for a string.
            let type: String?
            let value: JSONBytes?
            let omittedValueBytes: Int?
            let version: String
            let expiresAt: UInt64?
        }
        let rows: [Row]
        let cursor: String?
    }

    private func payload(_ row: ScanPage.Row) -> Payload.Row {
        Payload.Row(
            key: JSONBytes(row.key),
            type: row.type == .string ? nil : row.type.rawValue,
            value: keysOnly || !row.hasValue ? nil : JSONBytes(row.value),
            omittedValueBytes: row.omittedValueBytes > 0 ? row.omittedValueBytes : nil,
            version: String(row.version),
            expiresAt: row.expiresAt > 0 ? row.expiresAt : nil
        )
    }

    func validate() throws {
        guard limit > 0 else { throw ValidationError("--limit must be positive") }
    }

    func run() async throws {
        let format = global.keyFormat
        var query = ScanQuery(
            prefix: try prefix.map(format.parse) ?? [],
            start: try start.map(format.parse) ?? [],
            end: try end.map(format.parse),
            isReversed: reverse,
            keysOnly: keysOnly,
            consistency: consistency
        )
        try await global.perform { session in
            var rows: [ScanPage.Row] = []
            var next = cursor
            repeat {
                query.pageSize = min(1000, limit - rows.count)
                let page = try await session.client.scan(query, cursor: next)
                rows += page.rows
                next = page.cursor
            } while next != nil && rows.count < limit
            guard printsTable else { return try writeJSON(Payload(rows: rows.map(payload), cursor: next)) }
            for row in rows {
                let value =
                    row.hasValue ? shownText(row.value) : placeholder(for: row.type, omitting: row.omittedValueBytes)
                write(format.show(row.key) + (keysOnly ? "" : "\t" + value) + "\n")
            }
            if let next { write("more: --cursor \(next)\n", to: .standardError) }
        }
    }
}

/// The text that stands for a collection, or for a string that a listing leaves out.
func placeholder(for type: KeyType, omitting byteCount: Int) -> String {
    byteCount > 0 ? "(\(type.rawValue) of \(byteCount) bytes)" : "(\(type.rawValue))"
}

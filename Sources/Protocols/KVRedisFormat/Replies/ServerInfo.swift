/// The fields of a Redis server's reply to INFO.
package struct ServerInfo: Sendable {
    private var fields: [Substring: Substring] = [:]

    /// Parses a reply, and skips the lines that are not `name:value`.
    package init(_ text: String) {
        for line in text.split(whereSeparator: \.isNewline) {
            guard let colon = line.firstIndex(of: ":") else { continue }
            fields[line[..<colon]] = line[colon...].dropFirst()
        }
    }

    package subscript(name: String) -> String? { fields[name[...]].map { String($0) } }

    package func number(_ name: String) -> UInt64? { fields[name[...]].flatMap { UInt64($0) } }

    /// The numbers of the databases that have keys, from the section `keyspace`.
    package var databases: Set<UInt64> {
        Set(fields.keys.filter { $0.hasPrefix("db") }.compactMap { UInt64($0.dropFirst(2)) })
    }

    /// How often each command has run, from the section `commandstats`; a subcommand reads `config|get`.
    package var commandCalls: [String: UInt64] {
        var calls: [String: UInt64] = [:]
        for (name, value) in fields where name.hasPrefix("cmdstat_") {
            let digits = value.split(separator: ",").first { $0.hasPrefix("calls=") }?.dropFirst("calls=".count)
            guard let count = UInt64(digits ?? ""), count > 0 else { continue }
            calls[String(name.dropFirst("cmdstat_".count))] = count
        }
        return calls
    }
}

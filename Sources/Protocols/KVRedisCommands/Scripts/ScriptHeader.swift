/// The flags of a script or a function, as in Redis 7.
///
/// The raw values are persisted with function libraries. The flag `allow-stale` has no effect.
struct ScriptFlags: OptionSet, Sendable {
    /// The names of the flags, ordered by bit position.
    private static let names = ["no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"]

    static let noWrites = ScriptFlags(rawValue: 1 << 0)
    static let allowOOM = ScriptFlags(rawValue: 1 << 1)
    static let noCluster = ScriptFlags(rawValue: 1 << 3)
    static let allowCrossSlotKeys = ScriptFlags(rawValue: 1 << 4)

    let rawValue: UInt8

    init(rawValue: UInt8) { self.rawValue = rawValue }

    init?(name: some StringProtocol) {
        guard let bit = Self.names.firstIndex(where: { $0 == name }) else { return nil }
        rawValue = 1 << bit
    }

    var names: [String] { Self.names.indices.filter { rawValue >> $0 & 1 == 1 }.map { Self.names[$0] } }
}

/// A first line like `#!lua flags=no-writes` or `#!lua name=locks`.
struct ScriptHeader {
    let engine: Substring
    let options: ArraySlice<Substring>
    /// The source without the shebang.
    ///
    /// The shebang's line break is kept, so that line numbers stay correct.
    let text: [UInt8]

    static func begins(_ source: [UInt8]) -> Bool { source.starts(with: "#!".utf8) }

    /// Returns nil if the source has no shebang line.
    init?(_ source: [UInt8]) throws(RESPError) {
        guard Self.begins(source) else { return nil }
        guard let end = source.firstIndex(of: 0x0a) else { throw .own("ERR Invalid script shebang") }
        text = Array(source[end...])
        // Truncate the line, because error messages quote it.
        let line = String(decoding: source[2..<end].prefix(1_024), as: UTF8.self)
        engine = line.prefix { !$0.isWhitespace }
        options = line.dropFirst(engine.count).split(whereSeparator: \.isWhitespace)[...]
    }

    /// Parses the flags in a script's shebang line.
    func flags() throws(RESPError) -> ScriptFlags {
        guard engine == "lua" else {
            throw .own("ERR Unexpected engine in script shebang: \(engine.isEmpty ? "#!" : engine)")
        }
        var flags = ScriptFlags()
        for option in options {
            guard option.hasPrefix("flags=") else { throw .own("ERR Unknown lua shebang option: \(option)") }
            let names = option.dropFirst("flags=".count)
            if names.isEmpty { continue }
            for name in names.split(separator: ",", omittingEmptySubsequences: false) {
                guard let flag = ScriptFlags(name: name) else {
                    throw .own("ERR Unexpected flag in script shebang: \(name)")
                }
                flags.insert(flag)
            }
        }
        return flags
    }

    /// Parses the name in a library's shebang line.
    func libraryName() throws(RESPError) -> String {
        var name: String?
        for option in options {
            guard option.lowercased().hasPrefix("name=") else {
                throw .own("ERR Invalid metadata value given: \(option)")
            }
            guard name == nil else { throw .own("ERR Invalid metadata value, name argument was given multiple times") }
            let value = option.dropFirst("name=".count)
            let isQuoted = value.count > 1 && value.first == value.last && (value.first == "\"" || value.first == "'")
            name = String(isQuoted ? value.dropFirst().dropLast() : value)
        }
        guard let name else { throw .own("ERR Library name was not given") }
        guard engine.lowercased() == "lua" else { throw .own("ERR Engine '\(engine)' not found") }
        return name
    }
}

import KVClient
import KVRedisFormat

/// The data of a Kvrocks server that copying its keys does not carry over; empty for any other server.
struct KvrocksOmissions {
    private(set) var namespaces: [MissingPart] = []
    private(set) var warnings: [String] = []

    init(_ link: RedisLink) throws {
        guard try link.isKvrocks() else { return }
        // Only the default namespace gets an answer. Each name is followed by its token, which must not be shown.
        let words = try link.ask("NAMESPACE GET *").elements
        let names = stride(from: 0, to: words.count, by: 2).compactMap { words[$0].bytes }
        let reason = "each namespace needs an import with its token as the password (confirm with --partial-source)"
        namespaces = names.filter { !$0.elementsEqual("__namespace".utf8) }.map {
            MissingPart(name: "the namespace \(shownText($0))", reason: reason)
        }
        if try link.infoIfAllowed("commandstats")?.commandCalls["bitfield"] != nil {
            warnings = [
                "Kvrocks has run BITFIELD, which orders a bitmap's bits differently there; GETBIT and GET will answer "
                    + "the same after the import, but BITFIELD may not"
            ]
        }
    }
}

import KVClient
import KVRedisFormat

/// The function libraries that the masters of a source have now.
struct SourceLibraries {
    private(set) var sources: LibraryCopy.Sources = [:]
    /// The masters that have libraries, but do not show them.
    private(set) var hidden: [MissingPart] = []

    init(_ source: RedisSource) throws {
        for master in source.layout.masters { try source.links.using(master.endpoint) { try read($0) } }
    }

    private mutating func read(_ link: RedisLink) throws {
        // Kvrocks and some managed services have functions without this figure.
        let count = try link.infoIfAllowed("memory")?.number("number_of_libraries")
        guard count != 0 else { return }
        try link.request(RedisLink.encoded("FUNCTION LIST WITHCODE"))
        let reply = try link.readData()
        if case .error(let code, _) = reply, code == "ERR" || code == "NOPERM" {
            guard count != nil || code == "NOPERM" else { return }
            let reason = "the source refused FUNCTION LIST (grant the user +function|list)"
            return hidden.append(MissingPart(name: "the function libraries of \(link.endpoint)", reason: reason))
        }
        for library in try link.accepted(reply, "FUNCTION LIST").elements {
            guard let name = library[field: "library_name"]?.text, let code = library[field: "library_code"]?.bytes
            else { throw link.unexpected("an unexpected reply to FUNCTION LIST") }
            sources[name] = code
        }
    }
}

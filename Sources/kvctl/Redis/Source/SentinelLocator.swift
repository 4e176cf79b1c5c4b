import KVBase
import KVClient

/// Asks sentinels for the current address of a master.
final class SentinelLocator {
    let name: String
    private let links: RedisLinks
    /// The sentinels to ask, in order.
    private var sentinels: [Endpoint]

    /// Chooses a master from the reply to SENTINEL MASTERS, and learns the other sentinels that monitor it.
    init(_ link: RedisLink, masters: RESPValue, _ connector: RedisConnector) throws {
        let settings = connector.settings
        name = try Self.choose(settings.masterName, from: masters.elements.compactMap { $0[field: "name"]?.text })
        let others = try link.ask("SENTINEL SENTINELS", [Array(name.utf8)]).elements
        sentinels = [link.endpoint] + others.compactMap { Self.endpoint($0[field: "ip"], $0[field: "port"]) }
        links = RedisLinks { endpoint in
            let link = try connector.open(endpoint)
            // Sentinels often have no password although their masters do. If one is needed, the next command fails.
            _ = try link.tryLogin(settings.sentinelLogin ?? settings.address.login)
            return link
        }
        links.keep(link)
    }

    /// The master to import: the one that the user named, or else the only one.
    static func choose(_ wanted: String?, from names: [String]) throws -> String {
        if let name = wanted ?? (names.count == 1 ? names[0] : nil), names.contains(name) { return name }
        let known = names.isEmpty ? "no master" : names.ordered().joined(separator: ", ")
        let problem = wanted.map { "the sentinel knows no master named '\($0)'" } ?? "--from names a sentinel"
        let message = "\(problem); it monitors \(known). Choose a master with --from-master"
        throw wanted == nil ? CtlFailure.usage(message) : CtlFailure.notFound(message)
    }

    func layout() throws -> SourceLayout {
        try firstAnswer(of: &sentinels) { [links, name] sentinel in
            let words = try links.using(sentinel) {
                try $0.require("SENTINEL GET-MASTER-ADDR-BY-NAME", [Array(name.utf8)]).elements
            }
            guard let master = Self.endpoint(words.first, words.last) else {
                throw CtlFailure.outage("the sentinel at \(sentinel) no longer knows the master '\(name)'")
            }
            return SourceLayout(single: master)
        }
    }

    private static func endpoint(_ host: RESPValue?, _ port: RESPValue?) -> Endpoint? {
        guard let host = host?.text, let port = UInt16(port?.text ?? "") else { return nil }
        return Endpoint(host: host, port: Int(port))
    }
}

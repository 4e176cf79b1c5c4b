import KVBase
import KVClient

/// Lists the keys of one Redis server, database by database.
///
/// The scan has its own connection, because a cursor would be meaningless if the server restarted.
final class KeyScan {
    private static let pageKeys = 1_000

    /// The history of the data that is listed; see `RedisLink.currentHistory`.
    let history: String?
    private let link: RedisLink
    private var databases: ArraySlice<UInt64>
    private var cursor = Array("0".utf8)
    private var restarts = ScanRestarts()

    init(_ link: RedisLink, scope: ImportScope) throws {
        self.link = link
        link.socket.patience = RedisSocket.silenceMax
        history = try link.currentHistory()
        var numbers = try link.info("keyspace").databases.filter(scope.isAskedFor)
        // INFO misleads if the server ignores SELECT, or counts its keys only on demand as Kvrocks does.
        let others = try scope.onlyDatabase.map { [$0] } ?? (link.isKvrocks() ? Database.selectable : [])
        for number in others.map({ UInt64($0.number) }) where try link.select(number) { numbers.insert(number) }
        databases = numbers.ordered()[...]
    }

    /// Returns the next keys, or nil at the end; a page can be empty, and a key can come twice.
    func next() throws -> (database: UInt64, keys: [[UInt8]])? {
        guard let database = databases.first else {
            // A server that loads another master's snapshot keeps its connections, but not its keys.
            guard try link.currentHistory() != history else { return nil }
            throw CtlFailure.outage("Redis at \(link.endpoint) may have failed over during the scan; start again")
        }
        guard try link.select(database) else { throw link.unexpected("keys in a database that it refuses to select") }
        let reply = try link.require("SCAN", [cursor, Array("COUNT".utf8), Array("\(Self.pageKeys)".utf8)]).elements
        guard reply.count == 2, let next = reply[0].bytes else { throw link.unexpected("an unexpected reply to SCAN") }
        cursor = next
        try restarts.note(pageStartingWith: reply[1].elements.first?.bytes, at: link.endpoint)
        if cursor.elementsEqual("0".utf8) { (databases, restarts) = (databases.dropFirst(), ScanRestarts()) }
        return (database, reply[1].elements.compactMap(\.bytes))
    }
}

/// Stops a scan that would never end, because Kvrocks silently starts over if it has forgotten the cursor.
struct ScanRestarts {
    private static let countMax = 5

    private var first: [UInt8]?
    private var count = 0

    mutating func note(pageStartingWith name: [UInt8]?, at endpoint: Endpoint) throws {
        if name != nil, name == first { count += 1 }
        first = first ?? name
        guard count >= Self.countMax else { return }
        let problem = "\(endpoint) keeps starting a scan from the beginning"
        throw CtlFailure(.error, "source_protocol", "\(problem); stop other clients' scans, and import again")
    }
}

extension RedisSource {
    /// Lists the keys of all masters, page by page.
    func forEachPage(in scope: ImportScope, _ body: (_ database: UInt64, _ keys: [[UInt8]]) throws -> Void) throws {
        for master in layout.masters {
            let scan = try KeyScan(links.take(master.endpoint), scope: scope)
            while let (database, keys) = try scan.next() { try body(database, keys) }
        }
    }
}

import KVBase
import KVClient
import KVRedisFormat

/// Reads the keys of a Kvrocks server with ordinary commands.
///
/// Its DUMP cannot be used. It turns texts such as `007` into numbers, and refuses streams and long bitmaps.
struct KvrocksKeys {
    typealias Receiver = ([UInt8], RedisLink.KeyState) throws -> Void

    private static let pipelineKeysMax = 128

    private let link: RedisLink
    private let database: UInt64
    private let isAsking: Bool

    init(_ link: RedisLink, in database: UInt64, isAsking: Bool) {
        (self.link, self.database, self.isAsking) = (link, database, isAsking)
    }

    func read(_ names: [[UInt8]], _ receive: Receiver) throws {
        guard !isAsking else { throw CtlFailure.outage("Kvrocks at \(link.endpoint) is receiving slots") }
        for start in stride(from: 0, to: names.count, by: Self.pipelineKeysMax) {
            let keys = try describe(names[start...].prefix(Self.pipelineKeysMax), receive)
            try readStrings(keys.filter { $0.type == "string" }.map(\.key), receive)
            for (key, type) in keys where type != "string" {
                let value = KvrocksValue(key: key, typeName: type, link: link)
                try receive(key.name, .present(SourceValue(key, read: value.forEachItem)))
            }
        }
    }

    /// Finds the types and expiries of the keys that the server has, and passes the other keys to `receive`.
    private func describe(_ names: ArraySlice<[UInt8]>, _ receive: Receiver) throws -> [(key: RedisKey, type: String)] {
        let expiry = try link.expiryCommand()
        try link.request(names.flatMap { RedisLink.encoded("TYPE", [$0]) + RedisLink.encoded(expiry, [$0]) })
        let timeBase = expiry == "PTTL" ? wallClockMilliseconds() : 0
        var keys: [(key: RedisKey, type: String)] = []
        for name in names {
            let (first, second) = (try link.readValue(), try link.readValue())
            if case .error(let code, let message) = first, let redirection = Redirection(code: code, message: message) {
                try receive(name, .elsewhere(redirection))
                continue
            }
            guard let type = try link.accepted(first, "TYPE").text,
                case .integer(let time) = try link.accepted(second, expiry)
            else { throw link.unexpected("an unexpected reply to TYPE or \(expiry)") }
            if type == "none" || time == -2 {
                try receive(name, .absent)
            } else {
                let expiresAt = time < 0 ? 0 : max(1, UInt64(time) + timeBase)
                keys.append((RedisKey(name, database: database, expiresAt: expiresAt), type))
            }
        }
        return keys
    }

    private func readStrings(_ keys: [RedisKey], _ receive: Receiver) throws {
        var rest = keys[...]
        while !rest.isEmpty {
            let batch = rest.prefix(link.budget.keyCount(ofSizes: ArraySlice(repeating: nil, count: rest.count)))
            rest = rest.dropFirst(batch.count)
            try link.request(batch.flatMap { RedisLink.encoded("GET", [$0.name]) })
            var largest = 0
            for key in batch {
                let reply = try link.readData()
                largest = max(largest, reply.bytes?.count ?? 0)
                var value = KvrocksValue(key: key, typeName: "string", link: link)
                value.string = reply
                try receive(key.name, reply == .null ? .absent : .present(SourceValue(key, read: value.forEachItem)))
            }
            link.budget.notePipeline(largestReplyBytes: UInt64(largest))
        }
    }
}

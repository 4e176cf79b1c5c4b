import HTTPTypes
import Hummingbird
import KVAdminModel
import KVBase
import KVRequests
import KVService

// The routes that find the busiest and the largest keys of the whole cluster.
//
//     GET /admin/v1/hot?top=&window=
//     GET /admin/v1/big?top=&prefix=&database=&delimiter=&depth=    starts a scan
//     GET /admin/v1/big?scan=                                       continues it

extension HTTPServerContext {
    func hotKeys(_ target: Target) async throws(HTTPFailure) -> Response {
        try target.check(["top", "window"])
        var query = HotQuery()
        query.topCount = try target.number("top", in: HotQuery.topCounts) ?? query.topCount
        query.windowSeconds = try target.number("window", in: HotQuery.windowsInSeconds) ?? query.windowSeconds
        let usage = try usage()
        let report: HotKeys = try await value { usage.hotKeys(query, completion: $0) }
        return json(.ok, report: report)
    }

    func bigKeys(_ target: Target) async throws(HTTPFailure) -> Response {
        let report: BigKeys
        if let scan = target.text("scan") {
            try target.check(["scan"])
            let usage = try usage()
            report = try await value { usage.bigKeys(continuing: scan, completion: $0) }
        } else {
            let (query, usage) = (try SpaceQuery(target), try usage())
            report = try await value { usage.bigKeys(query, completion: $0) }
        }
        return json(.ok, report: report)
    }

    private func usage() throws(HTTPFailure) -> any UsageService {
        guard let usage = service.usage else {
            throw HTTPFailure(.notFound, "not_found", "this server cannot find hot or big keys")
        }
        return usage
    }
}

extension SpaceQuery {
    fileprivate init(_ target: Target) throws(HTTPFailure) {
        self.init()
        try target.check(["top", "prefix", "database", "delimiter", "depth", "scan"])
        topCount = try target.number("top", in: Self.topCounts) ?? topCount
        depth = try target.number("depth", in: Self.depths) ?? depth
        (prefix, delimiter) = (target.bytes("prefix") ?? prefix, target.bytes("delimiter") ?? delimiter)
        if let number = try target.number("database", in: 0...Database.count - 1), let database = Database(number) {
            databases = DatabaseSet(database)
        }
        guard Self.delimiterLengths.contains(delimiter.count) else {
            throw .badRequest(
                "'delimiter' has \(delimiter.count) bytes; expected 1 to \(Self.delimiterLengths.upperBound)"
            )
        }
    }
}

extension Target {
    /// Reads a number; nil if the parameter is missing.
    func number(_ name: String, in range: ClosedRange<Int>) throws(HTTPFailure) -> Int? {
        guard let text = text(name) else { return nil }
        guard let number = Int(text), range.contains(number) else {
            throw .badRequest(
                "'\(name)' is '\(text)'; expected a number from \(range.lowerBound) to \(range.upperBound)"
            )
        }
        return number
    }
}

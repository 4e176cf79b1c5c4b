import HTTPTypes
import Hummingbird
import KVBase
import KVHTTP
import KVJSON
import KVRequests
import KVService

extension Console {
    private static let browsedEntriesMax = 100

    /// `GET /v1/browse`: a page of the readable keys and folders of a database or an etcd keyspace.
    func browse(_ call: HTTPCall) async throws -> Response {
        let target = call.target
        try target.check(["database", "keyspace", "prefix", "delimiter", "type", "start", "limit"])
        guard let database = Int(target.text("database") ?? "0").flatMap({ Database($0) }), database != .system else {
            throw ServiceError.invalid("database", target.text("database"), expected: "0 to \(Database.count - 1)")
        }
        var listing = try Self.listing(target)
        if let number = try target.keyspace() {
            let browser = try await browser(ofKeyspace: number, as: "scan", call)
            while let request = listing.request { listing.take(try await browser.scan(request)) }
        } else {
            while let request = listing.request {
                let page = try await awaitResult { call.service.scan(request, in: database, completion: $0) }
                listing.take(page)
                page.charge?.end()
            }
        }
        return .json { json in
            json.field("entries", objects: listing.entries) { json, entry in
                switch entry {
                case .key(let row):
                    json.bytes("key", row.key)
                    json.field("type", row.type.name)
                    if row.expiresAt != 0 { json.field("expiresAt", row.expiresAt) }
                case .folder(let name, let count, let isExact):
                    json.bytes("folder", name)
                    json.field("count", count)
                    json.field("exact", isExact)
                }
            }
            json.field("examined", listing.examinedCount)
            if let next = listing.next { json.field("next", Base64.encode(next)) }
        }
    }

    private static func listing(_ target: Target) throws(HTTPFailure) -> FolderListing {
        let type = ValueType.allCases.first { $0.name == target.text("type") }
        if let given = target.text("type"), type == nil {
            let known = ValueType.allCases.map(\.name).joined(separator: ", ")
            throw .badRequest("'type' is '\(given)'; expected one of \(known)")
        }
        guard let limit = Int(target.text("limit") ?? "50"), (1...browsedEntriesMax).contains(limit) else {
            throw .badRequest("'limit' is '\(target.text("limit") ?? "")'; expected 1 to \(browsedEntriesMax)")
        }
        return FolderListing(
            prefix: target.bytes("prefix") ?? [],
            delimiter: target.bytes("delimiter") ?? [],
            type: type,
            start: target.bytes("start") ?? [],
            limit: limit
        )
    }
}

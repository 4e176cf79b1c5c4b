import Hummingbird
import KVJSON
import KVRequests

extension HTTPCall {
    /// `GET /v1/kv`: a page of keys in order.
    func scan() async throws(HTTPFailure) -> Response {
        try target.check(["prefix", "start", "end", "limit", "cursor", "keys_only", "reverse", "consistency"])
        var request = ScanRequest(limit: settings.pageLimitDefault)
        request.prefix = target.bytes("prefix") ?? []
        request.start = target.bytes("start") ?? []
        request.end = target.bytes("end")
        request.keysOnly = try target.flag("keys_only")
        request.isReversed = try target.flag("reverse")
        request.consistency = try consistency(target)
        if let text = target.text("limit") {
            guard let limit = Int(text), limit >= 1, limit <= settings.pageLimitMax else {
                throw .badRequest("'limit' is '\(text)'; expected 1 to \(settings.pageLimitMax)")
            }
            request.limit = limit
        }
        let cursor = try cursor(&request)
        let asked = request
        // Only the first page has a change stream position. A stream that started at a later page's position would miss
        // changes to keys that were already listed.
        let position = try await serve { service throws(ServiceError) in
            cursor == nil ? try await service.listingPosition(asked.consistency) : nil
        }
        let page = try await serve { service throws(ServiceError) in try await service.scan(asked) }
        defer { page.charge?.end() }
        var next: ScanCursor?
        if page.hasMore {
            if let last = page.rows.last {
                next = ScanCursor(isReversed: asked.isReversed, isInclusive: false, key: last.key)
            } else {
                // The page is empty, so the next one starts at the same position.
                next = cursor ?? ScanCursor(isReversed: asked.isReversed, isInclusive: true, key: asked.start)
            }
        }
        return response(page, next, position, asked)
    }

    /// Narrows the request to the keys after the cursor.
    private func cursor(_ request: inout ScanRequest) throws(HTTPFailure) -> ScanCursor? {
        guard let text = target.text("cursor") else { return nil }
        guard let cursor = ScanCursor(text) else {
            throw .badRequest("'cursor' is invalid; pass the cursor of the previous page unchanged")
        }
        guard cursor.isReversed == request.isReversed else {
            throw .badRequest("the cursor belongs to a scan in the opposite direction")
        }
        if cursor.isReversed {
            if !cursor.isInclusive { request.end = cursor.key }
        } else {
            request.start = cursor.isInclusive ? cursor.key : cursor.key + [0]
        }
        return cursor
    }

    private func response(
        _ page: ScanPage,
        _ next: ScanCursor?,
        _ position: ChangePosition?,
        _ request: ScanRequest
    ) -> Response {
        .json {
            $0.key("items")
            $0.array(page.rows) { json, row in
                json.object {
                    $0.bytes("key", row.key)
                    if row.type != .string {
                        $0.field("type", row.type.name)
                    } else if row.omittedValueBytes > 0 {
                        // Without a type that they refuse, older clients would export or mirror an empty string.
                        $0.field("type", "longString")
                        $0.field("omittedValueBytes", row.omittedValueBytes)
                    } else if !request.keysOnly {
                        $0.bytes("value", row.value)
                    }
                    $0.field("version", String(row.version))
                    if row.expiresAt != 0 { $0.field("expiresAt", row.expiresAt) }
                }
            }
            $0.field("hasMore", page.hasMore)
            if let next { $0.field("cursor", next.text) } else { $0.null("cursor") }
            if let position { $0.field("position", position.text) }
        }
    }
}

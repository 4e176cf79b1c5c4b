import HTTPTypes
import Hummingbird
import KVBase
import KVJSON
import KVRequests
import KVService
import NIOCore

// The change stream. docs/use/changes.md
//
//     GET    /v1/changes?prefix=&key=&from=      server-sent events
//     GET    /v1/changes/page?…&limit=&wait=     one page as JSON

extension HTTPCall {
    func streamChanges() async throws(HTTPFailure) -> Response {
        try target.check(ChangeQuery.parameters)
        let query = try ChangeQuery(target, lastEventID: request.headers[.lastEventID])
        let follower = ChangeFollower(service, query)
        let first: Result<ChangePage, ChangeFailure>
        do throws(ChangeFailure) {
            first = .success(try await follower.next())
        } catch {
            // These errors are sent as events, because after an HTTP error a browser's EventSource neither shows the
            // body nor reconnects.
            guard error.error.isRetryable || error.error.code == .compacted else { throw HTTPFailure(error) }
            first = .failure(error)
        }
        let stream = EventStream(
            follower,
            from: query.start,
            first: first,
            connection: await ChangeConnection.of(channel),
            requestID: requestID,
            metrics: server.metrics
        )
        return stream.response
    }

    func pollChanges() async throws(HTTPFailure) -> Response {
        try target.check(ChangeQuery.parameters.union(["limit", "wait"]))
        var query = try ChangeQuery(target, lastEventID: nil)
        if let text = target.text("limit") {
            guard let limit = Int(text), (1...ChangeLimits.pageEventsMax).contains(limit) else {
                throw .badRequest("'limit' is '\(text)'; expected 1 to \(ChangeLimits.pageEventsMax)")
            }
            query.limit = limit
        }
        let wait = try target.milliseconds("wait") ?? 0
        guard wait <= ChangeLimits.waitMillisecondsMax else {
            throw .badRequest("'wait' is over one minute; to wait longer, ask again or use GET /v1/changes")
        }
        let follower = ChangeFollower(service, query)
        await ChangeConnection.of(channel)?.serve(follower, isStream: false)
        let page: ChangePage
        do throws(ChangeFailure) {
            page = try await follower.poll(waitMilliseconds: wait)
        } catch {
            throw HTTPFailure(error)
        }
        return .json {
            $0.field("events", objects: page.events) { $1.writeFields(to: &$0) }
            page.writeProgress(page.position.text, to: &$0)
        }
    }
}

extension ChangeQuery {
    fileprivate static let parameters: Set = ["prefix", "key", "from", "keys_only", "database"]

    /// Parses the parameters common to `/v1/changes` and `/v1/changes/page`.
    init(_ target: Target, lastEventID: String?) throws(HTTPFailure) {
        let key = target.bytes("key")
        guard key != [] else { throw .badRequest("'key' is empty; leave it out to watch all keys") }
        var databases = DatabaseSet(.first)
        if let text = target.text("database") {
            guard let chosen = text == "all" ? .all : Int(text).flatMap({ Database($0) }).map({ DatabaseSet($0) })
            else { throw .badRequest("'database' is '\(text)'; expected 0 to \(Database.count - 1), or all") }
            databases = chosen
        }
        let filter = ChangeFilter(
            keys: key.map { [$0] } ?? [],
            prefixes: target.bytes("prefix").map { [$0] } ?? [],
            databases: databases
        )
        self.init(filter, wantsValues: !(try target.flag("keys_only")))
        // `Last-Event-ID` overrides `from`, because a browser reconnects with the original URL.
        guard let text = lastEventID?.isEmpty == false ? lastEventID : target.text("from") else { return }
        do throws(ServiceError) { start = try Start(parsing: text) } catch { throw HTTPFailure(error) }
    }
}

extension HTTPField.Name {
    static let lastEventID = field("last-event-id")
}

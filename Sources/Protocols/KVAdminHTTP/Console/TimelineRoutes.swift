import HTTPTypes
import Hummingbird
import KVAccess
import KVBase
import KVHTTP
import KVJSON
import KVService

// The routes for the cluster's recent past. docs/formats/console.md
//
//     GET /v1/traffic?since=         requests, failures and latencies of the last hour
//     GET /v1/events?kind=&limit=    elections, moves, members, alarms and administrators' changes

extension Console {
    func traffic(_ call: HTTPCall) async throws -> Response {
        try call.target.check(["since"])
        let since = UInt64(try call.target.number("since", in: 0...(1 << 53 - 1)) ?? 0)
        let timeline = try overviewService().timelineService
        let samples = await awaitValue { timeline.traffic(since: since, completion: $0) }
        return .json { json in
            json.field("intervalMs", TrafficSample.intervalMilliseconds)
            json.field("latencyBoundsUs", numbers: Distribution.latencyBounds.map { $0 / 1_000 })
            json.field("intervals", objects: samples) { json, sample in
                json.field("endsAtMs", sample.endsAt)
                json.field("requests", sample.requests)
                json.field("failures", sample.failures)
                json.field("latency", numbers: sample.latencyCounts)
            }
        }
    }

    func events(_ call: HTTPCall) async throws -> Response {
        try call.target.check(["kind", "limit"])
        let kind = call.target.text("kind").flatMap(TimelineEvent.Kind.init)
        if let given = call.target.text("kind"), kind == nil {
            let known = TimelineEvent.Kind.allCases.map(\.rawValue).joined(separator: ", ")
            throw HTTPFailure.badRequest("'kind' is '\(given)'; expected one of \(known)")
        }
        let limit = try call.target.number("limit", in: 1...1_000_000) ?? .max
        let all = await awaitValue(try overviewService().timelineService.events)
        // Administrators' changes name users, key prefixes and settings.
        let isAdministrator = call.session?.isAdministrator == true
        let shown = all.filter { (isAdministrator || $0.kind != .admin) && $0.kind == kind ?? $0.kind }
        return .json { json in
            json.field("events", objects: Array(shown.prefix(limit))) { json, event in
                json.field("atMs", event.time)
                json.field("kind", event.kind.rawValue)
                json.field("node", event.node.description)
                json.field("problem", event.isProblem)
                json.field("text", event.text)
            }
        }
    }
}

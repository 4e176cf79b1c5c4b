import HTTPTypes
import Hummingbird
import KVAccess
import KVBase
import KVJSON
import KVService

// The routes for the cluster's recent past. docs/formats/console.md
//
//     GET /v1/traffic?since=         requests, failures and latencies of the last hour
//     GET /v1/events?kind=&limit=    elections, moves, members, alarms and administrators' changes

extension HTTPServerContext {
    func traffic(_ target: Target) async throws(HTTPFailure) -> Response {
        try target.check(["since"])
        let since = UInt64(try target.number("since", in: 0...(1 << 53 - 1)) ?? 0)
        let timeline = try overviewService().timelineService
        let samples = await withCheckedContinuation { next in
            timeline.traffic(since: since) { next.resume(returning: $0) }
        }
        var text = JSONText()
        text.object { json in
            json.field("intervalMs", TrafficSample.intervalMilliseconds)
            json.field("latencyBoundsUs", numbers: Distribution.latencyBounds.map { $0 / 1_000 })
            json.field("intervals", objects: samples) { json, sample in
                json.field("endsAtMs", sample.endsAt)
                json.field("requests", sample.requests)
                json.field("failures", sample.failures)
                json.field("latency", numbers: sample.latencyCounts)
            }
        }
        return json(.ok, text)
    }

    func events(_ target: Target) async throws(HTTPFailure) -> Response {
        try target.check(["kind", "limit"])
        let kind = target.text("kind").flatMap(TimelineEvent.Kind.init)
        if let given = target.text("kind"), kind == nil {
            let known = TimelineEvent.Kind.allCases.map(\.rawValue).joined(separator: ", ")
            throw .badRequest("'kind' is '\(given)'; expected one of \(known)")
        }
        let limit = try target.number("limit", in: 1...1_000_000) ?? .max
        let timeline = try overviewService().timelineService
        let all = await withCheckedContinuation { next in timeline.events { next.resume(returning: $0) } }
        // Administrators' changes name users, key prefixes and settings.
        let isAdministrator = (service as? ClientSession)?.isAdministrator == true
        let shown = all.filter { (isAdministrator || $0.kind != .admin) && $0.kind == kind ?? $0.kind }
        var text = JSONText()
        text.object { json in
            json.field("events", objects: Array(shown.prefix(limit))) { json, event in
                json.field("atMs", event.time)
                json.field("kind", event.kind.rawValue)
                json.field("node", event.node.description)
                json.field("problem", event.isProblem)
                json.field("text", event.text)
            }
        }
        return json(.ok, text)
    }
}

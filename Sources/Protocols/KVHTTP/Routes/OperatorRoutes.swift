import HTTPTypes
import Hummingbird
import KVAccess
import KVAdminModel
import KVBase
import KVJSON
import KVListening
import KVRequests
import KVService
import KVTelemetry
import Logging

// The routes that concern only this process: its log level, slow requests, settings and compaction.
//
//     GET    /admin/v1/config                        every setting with its source; none is a secret
//     PUT    /admin/v1/config?name=&value=&persist=  changes a setting until the process ends, or for the cluster
//     DELETE /admin/v1/config?name=&persist=         undoes such a change
//     POST   /admin/v1/compact?shard=                rewrites this node's own tablets; answered when that is done

extension HTTPServerContext {
    /// Runs an operator route; nil if the path does not match one.
    func operatorRoute(
        _ path: Substring,
        _ method: HTTPRequest.Method,
        _ target: Target,
        _ endpoint: inout Endpoint
    ) async throws(HTTPFailure) -> Response? {
        switch String(path) {
        case Endpoint.logLevel.rawValue:
            endpoint = .logLevel
            return try logLevel(method, target)
        case Endpoint.slowRequests.rawValue:
            endpoint = .slowRequests
            guard method == .get else { throw notAllowed("GET") }
            return try await slowRequests(target)
        case Endpoint.config.rawValue:
            endpoint = .config
            return try await config(method, target)
        case Endpoint.compact.rawValue:
            endpoint = .compact
            guard method == .post else { throw notAllowed("POST") }
            return try await compact(target)
        default: return nil
        }
    }

    /// `GET` shows the level, `PUT ?level=debug` changes it until the process ends.
    private func logLevel(_ method: HTTPRequest.Method, _ target: Target) throws(HTTPFailure) -> Response {
        switch method {
        case .get: try target.check([])
        case .put:
            try target.check(["level"])
            let given = target.text("level") ?? ""
            guard let level = Logger.Level(rawValue: given) else {
                let known = Logger.Level.allCases.map(\.rawValue).joined(separator: ", ")
                throw .badRequest("'level' is '\(given)'; expected one of \(known)")
            }
            LogLevelControl.shared.level = level
            logger.log(level: level, "log level changed", metadata: ["level": "\(level)"])
        default: throw notAllowed("GET, PUT")
        }
        var json = JSONText()
        json.object { $0.field("level", LogLevelControl.shared.level.rawValue) }
        return self.json(.ok, json.text)
    }

    private func config(_ method: HTTPRequest.Method, _ target: Target) async throws(HTTPFailure) -> Response {
        guard let operations else {
            throw HTTPFailure(.notFound, "not_found", "this server does not expose its settings")
        }
        let shown: [NodeSetting]
        switch method {
        case .get:
            try target.check([])
            shown = operations.settings
        case .put, .delete:
            try target.check(method == .put ? ["name", "value", "persist"] : ["name", "persist"])
            let (value, persists) = (target.text("value"), try target.flag("persist"))
            guard let name = target.text("name"), value != nil || method == .delete else {
                throw .badRequest(method == .put ? "'name' and 'value' are required" : "'name' is required")
            }
            do throws(ServiceError) {
                if persists {
                    shown = [try await operations.storeSetting(name, as: value)]
                } else {
                    shown = [try operations.changeSetting(name, to: value)]
                }
            } catch {
                throw HTTPFailure(error)
            }
        default: throw notAllowed("GET, PUT, DELETE")
        }
        return json(.ok, fields: ["settings": shown])
    }

    private func compact(_ target: Target) async throws(HTTPFailure) -> Response {
        guard let operations else {
            throw HTTPFailure(.notFound, "not_found", "this server does not support compaction")
        }
        try target.check(["shard"])
        let shard = try target.text("shard").map { text throws(HTTPFailure) in
            guard let number = UInt32(text) else {
                throw HTTPFailure.badRequest("'shard' is '\(text)'; expected a number")
            }
            return ShardID(number)
        }
        let compacted = try await value { operations.compact(shard, completion: $0) }
        return json(.ok, fields: ["shards": compacted])
    }

    /// The newest slow requests of this node, newest first; times in microseconds.
    private func slowRequests(_ target: Target) async throws(HTTPFailure) -> Response {
        try target.check(["limit"])
        let limit = target.text("limit").map { Int($0) ?? -1 } ?? 128
        guard (0...128).contains(limit) else { throw .badRequest("'limit' must be a number from 0 to 128") }
        let requests = await service.slowRequests().prefix(limit)
        return json(.ok, fields: ["slowRequests": requests.map(\.report)])
    }

    /// Adds a data request to the slow log if the request was slow.
    ///
    /// Requests to `/v1/commands` are skipped, because that route reports each command separately.
    func noteIfSlow(
        _ method: HTTPRequest.Method,
        _ endpoint: Endpoint,
        _ session: ClientSession,
        _ nanoseconds: UInt64,
        key: @autoclosure () -> KeyStart? = nil
    ) {
        guard settings.slowNanoseconds > 0, nanoseconds >= settings.slowNanoseconds else { return }
        switch endpoint {
        case .key, .increment, .scan, .collection, .collectionByQuery, .batch, .session, .query:
            session.noteSlow(.http, "\(method) \(endpoint.rawValue)", key: key(), nanoseconds: nanoseconds)
        default: break
        }
    }

    /// Logs slow requests and internal errors with their request id.
    func logIfNotable(
        _ method: HTTPRequest.Method,
        _ endpoint: Endpoint,
        _ status: HTTPResponse.Status,
        _ requestID: String,
        _ nanoseconds: UInt64
    ) {
        // A stream and a long poll are slow on purpose.
        let waits = endpoint == .changes || endpoint == .changePage
        let isSlow = !waits && settings.slowNanoseconds > 0 && nanoseconds >= settings.slowNanoseconds
        let isBroken = status.code == 500
        guard isBroken || logger.logLevel <= .debug || isSlow && settings.live.slowLines.admit() else { return }
        var metadata = Logger.Metadata.keys([.requestID: requestID])
        metadata["method"] = "\(method)"
        metadata["endpoint"] = "\(endpoint.rawValue)"
        metadata["status"] = "\(status.code)"
        metadata["total_us"] = "\(nanoseconds / 1_000)"
        if isBroken {
            logger.error("request failed", metadata: metadata)
        } else if isSlow {
            logger.notice("slow HTTP request", metadata: metadata)
        } else {
            logger.debug("request", metadata: metadata)
        }
    }
}

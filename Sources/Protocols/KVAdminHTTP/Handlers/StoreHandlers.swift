import KVAdminModel
import KVBase
import KVRequests
import KVService
import KVTelemetry
import Logging

/// The handlers that need only the call's `service`, or the process's log.
struct StoreHandlers {
    let logger: Logger

    var all: [AdminHandler] {
        [
            AdminHandler(\.node.logLevel) { _ in LogLevelControl.shared.level.rawValue },
            AdminHandler(\.node.setLogLevel, setLogLevel),
            AdminHandler(\.node.slowRequests, slowRequests),
            AdminHandler(\.node.digest) { try await $0.service.digest().map(\.report) },
            AdminHandler(\.data.hotKeys, hotKeys),
            AdminHandler(\.data.bigKeys, checksQuery: true, bigKeys),
            AdminHandler(\.data.changeStatus) { try await awaitResult($0.service.changeStatus) },
            AdminHandler(\.data.keepChanges, keepChanges),
            AdminHandler(\.data.turnChangesOff) { call in
                try await awaitResult { call.service.keepChanges(nil, completion: $0) }
            },
        ]
    }

    private func setLogLevel(_ call: any AdminCall) throws -> String {
        let given = call.query.text("level") ?? ""
        guard let level = Logger.Level(rawValue: given) else {
            let known = Logger.Level.allCases.map(\.rawValue).joined(separator: ", ")
            throw ServiceError.invalid("level", given, expected: "one of \(known)")
        }
        LogLevelControl.shared.level = level
        logger.log(level: level, "log level changed", metadata: ["level": "\(level)"])
        return LogLevelControl.shared.level.rawValue
    }

    private func slowRequests(_ call: any AdminCall) async throws -> [SlowRequest] {
        let limit = call.query.text("limit").map { Int($0) ?? -1 } ?? 128
        guard (0...128).contains(limit) else {
            throw ServiceError(.badRequest, "'limit' must be a number from 0 to 128")
        }
        return await call.service.slowRequests().prefix(limit).map(\.report)
    }

    private func keepChanges(_ call: any AdminCall) async throws -> ChangeStatus {
        var retention = ChangeRetention.standard
        retention.milliseconds = try call.query.milliseconds("time") ?? retention.milliseconds
        if let text = call.query.text("bytes") {
            guard let bytes = Int64(text), bytes > 0 else {
                throw ServiceError.invalid("bytes", text, expected: "a positive number of bytes, such as 1073741824")
            }
            retention.bytes = UInt64(bytes)
        }
        return try await awaitResult { call.service.keepChanges(retention, completion: $0) }
    }

    private func hotKeys(_ call: any AdminCall) async throws -> HotKeys {
        var query = HotQuery()
        query.topCount = try call.query.number("top", in: HotQuery.topCounts) ?? query.topCount
        query.windowSeconds = try call.query.number("window", in: HotQuery.windowsInSeconds) ?? query.windowSeconds
        let usage = try usage(call)
        return try await awaitResult { usage.hotKeys(query, completion: $0) }
    }

    private func bigKeys(_ call: any AdminCall) async throws -> BigKeys {
        let scan = call.query.text("scan")
        try call.query.check(scan == nil ? AdminOperations.table.data.bigKeys.parameters : ["scan"])
        let (query, usage) = (try SpaceQuery(call.query), try usage(call))
        if let scan { return try await awaitResult { usage.bigKeys(continuing: scan, completion: $0) } }
        return try await awaitResult { usage.bigKeys(query, completion: $0) }
    }

    private func usage(_ call: any AdminCall) throws(ServiceError) -> any UsageService {
        if let usage = call.service.usage { return usage }
        throw ServiceError(.notFound, "this server cannot find hot or big keys")
    }
}

extension SpaceQuery {
    fileprivate init(_ query: any QueryParameters) throws(ServiceError) {
        self.init()
        topCount = try query.number("top", in: Self.topCounts) ?? topCount
        depth = try query.number("depth", in: Self.depths) ?? depth
        (prefix, delimiter) = (query.bytes("prefix") ?? prefix, query.bytes("delimiter") ?? delimiter)
        if let number = try query.number("database", in: 0...Database.count - 1), let database = Database(number) {
            databases = DatabaseSet(database)
        }
        guard Self.delimiterLengths.contains(delimiter.count) else {
            let text = "'delimiter' has \(delimiter.count) bytes; expected 1 to \(Self.delimiterLengths.upperBound)"
            throw ServiceError(.badRequest, text)
        }
    }
}

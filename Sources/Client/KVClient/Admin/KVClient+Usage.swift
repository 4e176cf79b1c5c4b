/// Selects the keys that `KVClient.bigKeys` measures, and says how to group them by prefix.
public struct BigKeysQuery: Sendable, Equatable {
    /// Only keys whose names start with these bytes are measured.
    public var prefix: [UInt8]
    /// The only database to measure; nil for all.
    public var database: Int?
    /// The 1 to 16 bytes that separate the parts of a name.
    public var delimiter: [UInt8]
    /// How many parts after `prefix` name a group, from 1 to 16.
    public var depth: Int
    /// How many keys and prefixes to list, from 1 to 100.
    public var top: Int

    /// Creates a query, by default for all keys, grouped by the text up to their first colon.
    public init(
        prefix: [UInt8] = [],
        database: Int? = nil,
        delimiter: [UInt8] = Array(":".utf8),
        depth: Int = 1,
        top: Int = 10
    ) {
        (self.prefix, self.database, self.delimiter) = (prefix, database, delimiter)
        (self.depth, self.top) = (depth, top)
    }
}

extension KVClient {
    /// Estimates the busiest keys, slots, shards and clients of the whole cluster; for administrators.
    ///
    /// - Parameters:
    ///   - top: How many entries of each kind to list, from 1 to 100.
    ///   - windowSeconds: How far to look back, from 1 to 60.
    /// - Returns: the estimates, which omit the clients of any `missingNodes`.
    /// - Throws: `ClientError` if no node answers.
    public func hotKeys(top: Int = 10, windowSeconds: Int = 10) async throws(ClientError) -> HotKeys {
        let request = AdminRequest(\.data.hotKeys, query: ["top": top, "window": windowSeconds])
        return try await askAnyNode(request)
    }

    /// Finds the largest keys and the space by prefix; for administrators.
    ///
    /// The nodes read all matching data at low priority, and stop if the task is cancelled.
    ///
    /// - Parameters:
    ///   - query: The keys to measure.
    ///   - progress: Receives the results so far, about once a second.
    /// - Returns: the final results, which are incomplete if there are `missingShards`.
    /// - Throws: `ClientError` if no node answers, or if the node that runs the scan stops.
    public func bigKeys(
        _ query: BigKeysQuery = BigKeysQuery(),
        progress: (BigKeys) -> Void = { _ in }
    ) async throws(ClientError) -> BigKeys {
        let parameters: KeyValuePairs<String, Any?> = [
            "top": query.top, "depth": query.depth, "prefix": query.prefix, "delimiter": query.delimiter,
            "database": query.database,
        ]
        var request = AdminRequest(\.data.bigKeys, query: parameters)
        // Retry after a timeout, so that one slow answer from a busy cluster does not waste a long scan. A missed
        // answer loses nothing, because every answer has all results so far.
        var retriesLeft = 0
        while !Task.isCancelled {
            let report: BigKeys
            do throws(ClientError) {
                report = try await askAnyNode(request)
            } catch {
                guard case .timedOut = error, retriesLeft > 0 else { throw error }
                retriesLeft -= 1
                continue
            }
            retriesLeft = 5
            if report.isFinished { return report }
            progress(report)
            request = AdminRequest(\.data.bigKeys, query: ["scan": report.scan])
        }
        throw .closed
    }

    /// Returns the first answer, and skips nodes that are down.
    private func askAnyNode<Value>(_ request: AdminRequest<Value>) async throws(ClientError) -> Value {
        // A node may take two seconds to answer, because it waits for the other nodes.
        let limit = max(configuration.requestTimeout, .seconds(3))
        var failure = ClientError.noHTTPEndpoint
        for endpoint in http.ordered(configuration.httpEndpoints) {
            do throws(ClientError) {
                return try await ask(request, at: endpoint, within: limit)
            } catch {
                if case .httpStatus(400, _) = error { throw error }
                if error.isAboutLogin { throw error }
                failure = failure.orBetter(error)
            }
        }
        throw failure
    }
}

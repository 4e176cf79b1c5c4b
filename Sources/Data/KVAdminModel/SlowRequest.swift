package import KVBase

/// An entry in a node's log of slow requests.
public struct SlowRequest: Codable, Sendable {
    /// The request's id, which is unique within one run of one node.
    public let id: String
    /// The time at which the request was answered, in milliseconds since 1970.
    public let finishedAtMs: UInt64
    /// The name of the operation.
    public let operation: String
    /// `resp`, `http` or `grpc`; nil if `command` is nil.
    public let transport: String?
    /// The client's command, route or method; nil if the node saw only a forwarded request.
    public let command: String?
    /// The client's user; nil if `command` is nil.
    public let user: String?
    /// The key, truncated if it is long, with unprintable bytes escaped.
    public let key: String
    /// The request's group; empty if unknown.
    public let group: String
    /// The request's shard; empty if unknown.
    public let shard: String
    /// How many requests were batched into the same log entry or read round.
    public let requests: UInt64
    /// The total duration of the request, in microseconds.
    public let totalUs: UInt64
    /// Where the time went, in microseconds: queue, propose, sync, replicate, apply; empty if unknown.
    ///
    /// A request that waited for a transaction across groups also has the stage `lock`.
    public let stagesUs: [String: UInt64]
    /// The index of the request's log entry, which nodes send but clients do not decode.
    private var index: LogIndex = 0
    /// The keys of `stagesUs` in chronological order.
    private var stageNames: [String] = []

    private enum CodingKeys: String, CodingKey {
        case id, finishedAtMs, operation, transport, command, user, key, group, shard, requests, totalUs, stagesUs
    }

    package init(
        id: String,
        finishedAtMs: UInt64,
        operation: String,
        transport: String?,
        command: String?,
        user: String?,
        key: String,
        group: String,
        shard: String,
        index: LogIndex,
        requests: UInt64,
        totalUs: UInt64,
        stagesUs: [(String, UInt64)]
    ) {
        self.id = id
        self.finishedAtMs = finishedAtMs
        self.operation = operation
        self.transport = transport
        self.command = command
        self.user = user
        self.key = key
        self.group = group
        self.shard = shard
        self.requests = requests
        self.totalUs = totalUs
        self.stagesUs = Dictionary(uniqueKeysWithValues: stagesUs)
        self.index = index
        self.stageNames = stagesUs.map(\.0)
    }
}

extension SlowRequest: CustomResponse {
    func adjust(_ fields: inout ResponseFields) {
        fields.omitNulls()
        fields.insert("index", index, after: "shard")
        fields.omit("stagesUs")
        fields.insert("stagesUs", ResponseFields(stageNames.map { ($0, stagesUs[$0]) }), after: "totalUs")
    }
}

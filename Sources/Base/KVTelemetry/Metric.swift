import KVBase

package struct LabelName: Hashable, Sendable, RawRepresentable {
    /// The name as it is exposed.
    package let rawValue: String
    package init(rawValue: String) { self.rawValue = rawValue }
    package init(_ rawValue: String) { self.rawValue = rawValue }

    /// The protocol, such as `resp`, `http` or `grpc`.
    package static let transport = LabelName("transport")
    /// The requested operation, such as `get` or `set`.
    package static let operation = LabelName("operation")
    /// How the operation ended.
    package static let outcome = LabelName("outcome")
    package static let method = LabelName("method")
    /// The route's pattern, which never includes a client's key.
    package static let endpoint = LabelName("endpoint")
    package static let code = LabelName("code")
    package static let group = LabelName("group")
    /// The number of a thread that does work for Raft groups.
    package static let loop = LabelName("loop")
    package static let shard = LabelName("shard")
    /// Another node.
    package static let peer = LabelName("peer")
    /// A level of an LSM tree.
    package static let level = LabelName("level")
    /// A stage of processing, such as `sync` or `commit`.
    package static let stage = LabelName("stage")
    /// Why something was refused.
    package static let reason = LabelName("reason")
    package static let queue = LabelName("queue")
    /// A goal of the placement driver.
    package static let goal = LabelName("goal")
    /// The type of a key's value.
    package static let type = LabelName("type")
    /// The databases under one eviction rule: `general`, or one database such as `db1`.
    package static let scope = LabelName("scope")
    package static let alarm = LabelName("alarm")
    /// The role of a disk: `data` or `log`.
    package static let place = LabelName("place")
    package static let version = LabelName("version")
}

package struct Metric: Hashable, Sendable {
    package enum Kind: Hashable, Sendable {
        /// Only grows.
        case counter
        /// Goes up and down.
        case gauge
        /// Counts observations in buckets.
        ///
        /// `bounds` holds the buckets' upper bounds in ascending order, in the metric's unit.
        case histogram(bounds: [Double])
    }

    /// The unit, exposed as `# UNIT`.
    package enum Unit: String, Sendable {
        case none = ""
        case seconds
        case bytes
    }

    /// The metric's full name in a scrape, including the unit suffix and any `_total` suffix.
    package let name: String
    package let kind: Kind
    package let unit: Unit
    /// One sentence, exposed as `# HELP`.
    package let help: String
    /// The labels, in the order in which their values are given.
    package let labels: [LabelName]

    package init(_ name: String, _ kind: Kind, _ unit: Unit = .none, labels: [LabelName] = [], help: String) {
        self.name = name
        self.kind = kind
        self.unit = unit
        self.labels = labels
        self.help = help
    }

    /// The bounds of `Distribution.latency` in seconds, 50 µs … 10 s.
    package static let latencyBounds: [Double] = Distribution.latencyBounds.map { Double($0) / 1e9 }
    /// Upper bounds for batch sizes, 1 … 4,096.
    package static let countBounds: [Double] = Distribution.countBounds.map { Double($0) }
}

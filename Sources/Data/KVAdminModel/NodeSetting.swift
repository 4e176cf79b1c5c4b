/// A setting of a running node.
public struct NodeSetting: Codable, Sendable, Equatable {
    /// The setting's dotted path, such as `logging.level`.
    public let name: String
    /// The value as written on a command line; nil if the setting is unset and has no default.
    public let value: String?
    /// Where the value comes from.
    public let origin: String
    /// Whether the setting can be changed while the node is running.
    public let live: Bool
    /// The value that the cluster stores for all nodes, whether or not this node uses it; nil if there is none.
    public let stored: String?
    /// Why this node cannot use the stored value; nil if it can.
    public let problem: String?

    package init(
        name: String,
        value: String?,
        origin: String,
        live: Bool,
        stored: String? = nil,
        problem: String? = nil
    ) {
        self.name = name
        self.value = value
        self.origin = origin
        self.live = live
        self.stored = stored
        self.problem = problem
    }
}

extension NodeSetting: CustomResponse {
    func adjust(_ fields: inout ResponseFields) {
        if stored == nil { fields.omit("stored") }
        if problem == nil { fields.omit("problem") }
    }
}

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

    package init(name: String, value: String?, origin: String, live: Bool) {
        self.name = name
        self.value = value
        self.origin = origin
        self.live = live
    }
}

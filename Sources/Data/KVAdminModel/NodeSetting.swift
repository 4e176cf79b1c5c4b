/// A setting of a running node.
public struct NodeSetting: Codable, Sendable, Equatable {
    /// Its keys from the root, joined by dots.
    public let name: String
    /// What it is; nil where nobody set it and there is no default.
    public let value: String?
    /// Where the value comes from.
    public let origin: String
    /// Whether it can change while the node runs.
    public let live: Bool

    package init(name: String, value: String?, origin: String, live: Bool) {
        self.name = name
        self.value = value
        self.origin = origin
        self.live = live
    }
}

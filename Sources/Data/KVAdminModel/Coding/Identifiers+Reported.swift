// The model holds ids as decimal strings, as the JSON and the client's API do.

extension RawRepresentable where RawValue: FixedWidthInteger {
    /// Converts an id in a report back to a `NodeID`, `GroupID`, `ShardID` or `ReplicaID`.
    ///
    /// The report must have been built from typed ids in this process. Never pass text from the network.
    package init(reported text: String) {
        guard let id = RawValue(text).flatMap(Self.init(rawValue:)) else {
            preconditionFailure("'\(text)' is not an id")
        }
        self = id
    }
}

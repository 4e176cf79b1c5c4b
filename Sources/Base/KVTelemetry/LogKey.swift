package import Logging

/// The keys of log metadata.
///
/// Each key is spelled in only one place, so a search of the logs finds every line that uses it.
package enum LogKey: String, CaseIterable, Sendable {
    /// The action in an audit line.
    case action
    /// An address that is listened on or connected to.
    case address
    /// A client's number, as CLIENT LIST shows it.
    case client
    case error
    case group
    /// A log index.
    case index
    /// This node.
    case node
    /// Another node.
    case peer
    /// A file or folder.
    case path
    /// An HTTP request's id.
    case requestID = "request_id"
    case shard
    /// The target of an action.
    case subject
    case term
    /// A user of the store.
    case user
}

extension Logger {
    package subscript(_ key: LogKey) -> Logger.Metadata.Value? {
        get { self[metadataKey: key.rawValue] }
        set { self[metadataKey: key.rawValue] = newValue }
    }
}

extension Dictionary where Key == String, Value == Logger.MetadataValue {
    package static func keys(_ pairs: KeyValuePairs<LogKey, String>) -> Logger.Metadata {
        Logger.Metadata(uniqueKeysWithValues: pairs.map { ($0.key.rawValue, .string($0.value)) })
    }
}

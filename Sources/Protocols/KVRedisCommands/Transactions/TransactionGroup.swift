import KVBase
import KVRequests

/// Checks that all keys of a transaction are in one group.
///
/// This is needed only while some member is too old to support requests across groups.
///
/// The check runs as each command is queued, because some clients hide an error that EXEC returns. The leader repeats
/// the check.
struct TransactionGroup {
    private let layout: ShardLayout
    private var first: (name: String, group: GroupID)?
    /// The error to report if the watched keys belong to different groups; otherwise nil.
    private var watchRefusal: ServiceError?

    /// Returns nil if no check is needed, because the cluster has one group or can run requests across groups.
    init?(_ layout: ShardLayout, watching watch: WatchedKeys) {
        guard layout.isDivided, !layout.hasCoordinator else { return nil }
        self.layout = layout
        for (key, _) in watch.keys where watchRefusal == nil {
            watchRefusal = key.withUnsafeBytes { admit($0) }
        }
    }

    /// Returns an error if adding this key would make the transaction span more than one group.
    mutating func admit(_ key: UnsafeRawBufferPointer) -> ServiceError? {
        let group = layout.locate(Slot(key: key)).group
        guard watchRefusal == nil, group != first?.group else { return watchRefusal }
        let name = "'\(String(decoding: Database.name(of: key).prefix(128), as: UTF8.self))'"
        if let first { return .apart(first.name, in: first.group, name, in: group) }
        first = (name, group)
        return nil
    }
}

import KVBase
import KVRaft
import KVRequests
import KVShard

/// Reports the changes of an entry that holds writes of tracking clients; see docs/design/messages.md.
enum EarlyChanges {
    /// Reporting more events in one step would hold up the home scheduler.
    private static let eventBytesMax = 1 << 20

    /// Applies the entry ahead, and tells the tracking clients of its changes before any caller is answered.
    ///
    /// - Returns: false if the tracking clients still need the entry's events.
    @inline(never)
    static func report(of entry: Entry, _ origins: OriginList, _ demand: EventDemand, in group: GroupReplica) -> Bool {
        guard let shards = group.shards, origins.contains(where: { $0.writers != nil }), shards.isAppliedAhead(entry)
        else { return false }
        // A former leader records no events, and those of its successor may be late.
        guard !demand.isEmpty, shards.eventByteCount <= eventBytesMax else {
            group.observer?.invalidateCaches(at: Set(origins.flatMap { $0.writers?.waitingNodes ?? [] }))
            return false
        }
        // In an entry of the leader executor, the writes follow the callers' placeholders.
        let ofRound = (origins.first?.sink as? HeldAnswers)?.writers
        group.observer?.invalidateCaches(
            after: shards.events { position in
                guard let position, position < origins.count else { return ofRound }
                return origins[position].writers
            }
        )
        return true
    }
}

import KVBase
import KVRequests
import KVService

/// Keeps a script from logging a command that older replicas cannot apply.
///
/// The router checks the feature level of a request, but a script reveals its commands only while it runs. If a command
/// needs a higher level, the leader refuses the script and asks the cluster to raise the level. The client's node then
/// sends the script again.
enum ScriptUpgrade {
    /// The levels that a script's command can need, in ascending order.
    private static let levels = [FeatureLevel.installations, FeatureLevel.longStrings]

    /// The code is not `unavailable`, because a forwarding node would silently retry that until the request times out.
    static func refusal(needing level: UInt8) -> ServiceError {
        ServiceError(
            .conflict,
            "a script's command needs feature level \(level), so nothing was done; try again once every member is"
                + " connected and upgraded"
        )
    }

    /// The level that a `refusal` asks for; nil for any other error.
    static func level(askedBy error: ServiceError) -> UInt8? { levels.first { error == refusal(needing: $0) } }

    /// The level for which a script's request must wait; nil if `featureLevel` is high enough.
    static func level(neededBy request: Request, at featureLevel: UInt8) -> UInt8? {
        guard featureLevel < FeatureLevel.longStrings, request.operation.isWrite else { return nil }
        let needed = request.featureLevel
        return levels.last { featureLevel < $0 && $0 <= needed }
    }

    /// Asks the cluster to raise its feature level, by sending a write that needs the new level but changes nothing.
    static func request(_ level: UInt8, from service: any KeyValueService) {
        var batch = RequestBatch()
        batch.expire(.empty, .none, rule: .ifNone, tag: 0)
        batch.requireForLast(level)
        // The reply is ignored, because the script's client already gets an error if the level cannot rise.
        service.submit(batch, to: CallbackSink { _ in })
    }
}

import KVAccess
import KVRequests
import KVService
import KVTelemetry
import NIOCore

// Subscribers, tracking clients and monitors take silence for good news. They are disconnected as soon as they would miss
// something, because their node is cut off or their user has lost a permission.

extension RESPShared {
    /// Has all connections reviewed whenever the users change or the node becomes cut off.
    func superviseListeners() {
        let review: @Sendable () -> Void = { [weak self] in
            for connections in Dictionary(grouping: self?.connections ?? [], by: { ObjectIdentifier($0.loop) }).values {
                connections[0].loop.eventLoop.execute { for connection in connections { connection.reviewListener() } }
            }
        }
        messages.hub.cutOffObservers.add(review)
        authenticator?.control.observers.add(review)
    }
}

extension RESPConnection {
    var expectsPushes: Bool { isSubscriber || listening?.tracker != nil }

    /// Closes after the replies that are due, if the node is cut off; returns whether it is.
    @discardableResult
    func closeIfCutOff() -> Bool {
        guard shared.messages.hub.isCutOff else { return false }
        guard !isClosing else { return true }
        shared.messages.cutOffClients.add()
        ending = .afterError
        closeWhenAnswered()
        return true
    }

    fileprivate func reviewListener() {
        guard !isClosing else { return }
        // A monitor sees only this node's commands, so it misses nothing while the node is cut off.
        if hasLostPermission || (isMonitor && !service.isAdministrator) {
            shared.messages.revokedClients.add()
            abandonListener()
        } else if expectsPushes, shared.messages.hub.isCutOff {
            shared.messages.cutOffClients.add()
            abandonListener()
        }
        listening?.readablePrefixes = service.readablePrefixes
    }

    private var hasLostPermission: Bool {
        guard let listening, expectsPushes else { return false }
        if service.isLocked { return true }
        let readable = service.readablePrefixes
        let lost = listening.readablePrefixes.filter { prefix in !readable.contains { prefix.starts(with: $0) } }
        guard !lost.isEmpty else { return false }
        return listening.tracker != nil
            || listening.subscriptions.all.contains { subscription in
                guard subscription.kind == .pattern else { return !subscription.name.withUnsafeBytes(maySee) }
                guard let pattern = try? GlobPattern(argument: subscription.name) else { return true }
                return pattern.mayMatch(prefix: KeyspaceChannel.stem) || lost.contains(where: pattern.mayMatch)
            }
    }
}

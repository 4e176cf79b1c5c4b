/// A client that can leave while its reads are under way.
package protocol Requester: AnyObject, Sendable {
    /// Whether the read with this tag may be dropped, because nobody will see its reply; thread-safe.
    func hasAbandoned(_ tag: UInt64) -> Bool

    /// Requesters with the same value share one turn of the workers.
    var client: ObjectIdentifier { get }
}

extension Requester {
    package var client: ObjectIdentifier { ObjectIdentifier(self) }
}

extension ReplySink where Self: Requester {
    package func interest(in tag: UInt64) -> ReadInterest? { ReadInterest(of: self, in: tag) }
}

/// A client's interest in one read, by which a worker shares its time fairly, and skips reads that nobody awaits.
package struct ReadInterest: Sendable {
    /// The reply to an abandoned read; its code keeps the node from trying again.
    package static let ended = ServiceError(.overloaded, "the read was dropped, because its client has left")

    private let requester: any Requester
    private let tag: UInt64

    package init(of requester: any Requester, in tag: UInt64) { (self.requester, self.tag) = (requester, tag) }

    package var client: ObjectIdentifier { requester.client }
    package var hasEnded: Bool { requester.hasAbandoned(tag) }
}

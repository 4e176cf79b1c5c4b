/// A client that can leave while its reads are under way.
package protocol Requester: AnyObject, Sendable {
    /// Whether the read with this tag may be dropped, because nobody will see its reply; thread-safe.
    func hasAbandoned(_ tag: UInt64) -> Bool
}

/// A client's interest in one read, by which a worker shares its time fairly, and skips reads that nobody awaits.
package struct ReadInterest: Sendable {
    /// The reply to an abandoned read; its code keeps the node from trying again.
    package static let ended = ServiceError(.overloaded, "the read was dropped, because its client has left")

    private let requester: any Requester
    private let tag: UInt64

    package init(of requester: any Requester, in tag: UInt64) { (self.requester, self.tag) = (requester, tag) }

    package var client: ObjectIdentifier { ObjectIdentifier(requester) }
    package var hasEnded: Bool { requester.hasAbandoned(tag) }
}

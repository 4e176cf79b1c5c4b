import KVRequests

/// The limits of answers that are served in parts; see docs/design/answers.md.
package struct AnswerLimits: Sendable {
    /// How long an answer stays open for another node that neither reads nor renews it.
    package var leaseNanoseconds = UInt64(Limit.answerLeaseMilliseconds.value) * 1_000_000
    /// The memory of each `OpenAnswers.Share`; an answer of any size is admitted while its share is below this limit.
    package var shareBytesMax = Limit.answerShareBytes.value
    /// The size of the first part of a collection's elements.
    package var listingPartBytes = Limit.listingPartBytes.value
    /// The size of each part of a read of several keys.
    package var groupReadPartBytes = Limit.groupReadPartBytes.value
    /// The size of each part of a message; parts are small, so that they do not hold up heartbeats on the same link.
    package var messagePartBytes = Limit.messagePartBytes.value
    /// A longer reply to a forwarded write stays at the leader until the client's node has room for it.
    package var pushedReplyBytesMax = Limit.pushedReplyBytes.value

    package init() {}

    /// The interval at which a node renews its leases; many renewals in a row may be lost.
    var renewalNanoseconds: UInt64 { leaseNanoseconds / 12 }
    /// The part of a share at which one connection must wait, so that a slow client leaves room for others.
    var connectionBytesMax: Int { max(1, shareBytesMax / 8) }
    /// The most that one connection counts against a share, so that it cannot stop all others.
    var countedBytesMax: Int { shareBytesMax / 4 * 3 }
}

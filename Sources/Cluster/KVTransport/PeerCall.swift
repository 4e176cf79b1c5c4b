/// An RPC message between two nodes, sent outside Raft: a request, a response or a one-way notice.
///
///  See docs/formats/peer-call.md.
package struct PeerCall: Sendable, Equatable {
    package enum Kind: UInt8, Sendable {
        /// The sender expects no answer.
        case notice = 0
        case question = 1
        case answer = 2
        /// An answer whose payload is an error.
        case failure = 3
        /// The receiver is still working on the request, so the caller restarts its timeout.
        case pending = 4
    }

    package var kind: Kind
    /// The request id, which the response echoes; 0 in a notice.
    package var id: UInt64
    /// Selects the receiver's handler and the format of the payload.
    package var topic: UInt32
    package var payload: [UInt8]

    package init(_ kind: Kind, id: UInt64, topic: UInt32, payload: [UInt8]) {
        self.kind = kind
        self.id = id
        self.topic = topic
        self.payload = payload
    }
}

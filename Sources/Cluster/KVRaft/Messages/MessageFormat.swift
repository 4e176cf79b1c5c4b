package import KVBase

// On the wire, all kinds of message share one set of fields (docs/formats/peer-frame.md). This file maps payloads to
// those fields and back.

/// The message type's code on the wire.
package enum MessageKind: UInt8, Sendable, CaseIterable {
    case preVote = 1
    case preVoteResponse = 2
    case vote = 3
    case voteResponse = 4
    case append = 5
    case appendResponse = 6
    case heartbeat = 7
    case heartbeatResponse = 8
    case snapshot = 9
    case timeoutNow = 10
    case readIndex = 11
    case readIndexResponse = 12
}

/// The scalar fields of a payload, named as in Protos/peer/v1/peer.proto.
///
/// Unused fields are sent as zero and ignored on arrival.
package struct MessageFields: Sendable {
    package var logTerm: UInt64
    package var index: UInt64
    package var commit: UInt64
    package var isRejected: Bool
    package var isForced: Bool
    package var rejectHint: UInt64
    package var context: UInt64

    /// A special value of the `context` field in a refused append: the follower asks for a snapshot to rebuild its
    /// state.
    fileprivate static let rebuildMark: UInt64 = 1

    package init(
        logTerm: UInt64 = 0,
        index: UInt64 = 0,
        commit: UInt64 = 0,
        isRejected: Bool = false,
        isForced: Bool = false,
        rejectHint: UInt64 = 0,
        context: UInt64 = 0
    ) {
        self.logTerm = logTerm
        self.index = index
        self.commit = commit
        self.isRejected = isRejected
        self.isForced = isForced
        self.rejectHint = rejectHint
        self.context = context
    }
}

// MARK: Encoding

extension Message.Payload {
    package var kind: MessageKind {
        switch self {
        case .preVote: .preVote
        case .preVoteResponse: .preVoteResponse
        case .vote: .vote
        case .voteResponse: .voteResponse
        case .append: .append
        case .appendAccepted, .appendRefused: .appendResponse
        case .heartbeat: .heartbeat
        case .heartbeatResponse: .heartbeatResponse
        case .snapshot: .snapshot
        case .timeoutNow: .timeoutNow
        case .readIndex: .readIndex
        case .readIndexResponse: .readIndexResponse
        }
    }

    package var fields: MessageFields {
        switch self {
        case .preVote(let request), .vote(let request):
            return MessageFields(
                logTerm: request.lastTerm,
                index: request.lastIndex,
                commit: request.commit.index,
                isForced: request.isTransfer,
                context: request.commit.term
            )
        case .preVoteResponse(let response), .voteResponse(let response):
            return MessageFields(
                commit: response.commit.index,
                isRejected: !response.isGranted,
                context: response.commit.term
            )
        case .append(let append):
            return MessageFields(
                logTerm: append.previousTerm,
                index: append.previousIndex,
                commit: append.commit,
                rejectHint: append.acknowledged
            )
        case .appendAccepted(let index):
            return MessageFields(index: index)
        case .appendRefused(let refusal):
            return MessageFields(
                logTerm: refusal.hintTerm,
                index: refusal.index,
                isRejected: true,
                rejectHint: refusal.hintIndex,
                context: refusal.wantsRebuild ? MessageFields.rebuildMark : 0
            )
        case .heartbeat(let heartbeat):
            return MessageFields(
                index: heartbeat.agreedState.index,
                commit: heartbeat.commit,
                isRejected: heartbeat.offersSleep,
                isForced: heartbeat.refusesWrites,
                rejectHint: heartbeat.agreedState.digest,
                context: heartbeat.readRound
            )
        case .heartbeatResponse(let response):
            return MessageFields(
                logTerm: response.isDiskSuspect ? 1 : 0,
                index: response.state.index,
                commit: response.leaseNanoseconds,
                isRejected: response.acceptsSleep,
                isForced: response.isDiskFull,
                rejectHint: response.state.digest,
                context: response.readRound
            )
        case .snapshot(let snapshot):
            return MessageFields(logTerm: snapshot.term, index: snapshot.index)
        case .timeoutNow:
            return MessageFields()
        case .readIndex(let request):
            return MessageFields(context: request)
        case .readIndexResponse(let request, let index, let time):
            return MessageFields(index: index ?? 0, commit: time, isRejected: index == nil, context: request)
        }
    }

    /// The contents of the wire's `configuration` field; nil for kinds that do not use it.
    package var attachment: [UInt8]? {
        switch self {
        case .snapshot(let snapshot): snapshot.configuration
        case .heartbeat(let heartbeat): heartbeat.standings
        default: nil
        }
    }
}

// MARK: Decoding

extension Message.Payload {
    package init(_ kind: MessageKind, _ fields: MessageFields, entries: [Entry] = [], attachment: [UInt8] = []) {
        self =
            switch kind {
            case .preVote: .preVote(fields.voteRequest)
            case .preVoteResponse: .preVoteResponse(fields.voteResponse)
            case .vote: .vote(fields.voteRequest)
            case .voteResponse: .voteResponse(fields.voteResponse)
            case .append: .append(fields.append(of: entries))
            case .appendResponse:
                fields.isRejected ? .appendRefused(fields.refusal) : .appendAccepted(through: fields.index)
            case .heartbeat: .heartbeat(fields.heartbeat(standings: attachment))
            case .heartbeatResponse: .heartbeatResponse(fields.heartbeatResponse)
            case .snapshot: .snapshot(.init(index: fields.index, term: fields.logTerm, configuration: attachment))
            case .timeoutNow: .timeoutNow
            case .readIndex: .readIndex(request: fields.context)
            case .readIndexResponse:
                .readIndexResponse(
                    request: fields.context,
                    index: fields.isRejected ? nil : fields.index,
                    time: fields.commit
                )
            }
    }
}

extension MessageFields {
    private var knownCommit: Message.KnownCommit { .init(index: commit, term: context) }
    private var state: Message.StateDigest { .init(index: index, digest: rejectHint) }

    fileprivate var voteRequest: Message.VoteRequest {
        .init(lastIndex: index, lastTerm: logTerm, isTransfer: isForced, commit: knownCommit)
    }

    fileprivate var voteResponse: Message.VoteResponse { .init(isGranted: !isRejected, commit: knownCommit) }

    fileprivate func append(of entries: [Entry]) -> Message.Append {
        .init(previousIndex: index, previousTerm: logTerm, commit: commit, acknowledged: rejectHint, entries: entries)
    }

    fileprivate var refusal: Message.AppendRefusal {
        .init(index: index, hintIndex: rejectHint, hintTerm: logTerm, wantsRebuild: context == Self.rebuildMark)
    }

    fileprivate func heartbeat(standings: [UInt8]) -> Message.Heartbeat {
        .init(
            commit: commit,
            readRound: context,
            agreedState: state,
            refusesWrites: isForced,
            offersSleep: isRejected,
            standings: standings
        )
    }

    fileprivate var heartbeatResponse: Message.HeartbeatResponse {
        .init(
            readRound: context,
            leaseNanoseconds: commit,
            state: state,
            isDiskFull: isForced,
            acceptsSleep: isRejected,
            isDiskSuspect: logTerm != 0
        )
    }
}

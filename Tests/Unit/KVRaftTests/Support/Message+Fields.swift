import KVBase
import KVRaft

/// Builds and inspects messages by their flat wire fields.
///
/// Scenarios and recorded runs use these fields, and they let a test build any message that a peer could send.
extension Message {
    init(
        _ kind: MessageKind,
        from: ReplicaID,
        to: ReplicaID,
        term: Term,
        logTerm: UInt64 = 0,
        index: UInt64 = 0,
        commit: UInt64 = 0,
        isRejected: Bool = false,
        isForced: Bool = false,
        rejectHint: UInt64 = 0,
        context: UInt64 = 0,
        entries: [Entry] = [],
        configuration: [UInt8] = []
    ) {
        let fields = MessageFields(
            logTerm: logTerm,
            index: index,
            commit: commit,
            isRejected: isRejected,
            isForced: isForced,
            rejectHint: rejectHint,
            context: context
        )
        self.init(Payload(kind, fields, entries: entries, attachment: configuration), from: from, to: to, term: term)
    }

    var kind: MessageKind { payload.kind }
    var logTerm: UInt64 { payload.fields.logTerm }
    var index: UInt64 { payload.fields.index }
    var commit: UInt64 { payload.fields.commit }
    var isRejected: Bool { payload.fields.isRejected }
    var isForced: Bool { payload.fields.isForced }
    var rejectHint: UInt64 { payload.fields.rejectHint }
    var context: UInt64 { payload.fields.context }
    var entries: [Entry] { if case .append(let append) = payload { append.entries } else { [] } }
    var configuration: [UInt8] { payload.attachment ?? [] }
}

import KVAccess
import KVBase
import KVRequests
import KVService

/// A command that has been dispatched and has its reply slot, but has not taken effect.
///
/// SENDABLE: used only on its session's event loop.
final class WaitingCommand: @unchecked Sendable {
    enum Work {
        case requests(RequestBatch, SequencePlan.Kind)
        case script(ScriptCall)
        /// The script's code is still being looked up.
        case unresolvedScript(ScriptInput)
        /// The closure publishes a message, and answers the command.
        case message(() -> Void)
        case error(String)
    }

    /// The number of the command's reply slot.
    let number: UInt64
    let byteCount: Int
    var work: Work
    /// False if the command must take its ordinary path.
    var mayJoin = true
    /// Whether this is one of the `UncertainWrites`.
    var mayMeetLimit = false
    /// Whether CLIENT PAUSE has let the command pass, as it does the transaction that begins the pause.
    var isAdmittedInPause = false
    /// Whether a sequence has brought the command's outcome.
    var isAnswered = false
    /// The error to answer with instead of running the command.
    private(set) var refusal: String?

    init(_ number: UInt64, _ work: Work, byteCount: Int) {
        (self.number, self.work, self.byteCount) = (number, work, byteCount)
    }

    func refuse(with line: String) { (refusal, mayJoin) = (line, false) }

    /// How the command's requests travel on their ordinary path; nil if none are to be sent.
    var requestKind: SequencePlan.Kind? {
        if case .requests(_, let kind) = work, refusal == nil { kind } else { nil }
    }

    var isMessage: Bool { if case .message = work { true } else { false } }

    /// - Precondition: the command is unanswered.
    func hasScript(in session: RedisSession) -> Bool {
        switch work {
        case .script, .unresolvedScript: true
        case .requests: session.replies[aggregateOf: number]?.capture?.scripts.isEmpty == false
        case .message, .error: false
        }
    }

    var reach: CommandReach {
        switch work {
        case .requests(let requests, _): CommandReach(requests)
        case .script(let call): CommandReach(scriptWith: call.order.slots)
        case .unresolvedScript(let input): CommandReach(scriptWith: input.slots)
        case .message, .error: CommandReach()
        }
    }

    /// Describes the command for a `SequencePlan`; nil if it cannot join a sequence.
    func job(in layout: ShardLayout, of session: RedisSession) -> SequencePlan.Job? {
        guard mayJoin, Limit.waitingCommandBytes.admits(byteCount) else { return nil }
        // The events of later writes would overtake a message that is published with its reply.
        var mayPublish: Bool { !session.shared.messages.hub.wantsKeyEvents }
        switch work {
        case .unresolvedScript, .error: return nil
        case .message:
            return mayPublish ? SequencePlan.Job(kind: .message, place: .scattered, publishesHere: true) : nil
        case .script(let call):
            guard let slot = call.sequencedRequest?.items[0].slot else { return nil }
            let spans = layout.isDivided && session.scripts.needsCoordinator(call.order, routedBy: slot)
            let place: SequencePlan.Place = spans ? .coordinator : .group(layout.locate(slot).group)
            return SequencePlan.Job(kind: .alone, place: place, mayPublishAtLeader: true)
        case .requests(let requests, let kind):
            let detail = session.replies[aggregateOf: number]
            let hasActions = detail?.capture?.actions.isEmpty == false
            guard Self.suitSequence(requests), detail?.dumped == nil,
                !hasActions || mayPublish
            else { return nil }
            // A later write may have to wait for an uncertain one, and a sequence saves that wait.
            var job = SequencePlan.Job(kind: mayMeetLimit ? .alone : kind, place: Self.place(of: requests, in: layout))
            job.mayPublishAtLeader = detail?.capture?.scripts.isEmpty == false
            job.publishesHere = hasActions
            switch session.table.entries[Int(session.replies[number].command)].collectionCommand {
            case .lpush, .rpush, .zadd: job.pushedSlot = requests.items[0].slot
            case .lpop, .rpop, .lmove, .rpoplpush, .lmpop, .zpopmin, .zpopmax, .zmpop:
                job.poppedSlot = requests.items[0].slot
            default: break
            }
            if layout.isDivided, case .group = job.place {
                job.mayOvertake = !hasActions && (kind != .alone || reach.isOneSlot)
                job.mayReturnRemoved = kind != .read && Self.mayReturnValue(requests)
            }
            return job
        }
    }

    private static func suitSequence(_ requests: RequestBatch) -> Bool {
        requests.items.allSatisfy { item in
            guard item.consistency != .stale else { return false }
            return requests.items.count == 1
                ? item.operation.mayBeInSequence || item.operation == .coordinated
                : item.operation.mayBeInTransaction
        }
    }

    private static func mayReturnValue(_ writes: RequestBatch) -> Bool {
        let item = writes.items[0]
        return writes.withRequest(item) { bytes in
            item.operation == .expire
                ? RequestFlags(rawValue: bytes[1]).contains(.returnPrevious)
                : WriteScale.mayWeigh(bytes, item.operation)
        }
    }

    private static func place(of requests: RequestBatch, in layout: ShardLayout) -> SequencePlan.Place {
        guard requests.items[0].operation != .coordinated else { return .coordinator }
        let group = layout.locate(requests.items[0].slot).group
        let hasOneGroup = requests.items.dropFirst().allSatisfy { layout.locate($0.slot).group == group }
        return hasOneGroup ? .group(group) : .scattered
    }
}

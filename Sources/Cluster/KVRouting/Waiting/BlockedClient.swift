import KVBase
import KVController
import KVNodeCore
import KVRequests
import KVService

/// Runs one blocking command, such as BLPOP, on the node that the client is connected to.
///
/// It sends `WaitOrder`s to the leaders until it gets a result.
///
/// Only one order at a time may pop an element. If its outcome is unknown, the client first *settles* its claim: each
/// shard either returns the popped element or rules out a later pop. No element is therefore lost or popped twice.
///
/// SENDABLE: touched on the home scheduler only.
final class BlockedClient: @unchecked Sendable {
    typealias Completion = @Sendable (Result<OwnedReply?, ServiceError>) -> Void
    private typealias Part = (group: GroupID, sources: [BlockingRequest.Source])

    private let waits: Waits
    private let session: LeaderSession
    let request: BlockingRequest
    /// The callback that answers the client; nil once it has been called.
    private var completion: Completion?
    private let since: UInt64
    /// The time at which the command times out, in monotonic nanoseconds.
    private let deadline: UInt64
    private let arrivedAt: UInt64
    /// Identifies the latest `WaitOrder` that this client sent.
    private var claim: ClaimStamp
    /// The keys from which the unanswered `WaitOrder` may pop an element.
    private var atRisk: [BlockingRequest.Source] = []
    private var hasWaited = false
    private var isWithdrawn = false
    /// Set while each attempt to pop is refused as `overloaded`; the time is that of the first refusal.
    private var overload: (error: ServiceError, since: UInt64)?
    /// The step of the session in which the keys' elements were last counted.
    private var countingStep: UInt64?
    /// The read of all streams of an XREADGROUP; if they are in several groups, it replaces the read of a single one.
    private lazy var jointTake = request.sources[0].consumes ? request.sources.jointStreamRead : nil

    init(_ request: BlockingRequest, at waits: Waits, since: UInt64, _ completion: @escaping Completion) {
        (self.request, self.waits, self.since, self.completion, claim) = (
            request, waits, since, completion, request.claim
        )
        let now = waits.core.clock.monotonicNanoseconds
        arrivedAt = now
        deadline = request.timeoutMilliseconds.map { now + min($0, 1 << 42) * 1_000_000 } ?? .max
        session = waits.router.openSession(until: deadline)
    }

    private var now: UInt64 { waits.core.clock.monotonicNanoseconds }

    func begin() { sweep() }

    /// Cancels the wait; if a leader may be popping an element, waits for that outcome first.
    func withdraw() {
        isWithdrawn = true
        if atRisk.isEmpty { finish(.success(nil)) } else { recall() }
    }

    /// Fails the command immediately, and later puts back any element that a leader has popped for it.
    func dismiss(because error: ServiceError) {
        guard !atRisk.isEmpty else { return finish(.failure(error)) }
        isWithdrawn = true
        answer(.failure(error))
        // Defer `recover`, because it submits a write and the caller may be applying an entry.
        session.beginStep()
        recall()
        waits.core.home.execute { [self] in recover() }
    }

    /// Fails the command if any of its keys belongs to one of the given groups.
    ///
    /// A command that arrived recently is not failed until it has waited the usual time for a leader.
    func giveUp(ifWaitingFor lost: Set<GroupID>) {
        guard completion != nil, now - arrivedAt >= waits.core.settings.leaderWaitNanoseconds,
            let group = request.sources.map({ waits.core.cluster.group(of: $0.key) }).first(where: lost.contains)
        else { return }
        dismiss(because: outcome(after: waits.core.messages.isCutOff ? .cutOff : session.noLeaderError(of: group)))
    }

    /// Abandons the pending call if it was sent to a node that is no longer the leader.
    ///
    /// That node may be paused or partitioned, and may never answer.
    func leadersChanged() {
        guard session.awaitsFormerLeader || countingStep == session.step else { return }
        // Wait briefly, because recovery is unnecessary if the former leader still answers.
        session.later { self.recover() }
    }

    // MARK: Asking

    /// Tries to pop from the keys in their order; if a single group owns all keys, also blocks there.
    private func sweep() {
        guard !isWithdrawn else { return finish(.success(nil)) }
        if let retirement = waits.core.lifecycle.retirement { return finish(.failure(retirement)) }
        let group = waits.core.cluster.group(of: request.sources[0].key)
        let first: Part = (group, Array(request.sources.prefix { waits.core.cluster.group(of: $0.key) == group }))
        guard first.sources.count < request.sources.count else {
            return take(from: first, mayHold: true) { $0.now >= $0.deadline ? $0.finish(.success(nil)) : $0.sweep() }
        }
        guard jointTake == nil else { return count(KeyChoice(keyCount: request.sources.count)) }
        take(from: first, mayHold: false) { $0.count(KeyChoice(keyCount: $0.request.sources.count)) }
    }

    /// Counts the elements of keys in several groups until `choice` knows which keys to pop from, and then pops.
    private func count(_ choice: KeyChoice) {
        let positions = choice.keysToCount
        guard !positions.isEmpty else { return take(fromFirstOf: choice.found[...]) }
        session.beginStep()
        countingStep = session.step
        waits.counter.count(positions.map { request.sources[$0] }) { [self, step = session.step] counts in
            guard step == session.step else { return }
            // If a key cannot be read, try to pop from it. That attempt is retried, or reports the error.
            count(choice.after(finding: counts.map { (try? $0.get()) != 0 }))
        }
    }

    private func take(fromFirstOf positions: ArraySlice<Int>) {
        guard var source = positions.first.map({ request.sources[$0] }) else { return awaitSignal() }
        if let jointTake { source.take = jointTake }
        take(from: (waits.core.cluster.group(of: source.key), [source]), mayHold: false) {
            $0.take(fromFirstOf: positions.dropFirst())
        }
    }

    /// Waits for keys that belong to several groups.
    ///
    /// The groups' leaders only signal that an element is available, and do not pop it. Otherwise two leaders could
    /// each pop an element for this client.
    private func awaitSignal() {
        guard !isWithdrawn, now < deadline else { return finish(.success(nil)) }
        session.beginStep()
        let map = waits.core.cluster.shardMap
        let parts = Dictionary(grouping: request.sources) { map.locate(Slot(key: $0.key)).group }.ordered {
            $0.key < $1.key
        }
        let step = session.step
        for (group, sources) in parts where session.step == step {
            ask((group, sources), flags: .signals, mayHold: true) { client, isSignal in
                if isSignal { client.follow(signalOf: (group, sources)) } else { client.awaitSignal() }
            }
        }
        hasWaited = true
    }

    /// Pops from the group that has signalled, or from an earlier key of another group.
    private func follow(signalOf part: Part) {
        guard !request.sources.starts(with: part.sources) || jointTake != nil else {
            return take(from: part, mayHold: false) { $0.awaitSignal() }
        }
        let last = request.sources.lastIndex { $0 == part.sources.last } ?? request.sources.count - 1
        count(part.sources.count == 1 ? KeyChoice(finding: last) : KeyChoice(keyCount: last + 1))
    }

    private func take(from part: Part, mayHold: Bool, otherwise: @escaping @Sendable (BlockedClient) -> Void) {
        guard !isWithdrawn else { return finish(.success(nil)) }
        session.beginStep()
        ask(part, flags: [], mayHold: mayHold) { client, _ in otherwise(client) }
        if mayHold { hasWaited = true }
    }

    /// Sends a `WaitOrder` to a group's leader.
    ///
    /// If the leader pops no element, the `next` closure is called.
    private func ask(
        _ part: Part,
        flags: WaitOrder.Flags,
        mayHold: Bool,
        _ next: @escaping @Sendable (BlockedClient, _ isSignal: Bool) -> Void
    ) {
        let left = mayHold ? (deadline - min(deadline, now)) / 1_000_000 + 1 : 0
        let hold = min(left, WaitOrder.holdMillisecondsMax)
        let flags = left > hold ? flags.union(.isRenewed) : flags
        session.call(leaderOf: part.group, orRetry: restart) {
            makeOrder(for: part, flags: flags, holdMilliseconds: hold)
        } answered: { [self, group = part.group] result in
            if case .failure(let error) = result, error.code == .overloaded {
                overload = (error, overload?.since ?? now)
            }
            guard let answer = try? WaitAnswer(decoding: result.get()) else { return recover() }
            if mayHold, answer == .nothing { overload = nil }
            atRisk = []
            switch answer {
            case .reply(let reply):
                session.noteServed(by: group, keepsState: false)
                finish(reply.map { $0 })
            case .elsewhere: session.noteRefused(by: group, retry: restart)
            case .nothing, .signal:
                session.noteServed(by: group, keepsState: !flags.isDisjoint(with: [.signals, .isRenewed]))
                next(self, answer == .signal)
            }
        }
    }

    /// Builds the `WaitOrder` for the next attempt; if no attempts are left, ends the wait and returns nil.
    private func makeOrder(
        for part: Part,
        flags: WaitOrder.Flags,
        holdMilliseconds hold: UInt64
    ) -> LeaderSession.Question? {
        guard claim.sequence + 1 < request.claim.sequence + ClaimStamp.attemptsMax else {
            finish(.success(nil))
            return nil
        }
        claim.sequence += 1
        var order = WaitOrder(
            group: part.group,
            claim: claim,
            since: since,
            holdMilliseconds: hold,
            flags: flags,
            sources: part.sources
        )
        if !hasWaited { order.flags.insert(.isFirst) }
        if request.endsWithProbeError { order.flags.insert(.endsWithProbeError) }
        if let writers = request.writers,
            waits.core.leaders.reachableLeader(of: part.group).map(waits.core.understandsWriters) == true
        {
            order.writers = writers
        }
        atRisk = flags.contains(.signals) ? [] : part.sources.filter(\.consumes)
        return (.wait, order.encoded, hold * 1_000_000 + 2 * waits.core.settings.group.requestTimeoutNanoseconds)
    }

    // MARK: Failures

    private func restart(unless error: ServiceError?) {
        if let error { finish(.failure(error)) } else { sweep() }
    }

    /// Resumes the command when the outcome of its last `WaitOrder` is unknown.
    private func recover() {
        recall()
        session.reset()
        if atRisk.isEmpty {
            session.beginStep()
            session.later { self.sweep() }
        } else {
            settle(waits.core.settings.plantedBugs.contains(.retryPopsSecondKey) ? [atRisk[0]] : atRisk, since: now)
        }
    }

    /// Resolves the latest attempt to pop from these keys.
    ///
    /// Each shard either returns the element that was popped, or ensures that the attempt can no longer pop.
    /// Every slot is asked, because this node may not know of a split that has separated two of them.
    private func settle(_ sources: [BlockingRequest.Source], since began: UInt64) {
        session.beginStep()
        var (batch, asked) = (RequestBatch(), Set<Int>())
        let isByShard = waits.core.settings.plantedBugs.contains(.settlesByShard)
        for slot in sources.map(\.takeSlot) {
            let place = isByShard ? Int(waits.core.cluster.shardMap.shard(of: slot).rawValue) : Int(slot.rawValue)
            guard asked.insert(place).inserted else { continue }
            batch.settle(claim, as: Reply(.absent), in: slot, tag: UInt64(batch.items.count))
        }
        let sink = GatheringSink(count: batch.items.count) { [self, step = session.step] results in
            waits.core.home.perform { [self] in if step == session.step { settled(results, sources, since: began) } }
        }
        waits.router.submit(batch, to: sink)
    }

    private func settled(
        _ results: [Result<OwnedReply, ServiceError>],
        _ sources: [BlockingRequest.Source],
        since began: UInt64
    ) {
        var failure: ServiceError?
        for result in results {
            switch result {
            case .success(let reply): if reply.outcome == .result { return finish(.success(reply)) }
            case .failure(let error): failure = error
            }
        }
        guard let failure else {
            atRisk = []
            if let error = lastingOverload { return finish(.failure(error)) }
            if isStuckAcrossGroups { return finish(.failure(Self.stuck)) }
            return overload == nil ? sweep() : session.later { self.sweep() }
        }
        guard !atRisk.isEmpty else { return finish(.failure(failure)) }
        guard waits.mayRetry(after: failure, since: began) else { return abandon(because: failure) }
        if isWithdrawn, now - began >= waits.core.settings.leaderWaitNanoseconds {
            answer(.failure(outcome(after: failure)))
        }
        session.later { self.settle(sources, since: began) }
    }

    /// The refusal that ends a command whose timeout has passed, because retrying has not helped.
    private var lastingOverload: ServiceError? {
        guard let overload, now > deadline else { return nil }
        return now - overload.since >= waits.core.settings.leaderWaitNanoseconds ? overload.error : nil
    }

    /// Whether a command that moves an element to another group still fails well after its timeout.
    ///
    /// Such a command must end. While the destination's group is down, the source's leader would keep offering the
    /// element, and every attempt to move it would fail.
    private var isStuckAcrossGroups: Bool {
        now > deadline && now - deadline >= waits.core.settings.leaderWaitNanoseconds
            && waits.core.cluster.spansGroups(take: jointTake ?? request.sources[0].take)
    }

    private static let stuck = ServiceError(
        .noLeader,
        "a group of the command's keys does not answer, so nothing was done; try again, or see 'kvctl status'"
    )

    /// Ends the wait without finding out whether an element was popped.
    func abandon(because error: ServiceError) { finish(.failure(outcome(after: error))) }

    private func outcome(after error: ServiceError) -> ServiceError {
        let unknown = ServiceError(.unknownOutcome, "an element may have been taken for this command: \(error.message)")
        return atRisk.isEmpty ? error : unknown
    }

    /// Tells the leaders to cancel this client's waits.
    private func recall() {
        session.tellLeaders(.withdraw) { group in
            var payload: [UInt8] = []
            payload.append(varint: UInt64(group.rawValue))
            claim.append(to: &payload)
            return payload
        }
    }

    private func finish(_ result: Result<OwnedReply?, ServiceError>) {
        session.beginStep()
        recall()
        session.reset()
        atRisk = []
        if completion == nil, case .success(let reply?) = result, let elements = UndeliveredElements(reply, of: request)
        {
            waits.putBack(elements)
        }
        answer(result)
    }

    private func answer(_ result: Result<OwnedReply?, ServiceError>) {
        guard let completion = completion.take() else { return }
        waits.forgetClient(claim.client)
        completion(result)
    }
}

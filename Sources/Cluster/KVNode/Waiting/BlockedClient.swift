import KVBase
import KVRequests
import KVService

/// One blocking command at its client's node: asks leaders until one serves it, and finds out what a lost leader did.
///
/// At most one order that can take an element is open. If its outcome is unknown, its claim is settled in the shards of all its keys
/// before the next order is sent. An element is therefore neither lost nor taken twice.
///
/// SENDABLE: touched on the home scheduler only.
final class BlockedClient: @unchecked Sendable {
    typealias Completion = @Sendable (Result<OwnedReply?, ServiceError>) -> Void
    private typealias Part = (group: GroupID, sources: [BlockingRequest.Source])

    private static let retryNanoseconds: UInt64 = 50_000_000

    private let waits: Waits
    let request: BlockingRequest
    /// Nil once the client has its answer.
    private var completion: Completion?
    private let since: UInt64
    /// In monotonic nanoseconds.
    private let deadline: UInt64
    private let arrivedAt: UInt64
    /// The stamp of the latest order.
    private var claim: ClaimStamp
    /// The orders that are open, or whose places a leader may still keep.
    private var asked: [GroupID: (leader: NodeID, isOpen: Bool)] = [:]
    /// The keys from which the open order may take an element.
    private var atRisk: [BlockingRequest.Source] = []
    /// Grows with each step, so that late answers to earlier steps are ignored.
    private var step: UInt64 = 0
    private var hasWaited = false
    private var isWithdrawn = false
    /// Since when no leader has taken an order, in monotonic nanoseconds.
    private var failingSince: UInt64?

    init(_ request: BlockingRequest, at waits: Waits, since: UInt64, _ completion: @escaping Completion) {
        (self.request, self.waits, self.since, self.completion, claim) = (
            request, waits, since, completion, request.claim
        )
        let now = waits.clock.monotonicNanoseconds
        arrivedAt = now
        deadline = request.timeoutMilliseconds.map { now + min($0, 1 << 42) * 1_000_000 } ?? .max
    }

    private var now: UInt64 { waits.clock.monotonicNanoseconds }

    func begin() {
        // Settling is a write of the new level, so it raises the level or says why it cannot.
        if waits.cluster.featureLevel < FeatureLevel.applications {
            settle(Array(request.sources.prefix(1)), since: now)
        } else {
            sweep()
        }
    }

    /// Ends the wait as soon as it is known that no element is on its way.
    func withdraw() {
        isWithdrawn = true
        if atRisk.isEmpty { finish(.success(nil)) } else { recall() }
    }

    /// Answers immediately, and then puts back whatever the open order has taken.
    func dismiss(because error: ServiceError) {
        guard !atRisk.isEmpty else { return finish(.failure(error)) }
        isWithdrawn = true
        answer(.failure(error))
        // The caller may be applying an entry, so the write that settles the claim comes later.
        step += 1
        recall()
        waits.home.execute { [self] in recover() }
    }

    /// Fails if a key is in one of these groups; like any request, a new command first waits a little for a leader.
    func giveUp(ifWaitingFor lost: Set<GroupID>) {
        guard completion != nil, now - arrivedAt >= waits.settings.leaderWaitNanoseconds,
            let group = request.sources.map({ waits.cluster.group(of: $0.key) }).first(where: lost.contains)
        else { return }
        dismiss(because: outcome(after: waits.messages.isCutOff ? .cutOff : waits.leaders.noLeaderError(of: group)))
    }

    /// Stops waiting for a node that another has replaced as the leader; it may be paused or cut off.
    func leadersChanged() {
        guard
            asked.contains(where: {
                $0.value.isOpen && (waits.leaders.leader(of: $0.key) ?? $0.value.leader) != $0.value.leader
            }
            )
        else { return }
        // A former leader that is alive answers by itself, which saves the settling.
        later { $0.recover() }
    }

    // MARK: Asking

    /// Asks the groups in the order of the keys; with a single group, that order also waits there.
    private func sweep() {
        guard !isWithdrawn else { return finish(.success(nil)) }
        if let retirement = waits.lifecycle.retirement { return finish(.failure(retirement)) }
        var runs: [Part] = []
        for source in request.sources {
            let group = waits.cluster.group(of: source.key)
            if runs.last?.group == group {
                runs[runs.count - 1].sources.append(source)
            } else {
                runs.append((group, [source]))
            }
        }
        guard runs.count > 1 else {
            return take(from: runs[0], mayHold: true) { $0.now >= $0.deadline ? $0.finish(.success(nil)) : $0.sweep() }
        }
        sweep(runs[...])
    }

    private func sweep(_ runs: ArraySlice<Part>) {
        guard let run = runs.first else { return awaitSignal() }
        take(from: run, mayHold: false) { $0.sweep(runs.dropFirst()) }
    }

    /// Waits at several groups, none of which may take an element by itself.
    private func awaitSignal() {
        guard !isWithdrawn, now < deadline else { return finish(.success(nil)) }
        step += 1
        let parts = Dictionary(grouping: request.sources) { waits.cluster.group(of: $0.key) }.ordered {
            $0.key < $1.key
        }
        let step = step
        for (group, sources) in parts where self.step == step {
            ask((group, sources), flags: .signals, mayHold: true) { client, isSignal in
                guard isSignal else { return client.awaitSignal() }
                client.take(from: (group, sources), mayHold: false) { $0.awaitSignal() }
            }
        }
        hasWaited = true
    }

    private func take(from part: Part, mayHold: Bool, otherwise: @escaping @Sendable (BlockedClient) -> Void) {
        guard !isWithdrawn else { return finish(.success(nil)) }
        step += 1
        ask(part, flags: [], mayHold: mayHold) { client, _ in otherwise(client) }
        if mayHold { hasWaited = true }
    }

    /// Sends an order; `next` continues if the leader has taken nothing.
    private func ask(
        _ part: Part,
        flags: WaitOrder.Flags,
        mayHold: Bool,
        _ next: @escaping @Sendable (BlockedClient, _ isSignal: Bool) -> Void
    ) {
        guard let leader = waits.leaders.reachableLeader(of: part.group) else {
            return retry(waits.leaders.noLeaderError(of: part.group))
        }
        guard claim.sequence + 1 < request.claim.sequence + ClaimStamp.attemptsMax else { return finish(.success(nil)) }
        claim.sequence += 1
        let left = mayHold ? (deadline - min(deadline, now)) / 1_000_000 + 1 : 0
        let hold = min(left, WaitOrder.holdMillisecondsMax)
        var order = WaitOrder(
            group: part.group,
            claim: claim,
            since: since,
            holdMilliseconds: hold,
            flags: flags,
            sources: part.sources
        )
        if left > hold { order.flags.insert(.isRenewed) }
        if !hasWaited { order.flags.insert(.isFirst) }
        if request.endsWithProbeError { order.flags.insert(.endsWithProbeError) }
        asked[part.group] = (leader, true)
        atRisk = flags.contains(.signals) ? [] : part.sources.filter(\.consumes)
        let patience = hold * 1_000_000 + 2 * waits.settings.group.requestTimeoutNanoseconds
        let keepsPlace = !order.flags.isDisjoint(with: [.signals, .isRenewed])
        waits.calls.call(leader, .wait, order.encoded, timeoutNanoseconds: patience) {
            [self, step, group = part.group] result in
            guard step == self.step else { return }
            guard case .success(let payload) = result, let answer = try? WaitAnswer(decoding: payload) else {
                return recover()
            }
            asked[group] = keepsPlace && (answer == .nothing || answer == .signal) ? (leader, false) : nil
            atRisk = []
            switch answer {
            case .reply(let reply): finish(reply.map { $0 })
            case .elsewhere:
                retry(ServiceError(.moving, "no leader of group \(group) took the command in time; try again"))
            case .nothing, .signal:
                failingSince = nil
                next(self, answer == .signal)
            }
        }
    }

    // MARK: Failures

    /// Tries again soon; a client with a time limit hears the error if no leader is found.
    private func retry(_ error: ServiceError) {
        step += 1
        let began = failingSince ?? now
        failingSince = began
        guard now < deadline || now - began < waits.settings.leaderWaitNanoseconds else {
            return finish(.failure(error))
        }
        later { $0.sweep() }
    }

    /// Continues after an order whose outcome is unknown.
    private func recover() {
        recall()
        asked = [:]
        failingSince = nil
        if atRisk.isEmpty {
            step += 1
            later { $0.sweep() }
        } else {
            settle(waits.settings.plantedBugs.contains(.retryPopsSecondKey) ? [atRisk[0]] : atRisk, since: now)
        }
    }

    /// Voids the latest claim in the shards of these keys, unless it has taken an element.
    private func settle(_ sources: [BlockingRequest.Source], since began: UInt64) {
        step += 1
        var (batch, shards) = (RequestBatch(), Set<ShardID>())
        for slot in sources.map({ Slot(key: $0.key) })
        where shards.insert(waits.cluster.shardMap.shard(of: slot)).inserted {
            batch.settle(claim, as: Reply(.absent), in: slot, tag: UInt64(batch.items.count))
        }
        let sink = GatheringSink(count: batch.items.count) { [self, step] results in
            waits.home.perform { [self] in if step == self.step { settled(results, sources, since: began) } }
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
            return sweep()
        }
        guard !atRisk.isEmpty else { return finish(.failure(failure)) }
        guard failure.isPassing, !isTooLate(since: began), waits.lifecycle.retirement == nil else {
            return abandon(because: failure)
        }
        if isWithdrawn, now - began >= waits.settings.leaderWaitNanoseconds {
            answer(.failure(outcome(after: failure)))
        }
        later { $0.settle(sources, since: began) }
    }

    /// Ends the wait without finding out how the open order ended.
    func abandon(because error: ServiceError) { finish(.failure(outcome(after: error))) }

    private func outcome(after error: ServiceError) -> ServiceError {
        let unknown = ServiceError(.unknownOutcome, "an element may have been taken for this command: \(error.message)")
        return atRisk.isEmpty ? error : unknown
    }

    private func putBack(_ batch: RequestBatch, since began: UInt64) {
        let sink = GatheringSink(count: 1) { [self] results in
            guard case .failure(let error) = results[0] else { return }
            waits.home.perform { [self] in
                if error.isPassing, !isTooLate(since: began), waits.lifecycle.retirement == nil {
                    return later { $0.putBack(batch, since: began) }
                }
                waits.log.warning(
                    "cannot put back an element that was popped for a blocked client; it may be lost",
                    metadata: ["error": "\(error.message)"]
                )
            }
        }
        waits.router.submit(batch, to: sink)
    }

    /// Whether a shard may soon forget a claim or a token of that moment.
    private func isTooLate(since began: UInt64) -> Bool { now - began > ClaimStamp.keptMilliseconds / 2 * 1_000_000 }

    /// Tells the leaders that their orders are void.
    private func recall() {
        for (group, order) in asked.ordered(by: { $0.key < $1.key }) {
            var payload: [UInt8] = []
            payload.append(varint: UInt64(group.rawValue))
            claim.append(to: &payload)
            waits.calls.tell(order.leader, .withdraw, payload)
        }
    }

    private func later(_ body: @escaping @Sendable (BlockedClient) -> Void) {
        _ = waits.home.schedule(afterNanoseconds: Self.retryNanoseconds) { [self, step] in
            if step == self.step { body(self) }
        }
    }

    private func finish(_ result: Result<OwnedReply?, ServiceError>) {
        step += 1
        recall()
        (asked, atRisk) = ([:], [])
        if completion == nil, case .success(let reply?) = result,
            let batch = RequestBatch(puttingBack: reply, of: request)
        {
            putBack(batch, since: now)
        }
        answer(result)
    }

    private func answer(_ result: Result<OwnedReply?, ServiceError>) {
        guard let completion = completion.take() else { return }
        waits.forgetClient(claim.client)
        completion(result)
    }
}

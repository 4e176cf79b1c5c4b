package import KVBase
import KVEnvironment
import KVNodeCore
import KVRequests
package import KVService

/// Records this node's part of the timeline, and exchanges the timeline with the other nodes.
///
/// It does nothing until the process calls `start`, so simulated nodes have no timeline.
///
/// SENDABLE: touched on the home scheduler only; the methods that are not private hop there.
package final class TimelineKeeper: TimelineService, @unchecked Sendable {
    /// This divides `TrafficSample.intervalMilliseconds`, so that every interval gets the same number of readings.
    private static let tickMilliseconds: UInt64 = 2_000
    private static let ticksPerTrim = 30
    /// The maximum number of peers that one exchange tries.
    private static let attemptsMax = 4

    private let core: NodeCore
    private let services: any ClusterService
    private let reader: FactReader

    private var timeline: Timeline
    private var finder: EventFinder
    private var process = NodeSummary.Process()
    private var tickCount = 0
    /// The peers that have not answered yet.
    ///
    /// They are not asked again, so that calls to a frozen peer do not pile up.
    private var asked: Set<NodeID> = []
    private var rotation: Int

    init(_ core: NodeCore, _ services: any ClusterService, _ reader: FactReader) {
        self.core = core
        self.services = services
        self.reader = reader
        timeline = Timeline(run: core.settings.process, node: core.settings.node)
        finder = EventFinder(node: core.settings.node)
        rotation = Int(core.settings.process % 1_024)
    }

    private var now: UInt64 { core.clock.wallMilliseconds }

    /// Starts to record.
    ///
    /// `certificateExpiry` returns milliseconds since 1970, or nil without TLS.
    package func start(certificateExpiry: @escaping @Sendable () -> UInt64?) {
        services.serve(TimelineQuestion.service) { [self] in answer($0, from: $1, $2) }
        record(
            TimelineEvent(
                .node,
                "Node \(core.settings.node) started, with version \(core.settings.softwareVersion)."
            )
        )
        core.home.perform { [self] in scheduleTick(certificateExpiry) }
    }

    /// Adds an event, and immediately shares it, because this node may be about to stop.
    package func record(_ event: TimelineEvent) {
        core.home.perform { [self] in
            timeline.add([Timeline.Event(event: event)], at: now)
            exchange()
        }
    }

    /// Schedules the next tick by the wall clock, so that all nodes see a change at about the same time.
    private func scheduleTick(_ certificateExpiry: @escaping @Sendable () -> UInt64?) {
        let margin = Self.tickMilliseconds / 10
        let delay = Self.tickMilliseconds - (now + margin) % Self.tickMilliseconds + margin
        _ = core.home.schedule(afterNanoseconds: delay * 1_000_000) { [self] in
            guard !core.lifecycle.isStopping else { return }
            tick(certificateExpiresAt: certificateExpiry())
            scheduleTick(certificateExpiry)
        }
    }

    private func tick(certificateExpiresAt: UInt64?) {
        let now = now
        var reading = reader.read(now: now)
        reading.note.certificateExpiresAt = certificateExpiresAt
        timeline.add(TrafficSample(from: process, to: reading.process, at: now - min(now, Self.tickMilliseconds / 2)))
        process = reading.process
        timeline.add(finder.events(in: reading.facts), at: now)
        timeline.set(reading.note)
        tickCount += 1
        if tickCount % Self.ticksPerTrim == 0 { timeline.trim(now: now, members: reader.members) }
        exchange()
    }

    // MARK: Exchanging

    /// Exchanges new timeline entries with the next peer, round-robin.
    private func exchange(attempt: Int = 1) {
        let peers = reader.connectedPeers.filter { !asked.contains($0) }
        guard attempt <= min(Self.attemptsMax, peers.count) else { return }
        rotation += 1
        ask(peers[rotation % peers.count], hasNews: true) { [self] in exchange(attempt: attempt + 1) }
    }

    private func ask(_ peer: NodeID, hasNews: Bool, orElse fail: @escaping @Sendable () -> Void = {}) {
        asked.insert(peer)
        let question = TimelineQuestion(versions: timeline.versions, hasNews: hasNews)
        services.call(TimelineQuestion.service, on: peer, question.encoded) { [self] result in
            asked.remove(peer)
            guard let answer = try? TimelineAnswer(decoding: result.get()) else { return fail() }
            timeline.merge(answer.updates)
        }
    }

    private func answer(_ payload: [UInt8], from peer: NodeID, _ reply: ClusterService.Completion) {
        guard let question = try? TimelineQuestion(decoding: payload) else {
            return reply(.failure(ServiceError(.badRequest, "the question for the timeline cannot be decoded")))
        }
        reply(.success(TimelineAnswer(updates: timeline.updates(after: question.versions)).encoded))
        if question.hasNews { ask(peer, hasNews: false) }
    }

    // MARK: Reading

    package func traffic(since: UInt64, completion: @escaping @Sendable ([TrafficSample]) -> Void) {
        core.home.perform { [self] in
            // Omit an interval until all nodes' samples have had time to arrive, or the chart would dip at its end. The
            // number of nodes that know a sample at least doubles with each tick, so the delay grows with the logarithm
            // of the cluster's size.
            let ticks = UInt64(Int.bitWidth - reader.members.count.leadingZeroBitCount)
            let (now, delay) = (now, ticks * Self.tickMilliseconds)
            let start = max(since, now - min(now, Timeline.spanMilliseconds))
            completion(timeline.traffic(after: start, through: now - min(now, delay)))
        }
    }

    package func events(completion: @escaping @Sendable ([TimelineEvent]) -> Void) {
        core.home.perform { [self] in completion(timeline.events) }
    }

    package func notes(completion: @escaping @Sendable ([NodeID: NodeNote]) -> Void) {
        core.home.perform { [self] in completion(timeline.notes) }
    }
}

import KVBase
import KVService

/// One node's copy of the whole cluster's recent traffic, events and node notes.
///
/// Each process numbers the entries that it writes. Two copies converge if each fetches from the other the entries
/// above its own `versions`. An entry therefore outlives its writer, and a restarted node gets the history back from
/// its peers.
struct Timeline {
    /// The random id of one process of a node.
    typealias RunID = UInt64
    /// The highest entry number that a copy has received from each process.
    typealias Versions = [RunID: UInt64]

    struct Sample: Equatable {
        var number: UInt64
        var traffic: TrafficSample
    }

    struct Event: Equatable {
        var event: TimelineEvent
        /// The node, group or shard whose state changed; empty if only one node can see this event.
        ///
        /// Several nodes report such a change. An event is a duplicate if the subject's previous event has the same
        /// `state`.
        var subject = ""
        var state = ""
        var run: RunID = 0
        var number: UInt64 = 0
    }

    /// The entries of one process that another copy lacks.
    struct Update: Equatable {
        var run: RunID
        var node: NodeID
        var version: UInt64
        var samples: [Sample] = []
        var events: [Event] = []
        var note: NodeNote?
    }

    private struct Run {
        let node: NodeID
        var version: UInt64 = 0
        /// Sorted by number.
        var samples: [Sample] = []
    }

    static let spanMilliseconds: UInt64 = 3_600_000
    static let eventsPerKindMax = 100
    /// Once a list of updates has this many samples, no further process is added to it.
    static let updateSamplesMax = 2_000
    private static let samplesPerRunMax = Int(spanMilliseconds / TrafficSample.intervalMilliseconds) + 10

    private let own: RunID
    private let node: NodeID
    private var runs: [RunID: Run]
    /// Sorted by time.
    private var eventsByKind: [TimelineEvent.Kind: [Event]] = [:]
    private var latestNotes: [NodeID: (run: RunID, note: NodeNote)] = [:]

    init(run: RunID, node: NodeID) {
        (own, self.node) = (run, node)
        runs = [run: Run(node: node)]
    }

    // MARK: Writing

    /// Adds to this process's traffic in the interval that ends at `traffic.endsAt`.
    mutating func add(_ traffic: TrafficSample) {
        var sum = traffic
        if let last = runs[own]?.samples.last?.traffic, last.endsAt == traffic.endsAt { sum.add(last) }
        var update = nextUpdate
        update.samples = [Sample(number: update.version, traffic: sum)]
        apply([update])
    }

    mutating func add(_ events: [Event], at time: UInt64) {
        guard !events.isEmpty else { return }
        var update = nextUpdate
        for (offset, var event) in events.enumerated() {
            (event.run, event.number) = (own, update.version + UInt64(offset))
            (event.event.time, event.event.node) = (time, node)
            update.events.append(event)
        }
        update.version += UInt64(events.count - 1)
        apply([update])
    }

    mutating func set(_ note: NodeNote) {
        var update = nextUpdate
        update.note = note
        apply([update])
    }

    private var nextUpdate: Update { Update(run: own, node: node, version: (runs[own]?.version ?? 0) + 1) }

    // MARK: Exchanging

    var versions: Versions { runs.mapValues(\.version) }

    /// The entries that a copy with the given versions lacks, up to a limit; the next exchange brings the rest.
    func updates(after known: Versions) -> [Update] {
        var newEvents: [RunID: [Event]] = [:]
        for event in eventsByKind.values.joined() where event.number > known[event.run] ?? 0 {
            newEvents[event.run, default: []].append(event)
        }
        var (updates, sampleCount) = ([Update](), 0)
        for (id, run) in runs where run.version > known[id] ?? 0 && sampleCount < Self.updateSamplesMax {
            var update = Update(run: id, node: run.node, version: run.version)
            let lastKnown = run.samples.lastIndex { $0.number <= known[id] ?? 0 } ?? -1
            update.samples = Array(run.samples[(lastKnown + 1)...])
            update.events = newEvents[id] ?? []
            if let latest = latestNotes[run.node], latest.run == id { update.note = latest.note }
            sampleCount += update.samples.count
            updates.append(update)
        }
        return updates
    }

    /// Adopts a peer's entries.
    ///
    /// Updates to this process's own entries are ignored, because a peer cannot have newer ones.
    mutating func merge(_ updates: [Update]) { apply(updates.filter { $0.run != own }) }

    private mutating func apply(_ updates: [Update]) {
        var changedKinds: Set<TimelineEvent.Kind> = []
        for update in updates {
            var run = runs.removeValue(forKey: update.run) ?? Run(node: update.node)
            defer { runs[update.run] = run }
            guard update.version > run.version else { continue }
            for sample in update.samples where sample.number > run.version {
                // The sample of the current interval is written again while the interval lasts.
                if run.samples.last?.traffic.endsAt == sample.traffic.endsAt { run.samples.removeLast() }
                run.samples.append(sample)
            }
            run.samples.removeFirst(max(0, run.samples.count - Self.samplesPerRunMax))
            for event in update.events where event.number > run.version {
                eventsByKind[event.event.kind, default: []].append(event)
                changedKinds.insert(event.event.kind)
            }
            run.version = update.version
            guard let note = update.note else { continue }
            let latest = latestNotes[run.node]
            if latest?.run == update.run || update.run == own || note.writtenAt > latest?.note.writtenAt ?? 0 {
                latestNotes[run.node] = (update.run, note)
            }
        }
        for kind in changedKinds { eventsByKind[kind] = eventsByKind[kind].map(Self.tidied) }
    }

    /// Sorts events, and drops the duplicates and the oldest events.
    private static func tidied(_ events: [Event]) -> [Event] {
        var states: [String: String] = [:]
        let distinct = events.ordered(by: Event.precedes).filter {
            $0.subject.isEmpty || states.updateValue($0.state, forKey: $0.subject) != $0.state
        }
        return distinct.suffix(eventsPerKindMax)
    }

    /// Drops old traffic, the notes of removed nodes, and the processes that have no entries left.
    mutating func trim(now: UInt64, members: Set<NodeID>) {
        // A node with a wrong clock may have written samples that lie in the future.
        let kept = (now - min(now, Self.spanMilliseconds))...(now + Self.spanMilliseconds)
        latestNotes = latestNotes.filter { members.contains($0.key) }
        let named = Set(eventsByKind.values.joined().map(\.run) + latestNotes.values.map(\.run) + [own])
        for id in Array(runs.keys) {
            runs[id]?.samples.removeAll { !kept.contains($0.traffic.endsAt) }
            if runs[id]?.samples.isEmpty == true, !named.contains(id) { runs[id] = nil }
        }
    }

    // MARK: Reading

    /// The sum of all processes' traffic, oldest first, in the intervals that end after `start` and not after `end`.
    func traffic(after start: UInt64, through end: UInt64) -> [TrafficSample] {
        var sums: [UInt64: TrafficSample] = [:]
        for run in runs.values {
            for sample in run.samples where sample.traffic.endsAt > start && sample.traffic.endsAt <= end {
                sums[sample.traffic.endsAt, default: TrafficSample(endsAt: sample.traffic.endsAt)].add(sample.traffic)
            }
        }
        return sums.values.ordered { $0.endsAt < $1.endsAt }
    }

    /// All events, newest first.
    var events: [TimelineEvent] { eventsByKind.values.joined().ordered { Event.precedes($1, $0) }.map(\.event) }

    var notes: [NodeID: NodeNote] { latestNotes.mapValues(\.note) }
}

extension Timeline.Event {
    fileprivate static func precedes(_ one: Self, _ other: Self) -> Bool {
        (one.event.time, one.run, one.number) < (other.event.time, other.run, other.number)
    }
}

extension TrafficSample {
    fileprivate mutating func add(_ other: TrafficSample) {
        requests &+= other.requests
        failures &+= other.failures
        latencyCounts += repeatElement(0, count: max(0, other.latencyCounts.count - latencyCounts.count))
        for (bucket, count) in other.latencyCounts.enumerated() { latencyCounts[bucket] &+= count }
    }

    /// The traffic between two readings of a process's counters, in the interval that contains `time`.
    init(from before: NodeSummary.Process, to after: NodeSummary.Process, at time: UInt64) {
        var counts = after.latencyCounts
        for (bucket, count) in zip(counts.indices, before.latencyCounts) {
            counts[bucket] -= min(count, counts[bucket])
        }
        while counts.last == 0 { counts.removeLast() }
        self.init(
            endsAt: (time / Self.intervalMilliseconds + 1) * Self.intervalMilliseconds,
            requests: after.requests &- before.requests,
            failures: after.failures &- before.failures,
            latencyCounts: counts
        )
    }
}

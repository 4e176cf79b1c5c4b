/// Searches for an order of a history's events in which the model gives every reply that the clients got.
///
/// The order must respect real time and the order of each connection. Three rules keep the search small:
///
/// 1. The next event is the pending one that was answered first, or one that must or may affect it. All other events
///    commute with those, so they can wait. This is a partial-order reduction with stubborn sets.
/// 2. If a read has the right reply now, it happens now.
/// 3. An event with an unknown outcome is tried only after nearby orders without it have failed.
///
/// One early mistake can use up all steps. The search then starts again, with another meaning of "nearby".
struct OrderSearch {
    struct Event {
        var model: ModelEvent
        /// The index of the event's request, in the order of arrival.
        var request: Int
        var connection: Int
        /// Two requests of a connection keep their order only if these sets overlap.
        var scopes: NumberSet
        var arrived: Int
        var answered: Int
        /// The requests that must come after this event, although they arrived before `answered`.
        var followers: [Int] = []
        /// For an event with an unknown outcome, the requests after which it can no longer happen.
        var overwriters: [Int] = []

        var isCertain: Bool { model.reply != nil }

        func conflicts(with other: Event) -> Bool {
            model.writtenKeys.overlaps(other.model.keys) || other.model.writtenKeys.overlaps(model.keys)
        }

        /// Whether only the order of the connection puts this event first, because both were in flight together.
        func isPipelined(before other: Event) -> Bool {
            guard connection == other.connection, request < other.request, answered > other.arrived else {
                return false
            }
            if case .watch = model.action { return true }
            return scopes.overlaps(other.scopes)
        }
    }

    enum Verdict {
        case explained
        /// No order explains the event; `state` is the one with which the search came furthest.
        case impossible(Event, state: ModelState)
        /// The search gave up at the event.
        case undecided(Event, state: ModelState)
    }

    /// The beginning of an order.
    private struct Prefix {
        var state: ModelState
        /// The first certain event that is pending, and the later ones that are not.
        var next = 0
        var early: [Int] = []
        /// The uncertain events that have happened or can no longer happen, as bits.
        var spent: UInt128 = 0
        var score = 0
    }

    private struct Position: Hashable {
        let next: Int
        let early: [Int]
        let fingerprint: Int
    }

    /// Decides only the order in which an attempt tries the prefixes, so every attempt's verdict is valid.
    private struct Prices {
        /// How many certain events the search takes back before it tries one more uncertain event.
        var uncertainCost = 6
        /// Whether older uncertain events cost more, because they seldom happen late.
        var growWithAge = true
        /// The cost of an uncertain event once another of its pipeline has happened, as they often share a commit.
        var companionCost: Int?
    }

    /// The steps of each attempt.
    private static let stepsMax = 60_000
    private static let attempts: [Prices] = [
        Prices(), Prices(companionCost: -2), Prices(companionCost: 0),
        Prices(uncertainCost: 20, growWithAge: false, companionCost: -2),
        Prices(uncertainCost: 2, growWithAge: false, companionCost: 0),
        Prices(uncertainCost: 60, growWithAge: false, companionCost: 0),
        Prices(uncertainCost: 20, growWithAge: false), Prices(uncertainCost: 2, growWithAge: false),
    ]

    /// The certain events in the order of their answers, followed by the uncertain events.
    private let events: [Event]
    private let certainCount: Int
    /// For each event, the certain events that its connection puts first, or that name it as a follower.
    private let predecessors: [[Int]]
    /// For each uncertain event, the bits of the others that were in flight with it on its connection.
    private let companions: [UInt128]
    /// For each certain event, the later events that had arrived when it was answered.
    private var rivals: [[Int]?]
    /// The prefixes to extend, by score; each may come with an uncertain event that is to be tried first.
    private var open: [Int: [(prefix: Prefix, event: Int?)]] = [:]
    private var visited: [Position: [UInt128]] = [:]
    private var prices = Prices()

    init(_ history: [Event]) {
        let certain = history.filter(\.isCertain).sorted { ($0.answered, $0.request) < ($1.answered, $1.request) }
        events = certain + history.filter { !$0.isCertain }
        certainCount = certain.count
        let byConnection = Dictionary(grouping: certain.indices) { certain[$0].connection }
        let followed = certain.indices.filter { !certain[$0].followers.isEmpty }
        predecessors = events.map { event in
            (byConnection[event.connection] ?? []).filter { certain[$0].isPipelined(before: event) }
                + followed.filter { certain[$0].followers.contains(event.request) }
        }
        let uncertain = history.filter { !$0.isCertain }.prefix(UInt128.bitWidth)
        companions = uncertain.map { event in
            uncertain.indices.reduce(0) { bits, other in
                let isTogether =
                    uncertain[other].connection == event.connection && uncertain[other].answered > event.arrived
                    && event.answered > uncertain[other].arrived
                return isTogether ? bits | 1 << UInt128(other) : bits
            }
        }
        rivals = Array(repeating: nil, count: certain.count)
    }

    mutating func run(from state: ModelState) -> Verdict {
        var verdict = attempt(from: state, at: Self.attempts[0])
        for prices in Self.attempts.dropFirst() {
            guard case .undecided = verdict else { break }
            verdict = attempt(from: state, at: prices)
        }
        return verdict
    }

    private mutating func attempt(from state: ModelState, at prices: Prices) -> Verdict {
        (self.prices, open, visited) = (prices, [:], [:])
        var furthest = Prefix(state: state)
        add(furthest)
        for _ in 0..<Self.stepsMax {
            guard let score = open.keys.max(), let (prefix, event) = open[score]?.popLast() else {
                let isComplete = events.count - certainCount <= UInt128.bitWidth
                let stuck = events[furthest.next]
                return isComplete ? .impossible(stuck, state: furthest.state) : .undecided(stuck, state: furthest.state)
            }
            if open[score]?.isEmpty == true { open[score] = nil }
            guard prefix.next < certainCount else { return .explained }
            if prefix.next > furthest.next { furthest = prefix }
            guard let event else {
                extend(prefix)
                continue
            }
            for next in extensions(of: prefix, by: event) { add(next) }
        }
        return .undecided(events[furthest.next], state: furthest.state)
    }

    private mutating func add(_ prefix: Prefix) {
        let position = Position(next: prefix.next, early: prefix.early, fingerprint: prefix.state.fingerprint)
        // A prefix that has spent fewer uncertain events can do all that this one can.
        guard visited[position]?.contains(where: { $0 & ~prefix.spent == 0 }) != true else { return }
        visited[position, default: []].append(prefix.spent)
        open[prefix.score, default: []].append((prefix, nil))
    }

    private mutating func extend(_ prefix: Prefix) {
        let candidates = candidates(after: prefix)
        var found: [Prefix] = []
        for event in candidates where event < certainCount {
            let extended = extensions(of: prefix, by: event)
            if events[event].model.action.usesOnlyStore, events[event].model.writtenKeys.isEmpty, !extended.isEmpty {
                return add(extended[0])
            }
            found += extended
        }
        // The last event of a score is tried first, and a pipeline's later event would rule out its earlier ones.
        for event in prices.companionCost == nil ? candidates : candidates.reversed() where event >= certainCount {
            open[prefix.score - cost(of: event, after: prefix), default: []].append((prefix, event))
        }
        for next in found.reversed() { add(next) }
    }

    /// The pending events that may come next, by rule 1.
    private mutating func candidates(after prefix: Prefix) -> [Int] {
        func isPending(_ event: Int) -> Bool {
            guard event < certainCount else { return prefix.spent & bit(of: event) == 0 }
            return event >= prefix.next && !prefix.early.contains(event)
        }
        let first = events[prefix.next]
        let window =
            rivals[prefix.next]
            ?? (prefix.next + 1..<min(events.count, certainCount + UInt128.bitWidth)).filter {
                events[$0].arrived < first.answered
            }
        var (others, chosen, ready): ([Int], [Int], [Int]) = (window.filter(isPending), [prefix.next], [])
        var isChosen = Array(repeating: false, count: events.count)
        var (index, markedCount) = (0, 0)
        while index < chosen.count {
            let event = chosen[index]
            index += 1
            for added in chosen[markedCount...] { isChosen[added] = true }
            markedCount = chosen.count
            // Only pending events are chosen. In a long pipeline, one of the nearest predecessors usually is.
            guard predecessors[event].last(where: { isChosen[$0] }) == nil else { continue }
            if let earliest = predecessors[event].first(where: isPending) {
                chosen.append(earliest)
                others.removeAll { $0 == earliest }
            } else {
                ready.append(event)
                chosen += others.filter { events[$0].conflicts(with: events[event]) }
                others.removeAll { events[$0].conflicts(with: events[event]) }
            }
        }
        rivals[prefix.next] = window
        return ready.sorted()
    }

    private func bit(of uncertain: Int) -> UInt128 { 1 << UInt128(uncertain - certainCount) }

    private func discount(for uncertain: Int, after prefix: Prefix) -> Int? {
        prefix.spent & companions[uncertain - certainCount] == 0 ? nil : prices.companionCost
    }

    /// The price of trying an uncertain event.
    private func cost(of uncertain: Int, after prefix: Prefix) -> Int {
        if let cost = discount(for: uncertain, after: prefix) { return cost }
        guard prices.growWithAge else { return prices.uncertainCost }
        let ended = events[uncertain].answered
        let age = (0..<prefix.next).reversed().prefix { events[$0].answered > ended }.count
        return prices.uncertainCost + age / 2
    }

    private func extensions(of prefix: Prefix, by event: Int) -> [Prefix] {
        let states = prefix.state.successors(after: events[event].model)
        guard !states.isEmpty else { return [] }
        var next = prefix
        if event < certainCount {
            next.score += 1
            for other in certainCount..<min(events.count, certainCount + UInt128.bitWidth)
            where events[other].overwriters.contains(events[event].request)
                && events[other].model.writtenKeys.overlaps(events[event].model.writtenKeys)
            {
                next.spent |= bit(of: other)
            }
            next.early = (next.early + [event]).sorted()
            while next.early.first == next.next {
                (next.next, next.early) = (next.next + 1, Array(next.early.dropFirst()))
            }
        } else {
            next.score -= discount(for: event, after: prefix) ?? prices.uncertainCost
            next.spent |= bit(of: event)
            // An earlier write that has not happened yet would now be overtaken.
            for other in certainCount..<event
            where events[other].isPipelined(before: events[event]) && events[other].conflicts(with: events[event]) {
                if case .putBack = events[other].model.action { continue }
                next.spent |= bit(of: other)
            }
        }
        return states.map { state in
            next.state = state
            return next
        }
    }
}

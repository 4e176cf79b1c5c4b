import DequeModule

/// Finds how far past each backup the uploaded log reaches without a gap, in bounded memory.
///
/// Each round of uploads ends with a *mark*, an object that names the previous round (docs/formats/archive.md). This
/// chain forks if two directors overlap, or if a mark was stored but the reply was lost. Every branch is valid.
struct ChainTracer {
    /// How many recent rounds are remembered.
    ///
    /// A round links to an older one only if a deposed director wrote this many rounds in between.
    private static let rememberedMax = 4096

    private(set) var timeline: Timeline
    /// For each round, the indexes in `timeline.backups` of the backups that start at it.
    private var bases: [Stamp: [Int]] = [:]
    /// For each round, the indexes in `timeline.backups` of the backups that it continues.
    private var continued: [Stamp: [Int]] = [:]
    private var remembered = Deque<Stamp>()
    private let oldestBase: Stamp?

    init(_ backups: [Timeline.Backup]) {
        timeline = Timeline(backups: backups)
        for (position, backup) in backups.enumerated() {
            if let base = backup.base { bases[base, default: []].append(position) }
        }
        oldestBase = bases.keys.min()
    }

    /// Adds the next round of the listing, and returns a description of any damage that it reveals.
    mutating func add(_ round: StoredRound) -> String? {
        guard let mark = round.mark else { return nil }
        if mark.link.previous == nil, let ended = timeline.head.flatMap(backups(continuedBy:)) {
            for position in ended { timeline.backups[position].endsAtNewChain = true }
        }
        let before = mark.link.previous.flatMap(backups(continuedBy:))
        let positions = round.link == nil ? [] : before ?? []
        for position in positions where mark.link.isWhole {
            timeline.backups[position].untilMs = max(timeline.backups[position].untilMs, round.stamp.timeMs)
        }
        (continued[round.stamp], timeline.head) = (positions, round.stamp)
        remembered.append(round.stamp)
        if remembered.count > Self.rememberedMax { continued[remembered.removeFirst()] = nil }
        guard let oldestBase, round.stamp > oldestBase else { return nil }
        if let problem = round.problem { return problem }
        if round.link == nil { return "an object of \(round.stamp.roundPrefix)_… is missing" }
        guard before == nil, let previous = mark.link.previous, previous > oldestBase else { return nil }
        return "the mark of \(previous.roundPrefix)_… is missing"
    }

    /// The timeline as of a round, or of the last one that was listed.
    func finish(at head: Stamp?) -> Timeline {
        var timeline = timeline
        timeline.head = head ?? timeline.head
        for position in timeline.head.flatMap(backups(continuedBy:)) ?? [] { timeline.backups[position].isOpen = true }
        return timeline
    }

    /// Nil if the round is unknown.
    private func backups(continuedBy round: Stamp) -> [Int]? {
        guard let starting = bases[round] else { return continued[round] }
        return continued[round, default: []] + starting
    }
}

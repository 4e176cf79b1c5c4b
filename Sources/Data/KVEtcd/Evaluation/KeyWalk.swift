/// Visits the keys of a range as they were at one revision, in ascending order.
///
/// For each key, the *candidate* is the first old version that was replaced after that revision, or else the live
/// version. The key existed at the revision if its candidate was written at or before the revision.
struct KeyWalk {
    typealias Version = (key: [UInt8], head: EtcdHead)

    /// How many old versions of a key are stepped over before a seek is cheaper.
    private static let stepsMax = 8

    private let view: EtcdView
    private let revision: Int64
    private var live: (any EtcdCursor)?
    private var old: (any EtcdCursor)?
    private var nextLive: Version?
    private var nextOld: Version?

    init(_ keys: EtcdKeyRange, at revision: Int64, _ view: EtcdView) throws {
        (self.view, self.revision) = (view, revision)
        let format = view.format
        if keys.isSingle {
            nextLive = try view.head(of: keys.key).map { (keys.key, $0) }
            if let nextLive, nextLive.head.place.revision <= revision { return }
        } else {
            guard !keys.isEmpty else { return }
            let end = keys.limit.map(format.live) ?? format.end(.live)
            live = try view.cursor(from: format.live(keys.key), below: end)
            try advanceLive()
        }
        guard revision < view.state.revision else { return }
        let end = keys.limit.map { format.old($0, end: 0) } ?? format.end(.old)
        old = try view.cursor(from: format.old(keys.key, end: revision + 1), below: end)
        try advanceOld()
    }

    mutating func next() throws -> Version? {
        while let candidate = try nextCandidate() {
            if view.isApplying { try view.charge(candidate.key.count) }
            if candidate.head.place.revision <= revision { return candidate }
        }
        return nil
    }

    /// Counts the keys that `next` has not returned.
    consuming func countRest() throws -> Int64 {
        var count: Int64 = 0
        let isPresent = old == nil || view.plantedBugs.contains(.countIgnoresRevision)
        guard isPresent, !view.isApplying, let live else {
            while try next() != nil { count += 1 }
            return count
        }
        while live.isValid {
            count += 1
            try live.next()
        }
        return count + (nextLive == nil ? 0 : 1)
    }

    private mutating func nextCandidate() throws -> Version? {
        guard let replaced = nextOld, nextLive?.key.lexicographicallyPrecedes(replaced.key) != true else {
            let candidate = nextLive
            try advanceLive()
            return candidate
        }
        if nextLive?.key == replaced.key { try advanceLive() }
        try advanceOld()
        return replaced
    }

    private mutating func advanceLive() throws {
        nextLive = nil
        guard case .live(let key, let head) = try live?.decodedRow() else { return }
        nextLive = (key, head)
        try live?.next()
    }

    private mutating func advanceOld() throws {
        let finished = nextOld.take()?.key
        var (skipped, steps): ([UInt8], Int) = ([], 0)
        while case .old(let key, let end, let head) = try old?.decodedRow() {
            if key != finished, end > revision {
                nextOld = (key, head)
                return
            }
            if view.isApplying { try view.charge(key.count) }
            (skipped, steps) = (key, key == skipped ? steps + 1 : 0)
            if steps == Self.stepsMax {
                try old?.seek(to: view.format.old(key, end: key == finished ? .max : revision + 1))
            } else {
                try old?.next()
            }
        }
    }
}

import KVBase
import KVClient

/// Imports a running Redis source, with one feed for each master.
///
/// Feeds only name the keys that may have changed. In each step, the import reads those keys from the master that has
/// them now, and writes them whole. One thread does all this, so a later read always overwrites an earlier one. A key
/// that migrates is therefore safe, in whichever order the old master's DEL and the new master's RESTORE arrive.
final class ServerImport {
    struct Options: Sendable {
        var follows = false
        /// Whether to use SCAN even if the source accepts replicas.
        var scans = false
        var trustsNotifications = false
        var deletesOthers = false
        /// How long an outage of the source may last.
        var giveUpAfter: Duration
    }

    private enum Phase {
        case following
        /// The user has asked to finish. Once the feeds are `marked`, only the changes before their marks remain.
        case finishing(marked: Bool)
    }

    /// The interval of heartbeats, and of looking up the masters and the lag.
    private static let interval = Duration.seconds(1)

    private let source: RedisSource
    private let job: RedisImport
    private let options: Options
    private let queue: CopyQueue
    private var feeds: [SourceLayout.Master: any SourceFeed] = [:]
    /// The layout for which `feeds` were made.
    private var layout: SourceLayout
    private var phase = Phase.following
    private var surveyedAt = ContinuousClock.now
    /// When the present outage began; nil while the source works.
    private var outageStart: ContinuousClock.Instant?

    init(_ source: RedisSource, job: RedisImport, options: Options) {
        (self.source, self.job, self.options, layout) = (source, job, options, source.layout)
        queue = CopyQueue(source, job: job)
        if options.follows || options.deletesOthers { job.ledger = KeyLedger(isBySlot: source.isCluster) }
    }

    func run(into target: BlockingTarget) throws {
        if source.isPartial == true { job.report([.unknownMasters]) }
        if options.follows { try checkPermissions() }
        if options.deletesOthers {
            // Treat the cluster's keys as imported earlier. Those that the copy does not overwrite are then stale.
            try target.forEachPage(in: job.scope, of: source, keysOnly: true) { rows in
                for row in rows { try job.ledger?.noteWrite(of: row.key) }
                try job.tick()
            }
        }
        var sentAt = ContinuousClock.now
        job.keepAlive = { [self] in
            guard .now - sentAt >= Self.interval else { return }
            sentAt = .now
            for feed in feeds.values { feed.sendHeartbeat() }
        }
        defer { job.keepAlive = {} }
        adoptLayout()
        guard !options.follows else { return try runSteps() }
        try source.whileAtRest(remedy: "import with --follow, which handles that", runSteps)
    }

    /// Throws if a master refuses a command that following needs, rather than failing after a long copy.
    private func checkPermissions() throws {
        for master in layout.masters {
            try source.links.using(master.endpoint) { link in
                _ = try link.info("replication")
                guard try !link.isKvrocks() else {
                    let problem =
                        "cannot follow Kvrocks at \(master.endpoint), because it does not replicate as Redis does"
                    throw CtlFailure(
                        .error,
                        "cannot_follow",
                        "\(problem); stop the writers, and import without --follow"
                    )
                }
                try link.read([Array("kvctl-import-probe".utf8)], in: 0, isAsking: source.isCluster) { _, _ in }
            }
        }
    }

    private func runSteps() throws {
        while true {
            do {
                if try step() { return }
                outageStart = nil
            } catch let failure as CtlFailure where failure.isOutage {
                try waitAfter(failure)
            }
        }
    }

    private func waitAfter(_ failure: CtlFailure) throws {
        // Drop the advice after the semicolon, which applies only to a source that has never been reached.
        let problem = failure.message.prefix { $0 != ";" }
        if outageStart == nil { job.tell("\(problem); trying again") }
        let start = outageStart ?? .now
        outageStart = start
        guard .now - start < options.giveUpAfter else {
            let remedy = "repair the source and import again; to wait longer, raise --give-up-after"
            throw CtlFailure.outage("\(problem). Gave up after \((.now - start).components.seconds) s; \(remedy)")
        }
        job.note = ", reconnecting"
        forgetMarks()
        try job.settle()
        for _ in 0..<3 {
            try job.tick()
            RedisSocket.wait(forAny: [])
        }
    }

    /// Does a bounded amount of work for every master, and returns whether the import is complete.
    private func step() throws -> Bool {
        if outageStart != nil || (options.follows && .now - surveyedAt >= Self.interval) { try survey() }
        var isBusy = job.ledger?.hasStaleKeys == true
        // Take the stale keys first, while the queue is empty. A key that is queued but not yet written would count as
        // stale.
        queue.add(stored: try job.ledger?.takeStaleKeys() ?? [])
        for master in layout.masters { isBusy = try advance(master) || isBusy }
        try queue.copy()
        for feed in feeds.values { feed.confirm() }
        showProgress()
        try job.tick()
        if try isComplete() { return true }
        if !isBusy { RedisSocket.wait(forAny: feeds.values.compactMap(\.socket)) }
        return false
    }

    private func advance(_ master: SourceLayout.Master) throws -> Bool {
        do {
            return try feeds[master]?.advance(mayFetchSnapshot: !feeds.values.contains { $0.holdsSnapshot }) ?? false
        } catch let refusal as ReplicaFeed.Refused {
            job.tell("Redis at \(master.endpoint) refuses replicas (\(refusal.reply)); scanning its keys instead")
            feeds[master] = scanFeed(master)
            return true
        }
    }

    // MARK: The masters

    private var isCopying: Bool { feeds.values.contains { $0.isCopying } }

    /// Looks up the masters, and measures the lag unless the final marks are set.
    private func survey() throws {
        try source.refresh()
        adoptLayout()
        surveyedAt = .now
        if case .finishing(marked: true) = phase { return }
        for feed in feeds.values where options.follows && !feed.isCopying { try feed.setMark() }
    }

    private func adoptLayout() {
        let earlier = exchange(&layout, with: source.layout)
        if layout.masters != earlier.masters { job.tell("the source is now \(source.description)") }
        // Read the keys of moved slots again. An atomic migration does not name the keys that leave a master, and a
        // master may vanish with unread changes.
        if case let moved = layout.slotsMoved(since: earlier), !moved.isEmpty { queue.add(slots: moved) }
        feeds = feeds.filter { layout.masters.contains($0.key) }
        for master in layout.masters where feeds[master] == nil {
            forgetMarks()
            feeds[master] = options.scans ? scanFeed(master) : ReplicaFeed(master, queue, follows: options.follows)
        }
    }

    private func scanFeed(_ master: SourceLayout.Master) -> any SourceFeed {
        if options.follows, job.streams == nil { job.streams = KeyLedger(isBySlot: false) }
        return ScanFeed(master, queue, follows: options.follows, trustsNotifications: options.trustsNotifications)
    }

    // MARK: Finishing

    private func isComplete() throws -> Bool {
        guard !isCopying else {
            forgetMarks()
            return false
        }
        guard job.ledger?.hasStaleKeys != true else { return false }
        guard options.follows else { return true }
        if !exchange(&job.isFollowing, with: true) {
            job.tell("the snapshot is imported; following changes. Stop the writers, then press Ctrl-C to finish")
        }
        switch phase {
        case .following where job.signals.count > 0: try beginFinishing()
        case .following: break
        case .finishing(marked: false):
            try surveyAgreedMasters()
            phase = .finishing(marked: !isCopying)
        case .finishing(marked: true):
            guard feeds.values.allSatisfy({ $0.hasReachedMark }) else { break }
            // A master may have been replaced while the last changes were copied.
            try surveyAgreedMasters()
            return !isCopying && job.ledger?.hasStaleKeys != true
        }
        return false
    }

    private func forgetMarks() {
        if case .finishing = phase { phase = .finishing(marked: false) }
    }

    private func beginFinishing() throws {
        job.tellOnce("carrying over the last changes; press Ctrl-C again to give up")
        for feed in feeds.values { try feed.prepareToFinish() }
        // Reading and acknowledging through a consumer group sends no notification.
        if let streams = job.streams {
            streams.markStale(0..<Slot.count, before: streams.beginGeneration())
            while streams.hasStaleKeys {
                queue.add(stored: try streams.takeStaleKeys())
                try queue.copy()
            }
        }
        phase = .finishing(marked: false)
    }

    /// Like `survey`, but throws while the masters disagree, because one of them may know of a further master.
    private func surveyAgreedMasters() throws {
        try survey()
        guard layout.isAgreed else { throw CtlFailure.outage("the masters of the Redis Cluster disagree about slots") }
    }

    private func showProgress() {
        guard job.isFollowing else {
            job.note = ""
            return
        }
        guard !isCopying, job.ledger?.hasStaleKeys != true else {
            job.note = ", copying again"
            return
        }
        let lags = feeds.values.compactMap(\.lagBytes)
        let verb = if case .following = phase { "following" } else { "finishing" }
        job.note = ", \(verb)" + (lags.isEmpty ? "" : ", lag \(sizeText(lags.reduce(0, +)))")
    }
}

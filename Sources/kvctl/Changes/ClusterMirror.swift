import KVBase
import KVClient
import KVRedisFormat

/// Imports another cluster by copying its keys and then applying its change stream.
///
/// The import only writes values that a key has had in the source, and writes the key again after every later change.
/// So replaying changes after a restart is harmless, and the target matches the source once the stream is drained.
actor ClusterMirror {
    struct Options {
        /// The path of the state file; nil without `--follow`.
        var followsWith: String?
        var resumes = false
        var deletesOthers = false
        var keyFormat: KeyFormat
    }

    /// The state file is written at most this often.
    private static let saveInterval = Duration.seconds(1)
    /// The change stream omits function libraries, so they are read again this often.
    private static let libraryInterval = Duration.seconds(5)
    /// Limits concurrent copies, since each may hold a page of a collection in memory.
    private static let copiesMax = 8

    private let source: KVClient
    private let writer: KeyWriter
    private let options: Options
    private let signals: StopSignals
    private let libraries: LibraryCopy
    /// When the libraries were last read; nil if the source's user may not read them.
    private var librariesReadAt: ContinuousClock.Instant? = .now
    private var state = MirrorState()
    private var savedAt = ContinuousClock.now
    private var line = ProgressLine(unit: "keys")
    /// Whether the initial copy is complete.
    ///
    /// After that, the first Ctrl-C no longer aborts the import, but lets it apply the pending changes and finish.
    private(set) var isFollowing = false
    private(set) var isComplete = false
    private(set) var leftOut = LeftOut()

    init(source: KVClient, writer: KeyWriter, options: Options, signals: StopSignals) {
        (self.source, self.writer, self.options, self.signals) = (source, writer, options, signals)
        libraries = LibraryCopy(to: writer.client)
    }

    private var target: KVClient { writer.client }

    func run() async throws {
        defer { line.end() }
        let isResumed = try await prepare()
        // Ignore errors, because the answer is needed only for a warning.
        if state.source != nil, (try? await source.readableEtcdKeyspaces())?.isEmpty == false {
            line.tell("warning: " + EtcdKeyspaceCommand.omission)
        }
        if options.followsWith == nil {
            _ = try await list(deletesOthers: options.deletesOthers)
        } else {
            var deletesOthers = options.deletesOthers || isResumed
            while true {
                if state.position == nil { try save(try await list(deletesOthers: deletesOthers)) }
                if try await follow() { break }
                line.tell("the source no longer keeps the next changes; listing its keys again")
                try save(nil)
                deletesOthers = true
            }
        }
        try await copyLibraries()
        isComplete = true
    }

    private func copyLibraries() async throws {
        guard librariesReadAt.take() != nil else { return }
        let catalog: [UInt8]?
        do { catalog = try await source.page(of: StoredLibrary.catalogKey)?.elements.first?.member } catch {
            guard case .httpStatus(403, _) = error else { throw ClusterSource.failure(error) }
            return line.tell("warning: function libraries are copied only if --from-user names an administrator")
        }
        let stored = try catalog?.withUnsafeBytes(StoredLibrary.decodeCatalog) ?? []
        let sources = Dictionary(stored.map { ($0.name, $0.source) }) { _, last in last }
        for part in try await libraries.copy(sources, areAll: true) { _ = leftOut.add(part.name, because: part.reason) }
        librariesReadAt = .now
    }

    /// Checks that the import will not destroy data, and returns whether it resumes an earlier run.
    private func prepare() async throws -> Bool {
        async let ids = [source.clusterID(), target.clusterID()]
        state = await MirrorState(source: ids[0], target: ids[1])
        guard state.source == nil || state.source != state.target else {
            throw CtlFailure.usage("--from names the cluster that you import into; check the addresses")
        }
        guard let path = options.followsWith else { return false }
        if options.resumes, let saved = try MirrorState.read(path) {
            guard !saved.contradicts(state) else {
                let remedy = "check the addresses, or start over without --resume"
                throw CtlFailure(.error, "bad_state", "\(path) belongs to an import between other clusters; \(remedy)")
            }
            state = saved
            return true
        }
        let first = try await target.scan(ScanQuery(pageSize: 100, keysOnly: true))
        guard options.deletesOthers || first.rows.allSatisfy({ Database(of: $0.key) == .system }) else {
            throw CtlFailure(
                .error,
                "not_empty",
                "the target has keys, and --follow would delete those that the source lacks; pass --delete-others to "
                    + "agree, or --resume to continue an earlier import"
            )
        }
        try save(nil)
        return false
    }

    /// Copies all keys, and returns the change stream position at which the copy started.
    private func list(deletesOthers: Bool) async throws -> ChangePosition? {
        isFollowing = false
        var page = try await sourcePage(at: nil)
        let position = page.position
        guard position != nil || options.followsWith == nil else {
            let remedy = "run 'kvctl changes keep' on the source, or import without --follow"
            throw CtlFailure(.error, "changes_off", "the source's change stream is off; \(remedy)")
        }
        var sweptThrough: [UInt8] = []
        while true {
            var actions: [[UInt8]: MirrorPlan.Action] = [:]
            for row in page.rows where Database(of: row.key) != .system {
                actions[row.key] = MirrorPlan.action(for: row)
            }
            let last = page.cursor == nil ? nil : page.rows.last?.key ?? sweptThrough
            if deletesOthers, last != sweptThrough {
                // Within this page's key range, delete the keys that exist only in the target. Keep the key
                // `sweptThrough`, which belongs to the previous page.
                try await sweep(ScanQuery(start: sweptThrough, end: last)) { key in
                    actions[key] == nil && (key != sweptThrough || key.isEmpty)
                }
            }
            try await perform(actions)
            show("")
            guard let last else { return position }
            sweptThrough = last
            page = try await sourcePage(at: page.cursor)
        }
    }

    private func sourcePage(at cursor: String?) async throws -> ScanPage {
        try await ClusterSource.reading { [source] in try await source.scan(ScanQuery(), cursor: cursor) }
    }

    /// Applies the source's changes until a signal arrives.
    ///
    /// Returns false if the source has already dropped changes that the import needs.
    private func follow() async throws -> Bool {
        var query = ChangeQuery()
        query.database = nil
        query.progressInterval = .seconds(1)
        var reader = ChangeReader(source, query, from: state.position.map(ChangePosition.init) ?? .oldest)
        isFollowing = true
        line.tell("following changes. To finish, stop the writers and press Ctrl-C")
        var isFinishing = false
        while true {
            if signals.count > 0, !exchange(&isFinishing, with: true) {
                line.tell("carrying over the last changes; press Ctrl-C again to give up")
            }
            let step: ChangeReader.Step
            // When the import is finishing, turn off long polling. A read that does not long-poll is guaranteed to see
            // every acknowledged write.
            do { step = try await reader.next(waits: !isFinishing) } catch { throw ClusterSource.failure(error) }
            switch step {
            case .failed(let error): throw ClusterSource.failure(error)
            case .compacted: return false
            case .page(let page):
                try await carry(MirrorPlan(page.events, hasMore: page.hasMore))
                let isDone = isFinishing && !page.hasMore
                if isDone || .now - savedAt >= Self.saveInterval { try save(page.position) }
                if isDone { return true }
                if let librariesReadAt, .now - librariesReadAt >= Self.libraryInterval { try await copyLibraries() }
                show(page.hasMore ? ", catching up" : ", following")
            }
        }
    }

    private func carry(_ plan: MirrorPlan) async throws {
        for database in plan.flushes.keys {
            try await sweep(ScanQuery(prefix: database.prefix)) {
                Database(of: $0) == database && plan.isFlushed($0)
            }
        }
        try await perform(plan.actions)
    }

    /// Returns when the target has acknowledged all actions.
    private func perform(_ actions: [[UInt8]: MirrorPlan.Action]) async throws {
        func writes(where isWanted: (MirrorPlan.Action) -> Bool) -> [KeyWrite] {
            actions.filter { isWanted($0.value) }
                .map { KeyWrite($0.value, on: $0.key, from: source, follows: options.followsWith != nil) }
        }
        defer {
            for omission in writer.takeOmissions() {
                _ = leftOut.add(omission.name(as: options.keyFormat), because: omission.reason)
            }
        }
        try await writer.perform(writes { $0 != .copy && $0 != .copyLongString })
        // Each long string is held in memory whole.
        try await writer.perform(writes { $0 == .copyLongString }, concurrencyMax: 1)
        try await writer.perform(writes { $0 == .copy }, concurrencyMax: Self.copiesMax)
    }

    /// Deletes every key in the target cluster that matches the query and for which `isGone` returns true.
    private func sweep(_ query: ScanQuery, deletingIf isGone: ([UInt8]) -> Bool) async throws {
        var query = query
        query.keysOnly = true
        var cursor: String?
        repeat {
            let page = try await target.scan(query, cursor: cursor)
            let keys = page.rows.map(\.key).filter { Database(of: $0) != .system && isGone($0) }
            try await perform(Dictionary(keys.map { ($0, .delete) }) { first, _ in first })
            cursor = page.cursor
        } while cursor != nil
    }

    private func save(_ position: ChangePosition?) throws {
        guard let path = options.followsWith, position == nil || position?.description != state.position else { return }
        state.position = position?.description
        try state.write(path)
        savedAt = .now
    }

    private func show(_ note: String) {
        line.show(count: writer.keysWritten, position: 0, note: note, isAwaited: isFollowing)
    }
}

import KVBase
import KVRequests
import KVTelemetry
import NIOCore
import Synchronization

/// Reads and changes the cluster's loaded scripts on behalf of one client.
///
/// The requests bypass the client's permissions, because the scripts are stored under internal keys. Completions run in
/// a later turn of the client's event loop.
struct ScriptStore: Sendable {
    typealias Completion = @Sendable (RESPError?) -> Void

    /// The result of reading the stored scripts: the summary, at most one bucket, and the versions of the keys read.
    private struct Reading {
        var summary = ScriptSummary()
        var bucket = ScriptBucket()
        var versions: [(key: [UInt8], version: UInt64)] = []
        var isDamaged = false
    }

    /// The maximum number of attempts if other listeners change the scripts concurrently.
    private static let triesMax = 1_000
    /// How long the cache is trusted after a failed read.
    ///
    /// This keeps scripts running while the group that stores them is down.
    private static let leaseAfterFailure = TimeAmount.seconds(10)
    private static let damaged = RESPError.line(
        "ERR the loaded scripts cannot be decoded; run SCRIPT FLUSH and load them again"
    )

    let session: RedisSession

    private var shared: RESPShared { session.shared }
    private var eventLoop: any EventLoop { session.loop.eventLoop }
    private var lease: TimeAmount { .milliseconds(shared.settings.scripts.leaseMilliseconds) }

    /// Logs the failure of a change that ran after EXEC.
    ///
    /// The client cannot be told, because it already has its reply.
    func logFailure(_ error: RESPError?) {
        guard let error else { return }
        shared.logger.warning(
            "SCRIPT LOAD or FLUSH in a transaction did not reach the other nodes; repeat it",
            metadata: .keys([.error: error.text])
        )
    }

    // MARK: Finding

    /// Returns a cached script, or nil if it is missing or the cache's lease has expired.
    ///
    /// Renews an aging lease in the background. If that read fails, the lease expires as usual.
    func leased(_ digest: String) -> CachedScript? {
        let now = eventLoop.now
        let (isValid, mustRenew) = shared.loadedScripts.withLock { $0.useLease(at: now) }
        if mustRenew { read(bucket: nil) { _ in } }
        return isValid ? shared.script(digest) : nil
    }

    /// Updates this listener's cache from the cluster, so that it has the stored scripts with these digests.
    func fetch(_ digests: [String], _ done: @escaping Completion) {
        read(bucket: nil) { result in
            let missing = Set(digests).filter { ScriptBucket.number(of: $0) != nil && shared.script($0) == nil }
            switch result {
            case .success(let reading) where reading.summary.size == 0 && !reading.isDamaged: done(nil)
            case .success: fetch(buckets: Array(Dictionary(grouping: missing, by: ScriptBucket.number).values), done)
            case .failure(let error):
                if missing.isEmpty {
                    shared.loadedScripts.withLock { $0.leaseEnd = eventLoop.now + Self.leaseAfterFailure }
                }
                done(missing.isEmpty ? nil : error)
            }
        }
    }

    /// Fetches and caches scripts, given their digests grouped by bucket.
    ///
    /// The buckets are read one at a time to limit memory use.
    private func fetch(buckets: [[String]], _ done: @escaping Completion) {
        guard let digests = buckets.last else { return done(nil) }
        read(bucket: ScriptBucket.number(of: digests[0]), done) { reading in
            guard !reading.isDamaged else { return done(Self.damaged) }
            for source in digests.compactMap({ reading.bucket.sources[$0] }) {
                if let script = try? CachedScript(source) { keep(script, reading) }
            }
            fetch(buckets: buckets.dropLast(), done)
        }
    }

    // MARK: Loading

    /// Stores a script in the cluster.
    ///
    /// If the disks are full, only this listener keeps the script. Workers may need it to drain their queues.
    func load(_ script: CachedScript, _ done: @escaping Completion) {
        let end: Completion = { error in
            guard let error else { return done(nil) }
            done(error.text.hasPrefix("DISKFULL ") ? keepUnstored(script) : error)
        }
        // Most scripts are already stored, so check that before queueing behind other changes.
        read(bucket: ScriptBucket.number(of: script.digest), end) { reading in
            guard reading.bucket.sources[script.digest] != nil else { return loadInTurn(script, end) }
            keep(script, reading)
            end(nil)
        }
    }

    /// Stores a script once this listener's earlier changes have finished.
    func loadInTurn(_ script: CachedScript, _ done: @escaping Completion) {
        inTurn(done) { store(script, tries: 0, $0) }
    }

    private func store(_ script: CachedScript, tries: Int, _ done: @escaping Completion) {
        guard let number = ScriptBucket.number(of: script.digest) else { preconditionFailure("a malformed digest") }
        read(bucket: number, done) { reading in
            guard !reading.isDamaged else { return done(Self.damaged) }
            let stored: Completion = { error in
                if error == nil { keep(script, reading) }
                done(error)
            }
            var (summary, bucket) = (reading.summary, reading.bucket)
            guard bucket.sources.updateValue(script.source, forKey: script.digest) == nil else { return stored(nil) }
            if let refusal = refusal(of: script, beside: summary.size) { return done(refusal) }
            summary.size += script.loadedSize
            let values = [(ScriptSummary.key, summary.encoded), (ScriptBucket.key(number), bucket.encoded)]
            write(values, after: reading, tries: tries, stored) { store(script, tries: tries + 1, done) }
        }
    }

    private func keep(_ script: CachedScript, _ reading: Reading) {
        shared.loadedScripts.withLock { $0.keep(script, storedAfter: reading.summary.flushedAt) }
    }

    private func keepUnstored(_ script: CachedScript) -> RESPError? {
        shared.loadedScripts.withLock { loaded in
            if loaded.scripts[script.digest] == nil, let refusal = refusal(of: script, beside: loaded.size) {
                return refusal
            }
            loaded.keep(script, storedAfter: loaded.flushedAt)
            return nil
        }
    }

    private func refusal(of script: CachedScript, beside size: Int) -> RESPError? {
        let limit = shared.current(\.scripts.loadedBytesMax)
        guard size > limit - script.loadedSize else { return nil }
        shared.scriptOverruns.add()
        return .line(
            "ERR the loaded scripts would exceed limits.loaded_script_bytes (\(limit) bytes);"
                + " raise that setting, or run SCRIPT FLUSH"
        )
    }

    // MARK: Flushing

    /// Removes all stored scripts.
    ///
    /// Before calling `done`, it waits for one lease period, so that no other listener still uses a cached copy.
    func flush(_ done: @escaping Completion) {
        let end: Completion = { error in eventLoop.scheduleTask(in: lease) { done(error) } }
        inTurn(end) { flush(tries: 0, $0) }
    }

    private func flush(tries: Int, _ done: @escaping Completion) {
        read(bucket: nil, done) { reading in
            let before = reading.summary.flushedAt
            let summary = ScriptSummary(flushedAt: max(shared.settings.now(), before &+ 1))
            let flushed: Completion = { error in
                if error == nil {
                    shared.loadedScripts.withLock { _ = $0.learn(flushedAt: summary.flushedAt, before: before) }
                }
                done(error)
            }
            let buckets = (UInt8.min...UInt8.max).map(ScriptBucket.key)
            write([(ScriptSummary.key, summary.encoded)], removing: buckets, after: reading, tries: tries, flushed) {
                flush(tries: tries + 1, done)
            }
        }
    }

    // MARK: Requests

    private func inTurn(_ done: @escaping Completion, _ change: @escaping @Sendable (@escaping Completion) -> Void) {
        shared.scriptStoreTurns.take { [eventLoop] turn in
            eventLoop.execute { change { error in withExtendedLifetime(turn) { done(error) } } }
        }
    }

    private func read(bucket: UInt8?, _ failed: @escaping Completion, then next: @escaping @Sendable (Reading) -> Void)
    {
        read(bucket: bucket) { result in
            switch result {
            case .success(let reading): next(reading)
            case .failure(let error): failed(error)
            }
        }
    }

    /// Reads the summary and a bucket; also applies the latest SCRIPT FLUSH to the caches, and renews the lease.
    private func read(bucket: UInt8?, _ next: @escaping @Sendable (Result<Reading, RESPError>) -> Void) {
        let keys = [ScriptSummary.key] + (bucket.map { [ScriptBucket.key($0)] } ?? [])
        var batch = RequestBatch()
        for (tag, key) in keys.enumerated() { key.withUnsafeBytes { batch.get($0, tag: UInt64(tag)) } }
        let (leaseEnd, before) = (eventLoop.now + lease, shared.loadedScripts.withLock { $0.flushedAt })
        let renewalStart = eventLoop.now + TimeAmount.nanoseconds(lease.nanoseconds / 4)
        session.pipeline.gather(batch, from: shared.service) { replies in
            let result = replies.map { Self.decode($0, of: keys) }.mapError { RESPError($0) }
            if let time = try? result.get().summary.flushedAt {
                shared.loadedScripts.withLock { loaded in
                    if loaded.learn(flushedAt: time, before: before) { shared.scripts.removeAll(sentBefore: time) }
                    loaded.leaseEnd = leaseEnd
                    loaded.renewalStart = renewalStart
                }
            }
            next(result)
        }
    }

    private static func decode(_ replies: [OwnedReply], of keys: [[UInt8]]) -> Reading {
        var reading = Reading(versions: zip(keys, replies).map { ($0, $1.outcome == .found ? $1.version : 0) })
        do {
            if let bytes = replies[0].value { reading.summary = try bytes.withUnsafeBytes { try ScriptSummary($0) } }
            if let bytes = replies.dropFirst().first?.value {
                reading.bucket = try bytes.withUnsafeBytes { try ScriptBucket($0) }
            }
        } catch {
            reading.isDamaged = true
        }
        // A SCRIPT FLUSH may have run between the reads of the summary and the bucket.
        if reading.bucket.flushedAt != reading.summary.flushedAt {
            reading.bucket = ScriptBucket(flushedAt: reading.summary.flushedAt)
        }
        return reading
    }

    /// Changes keys atomically, or calls `retry` if the keys in `reading` have changed since they were read.
    private func write(
        _ values: [([UInt8], [UInt8])],
        removing removed: [[UInt8]] = [],
        after reading: Reading,
        tries: Int,
        _ done: @escaping Completion,
        retry: @escaping @Sendable () -> Void
    ) {
        guard tries < Self.triesMax else {
            return done(.line("TRYAGAIN other clients changed the loaded scripts \(tries) times; nothing was done"))
        }
        guard values.allSatisfy({ $0.1.count <= Limits.valueBytesMax }) else {
            return done(.line("ERR too many loaded scripts have similar digests; run SCRIPT FLUSH"))
        }
        var batch = RequestBatch()
        for (key, version) in reading.versions { key.withUnsafeBytes { batch.check($0, .version(version), tag: 0) } }
        for key in removed { key.withUnsafeBytes { batch.delete($0, tag: 0) } }
        for (key, value) in values {
            key.withUnsafeBytes { key in value.withUnsafeBytes { batch.put(key, $0, tag: 0) } }
        }
        // Joining cannot fail, because all keys have the same hash tag.
        _ = batch.joinAsTransaction(from: 0, flags: .allOrNothing, tag: 0)
        session.pipeline.gather(batch, from: shared.service) { result in
            switch result {
            case .success(let replies): if replies[0].outcome == .conditionFailed { retry() } else { done(nil) }
            case .failure(let error): done(RESPError(error))
            }
        }
    }
}

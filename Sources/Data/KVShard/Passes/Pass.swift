import KVBase
import KVCollections
import KVRequests
import KVStorage

/// One run of a round's jobs on the rows that have been fetched so far.
///
/// A job *misses* if it uses a slot that is not locked, or a row that was not fetched. A script cannot pause, so the
/// rest of the pass is then a *dry run*: it guesses what is missing, and only serves to find further misses.
final class Pass {
    private static let futileCountMax = 512
    /// The number of passes that run without `ReplyGuesses`; most rounds end by then, and so avoid the cost of
    /// guessing.
    private static let plainPassesMax = 4
    private static let sequencePassesMax = 8

    let work: RoundWork
    private(set) var isDry = false
    /// The seed of the running job, which identifies it in all passes.
    private var jobSeed: UInt64 = 0
    /// How often the jobs had used a slot when the pass first missed; nil unless that miss was of a slot or a key.
    private(set) var usesBeforeMiss: Int?
    private var useCount = 0
    private(set) var usedPages = PageHints()
    /// The seed of the running program; the programs of one transaction get different seeds.
    private(set) var programSeed: UInt64 = 0
    /// The shards that the running job has used.
    private(set) var jobShards: Set<ShardID> = []
    private(set) var jobSpansGroups = false
    private var jobGroup: GroupID?
    /// The page that interrupted the running command.
    private var missedPage: (key: PageKey, participant: Participant)?

    /// How many commands the running script has sent in a dry run since its last new miss.
    private var futileCount = 0
    private var guesses: ReplyGuesses?

    init(_ work: RoundWork) { self.work = work }

    /// Counts a script's command, and returns false if a dry run has stopped finding misses.
    ///
    /// A guess can make a correct script loop forever, such as one that pops until a list is empty.
    func admitsCommand() -> Bool {
        if isDry { futileCount += 1 }
        return futileCount <= Self.futileCountMax
    }

    func beginJob(seed: UInt64) {
        (jobSeed, programSeed) = (seed, seed)
        jobShards.removeAll(keepingCapacity: true)
        beginRequest()
    }

    /// Begins the next request of a sequence; returns nil unless the sequence must stop before it.
    ///
    /// Each request could need passes of its own. After the plain passes, a sequence therefore ends with the request
    /// that missed first. Listings wait for a sequence, so that request must later continue on its own.
    func beginSequenced(at position: Int) -> SequenceEnd? {
        let missed = work.passCount > Self.plainPassesMax ? work.sequenceEnds[jobSeed] ?? 0 : .max
        if work.passCount > Self.sequencePassesMax {
            // The passes may have been those of an earlier job of the round.
            guard work.sequenceEnds[jobSeed] != nil else { return .resumable }
            // Earlier requests can begin to miss too, because time passes.
            if work.passCount > Self.sequencePassesMax + 1 { return .declined }
            if position == missed { return .nextRunsAlone }
        }
        guard position <= missed else { return .resumable }
        if work.passCount <= Self.plainPassesMax, !isDry { work.sequenceEnds[jobSeed] = position }
        beginRequest()
        return nil
    }

    private func beginRequest() {
        work.jobCount += 1
        (jobSpansGroups, jobGroup, futileCount) = (false, nil, 0)
        // Guess only in every other pass, because some scripts get further if unfetched keys appear absent.
        if work.passCount > Self.plainPassesMax, !work.passCount.isMultiple(of: 2) { guesses = ReplyGuesses() }
    }

    func beginProgram() { programSeed &+= 0xd6e8_feb8_6659_fd93 }

    func use(_ slot: Slot, in shard: ShardID) {
        let participant = work.participant(shard)
        if exchange(&participant.lastJob, with: work.jobCount) != work.jobCount {
            jobShards.insert(shard)
            let group = work.inputs.locate(slot).group
            if exchange(&jobGroup, with: group) ?? group != group { jobSpansGroups = true }
        }
        useCount += 1
        guard !participant.holds(slot) else { return }
        if work.want(slot, of: participant) { futileCount = 0 }
        if participant.stamp == nil || !work.inputs.plantedBugs.contains(.writesWithoutLock) { missKey() }
    }

    private func missKey() { if !exchange(&isDry, with: true) { usesBeforeMiss = useCount } }

    func seed(of shard: ShardID) -> ShardStateMachine<BorrowedRows>.Seed {
        let participant = work.participant(shard)
        let inputs = work.emptyWriteSet(of: participant)
        let mark = TabletMark(revision: inputs.revision, loggedTime: inputs.time, chainedHash: inputs.secret)
        let rows = BorrowedRows(mark) {
            self.row($0, of: participant)
        } firstRow: {
            self.firstListed(from: $0, of: participant)
        }
        return rows.seed(of: shard)
    }

    /// Whether a key has no stored row, or is treated as absent because its row was not fetched.
    func lacks(_ key: UnsafeRawBufferPointer, in shard: ShardID) -> Bool {
        TabletRows.withRowKey(of: key) { rowKey in
            if case .some(.some) = row(rowKey, of: work.participant(shard)) { false } else { true }
        }
    }

    /// The `RemovalTable.newestVersion` of a key at its shard's leader.
    func newestRemoval(of key: UnsafeRawBufferPointer, in shard: ShardID) -> UInt64 {
        guard case let row?? = RoundRows.removal(of: key).withUnsafeBytes({ row($0, of: work.participant(shard)) })
        else {
            // A dry run continues, to find further misses. Otherwise the leader has no table.
            return isDry ? 0 : .max
        }
        return row.withUnsafeBytes { bytes in
            var reader = ByteReader(bytes)
            return (try? reader.readVarint()) ?? .max
        }
    }

    private func row(_ key: UnsafeRawBufferPointer, of participant: Participant) -> [UInt8]?? {
        let page = PageKey(rowKey: key)
        if let page { usedPages.note(page) }
        if let row = participant.rows[key] { return row }
        if let page, participant.lacks(page, Array(key)) { return .some(nil) }
        if page == nil { missKey() } else { isDry = true }
        if participant.want(row: key) { futileCount = 0 }
        guard let page else { return .some(nil) }
        missedPage = (page, participant)
        return nil
    }

    private func firstListed(from start: [UInt8], of participant: Participant) -> Grant.Row? {
        jobShards.insert(participant.shard)
        jobSpansGroups = true
        if let row = participant.firstListed(from: start) { return row }
        isDry = true
        return nil
    }

    /// In a dry run, guesses the reply to a read of a key that was not fetched; nil if `reply` should be used.
    func guess(insteadOf reply: borrowing Reply, to request: Request, in shard: ShardID) -> OwnedReply? {
        guard guesses != nil, !request.operation.isWrite else { return nil }
        guard isDry else {
            guesses?.note(reply, to: request)
            return nil
        }
        let isFetched = TabletRows.withRowKey(of: request.key) { work.participant(shard).rows[$0] != nil }
        return isFetched ? nil : guesses?.guess(for: request)
    }

    /// If a missing page has interrupted the request, gives it a stand-in reply and returns true.
    func answerIfPageWasMissed(
        _ request: Request,
        carrying command: MissedCommand?,
        _ body: (borrowing Reply) -> Void
    ) -> Bool {
        guard let (page, participant) = missedPage.take() else { return false }
        participant.want(pagesAround: page, readBy: command, bytesMax: work.readAheadBytesMax)
        PagedValues(of: request, in: work).readAhead(after: page)
        if let guessed = guesses?.guess(for: request), work.speculation.begin() {
            guessed.lend(body)
            return true
        }
        // Prefer a made-up reply to an error. Scripts ignore the result of most writes, so they continue and reveal
        // further misses.
        switch request.body {
        case .collection:
            var result: [UInt8] = []
            result.append(token: .null)
            result.withUnsafeBytes { body(Reply(.result, value: $0)) }
        case .rename: body(Reply(.done))
        default: body(.failed(ServiceError(.notFound, "a page has not been fetched yet")))
        }
        return true
    }

    // MARK: Time

    func millisecondsAhead(in slot: Slot) -> UInt64 {
        work.participant(work.inputs.locate(slot).shard).clock.millisecondsAhead
    }

    /// Converts an expiry from the logged time of one key's group to that of another key's group.
    func moment(_ moment: UInt64, movedFrom source: Bytes, to destination: Bytes) -> UInt64 {
        func ahead(_ key: Bytes) -> UInt64 { millisecondsAhead(in: key.withUnsafeBytes { Slot(key: $0) }) }
        return max(moment + ahead(destination), ahead(source) + 1) - ahead(source)
    }
}

import FoundationEssentials
import KVClient
import NIOCore

/// The state of a running import, which only the import's thread uses.
struct ImportRun {
    enum Event: Sendable {
        case feed(RecordFeed.Event)
        case connection(Int, generation: Int, ImportConnectionEvent)
        case stepped(sequence: UInt64, ClientError?)
        case stop(String)
    }

    private static let sendRecordsMax = 256
    private static let sendBytesMax = 1 << 20
    private static let tick = Duration.milliseconds(100)
    private static let journalInterval = Duration.seconds(1)

    private let options: ImportOptions
    private let group: any EventLoopGroup
    private let mailbox: Mailbox<Event>
    private let progress: @Sendable (ImportProgress) -> Void
    private let feed: RecordFeed
    private let earlier: ImportJournal?
    private let outputs: ImportOutputs

    private var ledger: ImportLedger
    /// The checkpoint after the last whole value that was admitted, because a collection resumes from its first part.
    private var lastMark: ImportLedger.Mark
    private var stepped: SteppedWrites
    private var connections: [ImportConnection]
    /// Records that were read but are not in the ledger yet.
    ///
    /// `batchOffset` indexes the next record in the first batch.
    private var batches = CircularBuffer<[Record]>()
    private var batchOffset = 0
    private var checksum: UInt32 = 0
    private var records: UInt64 = 0
    /// The line number of the last record added to the ledger, in this run or an earlier run.
    private var lastLine: UInt64
    private var bytesRead: UInt64 = 0
    private var acknowledgedEarlier: UInt64 = 0
    private var refused: Set<UInt64>
    private var inputEnd: InputEnd = .open
    private var withheldLine: UInt64?
    private var stopped: String?

    private let start: ContinuousClock.Instant
    private var patience: ImportPatience
    /// The most recent retryable error from a node.
    private var lastRefusal: String?
    private var lastTick: ContinuousClock.Instant
    private var lastJournal: ContinuousClock.Instant
    /// The number of records that `options.diversion` has stored.
    private var diverted: UInt64 = 0
    private var examples: [ImportSummary.Unacknowledged] = []
    private var expiryWarnings = ExpiryWarnings()

    private enum InputEnd {
        case open
        case reached
        case failed(ImportError, explanation: String?)
    }

    init(_ importer: Importer) throws(ImportError) {
        guard !importer.endpoints.isEmpty else { throw .cannotConnect("no endpoint was given") }
        options = importer.options
        group = importer.group
        mailbox = importer.mailbox
        progress = importer.progress
        start = .now
        patience = ImportPatience(at: start)
        lastTick = start
        lastJournal = start
        earlier =
            options.resumes
            ? try options.stateFile.flatMap { path throws(ImportError) in try ImportJournal.read(path) } : nil
        lastLine = earlier?.line ?? 0
        refused = Set(earlier?.refused ?? [])
        outputs = try ImportOutputs(options, appends: earlier != nil)
        ledger = ImportLedger(
            startingAt: earlier.map { .init(records: $0.records, line: $0.line, checksum: $0.checksum) } ?? .init(),
            inFlightMax: max(1, options.inFlightMax)
        )
        lastMark = ledger.mark
        stepped = SteppedWrites(importer) { [mailbox] in mailbox.post(.stepped(sequence: $0, $1)) }
        connections = importer.endpoints.map { [start] in ImportConnection($0, at: start) }
        feed = RecordFeed(importer.source, options.specification, diversion: options.diversion) { [mailbox] in
            mailbox.post(.feed($0))
        }
    }

    mutating func run() throws(ImportError) -> ImportSummary {
        feed.start()
        defer {
            feed.stop()
            stepped.end()
            for index in connections.indices { connections[index].close() }
            // Close any connection that completes after the import has ended.
            mailbox.end {
                if case .connection(_, generation: _, .connected(let connection)) = $0 { connection.close() }
            }
        }
        while true {
            connect(at: .now)
            let events = mailbox.take(until: nextWake())
            let now = ContinuousClock.now
            for event in events { handle(event, at: now) }
            ledger.wake(at: now)
            if stopped == nil {
                try admit()
                dispatch()
            }
            try housekeeping(at: now)
            if isOver { return try conclude() }
            if let why = try reasonToStop(at: now) {
                stopped = why
                return try conclude()
            }
        }
    }

    // MARK: Events

    private func nextWake() -> ContinuousClock.Instant {
        var wake = lastTick + Self.tick
        if let due = ledger.nextDue { wake = min(wake, due) }
        for connection in connections {
            if let at = connection.connectAt { wake = min(wake, at) }
        }
        return wake
    }

    private mutating func connect(at now: ContinuousClock.Instant) {
        guard stopped == nil else { return }
        var connection = RESPConnection.Options(
            connectTimeout: options.connectTimeout,
            // With several endpoints, time out early enough to retry on another one before the import gives up.
            requestTimeout: connections.count > 1
                ? min(options.requestTimeout, options.giveUpAfter / 3) : options.requestTimeout,
            inFlightMax: max(1, options.inFlightMax),
            credentials: options.credentials,
            tls: options.tls
        )
        connection.usesStoredKeys = true
        for index in connections.indices {
            guard let at = connections[index].connectAt, at <= now else { continue }
            let generation = connections[index].connecting()
            let mailbox = self.mailbox
            RESPConnection.start(to: connections[index].endpoint, options: connection, on: group).whenComplete {
                result in
                let event: ImportConnectionEvent =
                    switch result {
                    case .success(let connection): .connected(connection)
                    case .failure(let error): .connectFailed(RESPConnection.reason(error))
                    }
                mailbox.post(.connection(index, generation: generation, event))
            }
        }
    }

    private mutating func handle(_ event: Event, at now: ContinuousClock.Instant) {
        switch event {
        case .stop(let why): stopped = stopped ?? why
        case .stepped(let sequence, let error): settle(stepped: sequence, error, at: now)
        case .feed(.withheld(let line)): withheldLine = line
        case .feed(.records(let batch, let bytes)):
            expiryWarnings.check(batch, now: UInt64(max(0, Date().timeIntervalSince1970) * 1_000))
            batches.append(batch)
            bytesRead = bytes
        case .feed(.ended(let error, let explanation, let bytes)):
            bytesRead = bytes
            inputEnd = error.map { .failed($0, explanation: explanation) } ?? .reached
        case .connection(let index, let generation, let event):
            guard generation == connections[index].generation else {
                if case .connected(let connection) = event { connection.close() }
                return
            }
            handle(event, connection: index, generation, at: now)
        }
    }

    private mutating func handle(
        _ event: ImportConnectionEvent,
        connection index: Int,
        _ generation: Int,
        at now: ContinuousClock.Instant
    ) {
        switch event {
        case .connected(let connection):
            let mailbox = self.mailbox
            let sink = ImportReplySink { mailbox.post(.connection(index, generation: generation, $0)) }
            connections[index].connected(connection, sink)
            // Watch for the close explicitly. If the connection is idle, no failing request would reveal it.
            connection.closeFuture.whenComplete { _ in
                mailbox.post(.connection(index, generation: generation, .lost(.connectionLost("closed by the node"))))
            }
        case .connectFailed(let why):
            connections[index].connectFailed("\(connections[index].endpoint): \(why)", at: now)
        case .lost(let error):
            guard connections[index].isUp else { return }
            for sequence in connections[index].lost("\(connections[index].endpoint): \(error)", at: now) {
                ledger.fail(sequence, at: now, idleFor: patience.idleTime(at: now))
            }
        case .replies(let replies, let at):
            for reply in replies {
                guard let sequence = connections[index].answered() else { break }
                settle(sequence, reply, connection: index, at: at)
            }
        }
    }

    private mutating func settle(
        _ sequence: UInt64,
        _ reply: RESPValue,
        connection index: Int,
        at time: ContinuousClock.Instant
    ) {
        switch reply {
        case .simple("OK"):
            connections[index].proved()
            lastRefusal = nil
            patience.acknowledged(at: time)
            imported(ledger.acknowledge(sequence))
        case .error(let code, let message) where ReplyCode(code, message) == .final:
            if !ledger.rephrase(sequence, after: code, message) { refuse(sequence, "\(code) \(message)") }
        case .error(let code, let message):
            lastRefusal = "\(code) \(message)"
            ledger.fail(sequence, at: time, idleFor: patience.idleTime(at: time))
        default:
            refuse(sequence, "the node answered \(reply)")
        }
    }

    private mutating func settle(stepped sequence: UInt64, _ error: ClientError?, at now: ContinuousClock.Instant) {
        stepped.ended(sequence)
        switch error {
        case nil:
            patience.acknowledged(at: now)
            for record in stepped.stored(ledger.acknowledge(sequence)) { imported(record) }
        case .rejected(let code, let message)?:
            // A user who may not open sessions can still write the parts in place.
            guard code == "NOPERM", let key = ledger.detachFirstPart(sequence) else {
                return refuse(sequence, "\(code) \(message)")
            }
            _ = stepped.close(key)
        case let error?: stopped = stopped ?? error.description
        }
    }

    private mutating func imported(_ record: Record) {
        refused.remove(record.ordinal)
        outputs.acknowledged(record)
    }

    private mutating func refuse(_ sequence: UInt64, _ why: String) {
        let record = ledger.reject(sequence)
        let undone = stepped.close(record.key)
        refused.formUnion(undone.map(\.ordinal) + [record.ordinal])
        let isPartial = record.collection?.number ?? 1 > 1 && !refused.contains(record.ordinal - 1)
        report(record, "refused: \(why)" + (isPartial ? "; the key has only its earlier parts" : ""))
        for part in undone { report(part, "refused: a later part of this key was refused") }
        if refused.count >= ImportLimits.rejectedMax {
            stopped = stopped ?? "\(refused.count) records were refused"
        }
    }

    private mutating func report(_ record: Record, _ reason: String) {
        let entry = ImportSummary.Unacknowledged(line: record.line, key: escapedText(record.key), reason: reason)
        if examples.count < 20 { examples.append(entry) }
        outputs.unacknowledged("\(record.line)\t\(entry.key)\t\(reason)")
    }

    // MARK: Sending

    /// Admits records to the ledger while it has room, skipping records that an earlier run settled.
    private mutating func admit() throws(ImportError) {
        if ledger.unsettled == 0 { patience.began(at: .now) }
        while ledger.hasRoom, let batch = batches.first {
            let record = batch[batchOffset]
            checksum = ImportLedger.checksum(record, after: checksum)
            records = record.ordinal + 1
            lastLine = max(lastLine, record.line)
            if let earlier, record.ordinal < earlier.records {
                if records == earlier.records, checksum != earlier.checksum {
                    throw .otherInput(path: options.stateFile ?? "", records: earlier.records)
                }
                if refused.contains(record.ordinal) {
                    ledger.admit(record, mark: ledger.mark)
                } else {
                    acknowledgedEarlier += 1
                }
            } else if record.key == options.diversion?.key {
                diverted += 1
            } else {
                if !record.isContinued { lastMark = .init(records: records, line: record.line, checksum: checksum) }
                ledger.admit(record, mark: lastMark)
            }
            batchOffset += 1
            if batchOffset == batch.count {
                batches.removeFirst()
                batchOffset = 0
                feed.batchTaken()
            }
        }
        if case .reached = inputEnd, batches.isEmpty, let earlier, records < earlier.records {
            throw .otherInput(path: options.stateFile ?? "", records: earlier.records)
        }
    }

    /// Distributes ready records over the connections, least loaded first, up to each connection's share.
    private mutating func dispatch() {
        let up = connections.indices.filter { connections[$0].isUp }
        guard !up.isEmpty else { return }
        let share = max(1, options.inFlightMax / up.count)
        for index in up.sorted(by: { connections[$0].inFlight.count < connections[$1].inFlight.count }) {
            while ledger.hasReady, connections[index].inFlight.count < share {
                var commands = RESPCommands(reserving: 16 * 1024)
                var sequences: [UInt64] = []
                let most = min(Self.sendRecordsMax, share - connections[index].inFlight.count)
                while sequences.count < most, commands.buffer.readableBytes < Self.sendBytesMax,
                    let (sequence, record) = ledger.take()
                {
                    if stepped.take(sequence, record) { continue }
                    if let part = record.collection {
                        // If the previous part of this collection was refused, refuse this part too. A resumed import
                        // resends the refused part, which would undo any parts stored after it.
                        guard part.number == 1 || !refused.contains(record.ordinal - 1) else {
                            refuse(sequence, "an earlier part of this key was refused")
                            continue
                        }
                        commands.append(transaction: part.commands(key: record.key, expiresAt: record.expiresAt))
                    } else if let other = record.alternative?.first {
                        commands.append(other)
                    } else if record.sparse != nil || record.value.count > SparseString.plainBytesMax {
                        commands.append(record.stringLoad.command)
                    } else {
                        commands.appendSet(key: record.key, value: record.value, expiresAt: record.expiresAt)
                    }
                    sequences.append(sequence)
                }
                if !sequences.isEmpty { connections[index].send(commands, sequences) }
            }
        }
    }

    // MARK: Finishing

    private var acknowledged: UInt64 { acknowledgedEarlier + diverted + ledger.acknowledged - stepped.uncounted }

    private var isOver: Bool {
        if stopped != nil { return true }
        guard ledger.unsettled == 0, batches.isEmpty else { return false }
        if case .open = inputEnd { return false }
        return true
    }

    private func reasonToStop(at now: ContinuousClock.Instant) throws(ImportError) -> String? {
        let failures = connections.compactMap(\.lastFailure).joined(separator: "; ")
        let neverConnected =
            connections.allSatisfy { $0.failures > 0 && !$0.isUp } && patience.lastAcknowledgement == nil
        if neverConnected, connections.allSatisfy({ $0.generation == $0.failures }),
            now - start > options.requestTimeout
        {
            throw .cannotConnect(failures)
        }
        let limit = options.giveUpAfter + ClientLimits.allowance(forBytes: ledger.unsettledBytes)
        guard ledger.unsettled > 0, patience.idleTime(at: now) > limit else { return nil }
        let reasons = [lastRefusal, failures.isEmpty ? nil : failures].compactMap(\.self).joined(separator: "; ")
        return "no record was acknowledged for \(limit)" + (reasons.isEmpty ? "" : " (\(reasons))")
    }

    private mutating func housekeeping(at now: ContinuousClock.Instant) throws(ImportError) {
        if now - lastTick >= Self.tick {
            lastTick = now
            outputs.progress(acknowledged)
            progress(
                ImportProgress(
                    acknowledged: acknowledged,
                    bytesRead: bytesRead,
                    elapsed: now - start,
                    retried: ledger.retried
                )
            )
        }
        if now - lastJournal >= Self.journalInterval {
            lastJournal = now
            outputs.journal(journal)
        }
        try outputs.check()
    }

    private var journal: ImportJournal {
        let mark = ledger.mark
        // Records after the checkpoint are resent anyway, so they need not be listed.
        let passed = refused.filter { $0 < mark.records }.sorted()
        return ImportJournal(records: mark.records, line: mark.line, checksum: mark.checksum, refused: passed)
    }

    private mutating func conclude() throws(ImportError) -> ImportSummary {
        let now = ContinuousClock.now
        if case .failed(let error, let explanation) = inputEnd, stopped == nil {
            guard acknowledged > 0 else {
                throw explanation.map { .cannotRead($0) } ?? error
            }
            stopped = explanation ?? error.description
        }
        let left = stepped.incomplete.map { (record: $0, wasSent: true) } + ledger.unacknowledged()
        for (record, wasSent) in left { report(record, wasSent ? "sent, outcome unknown" : "not sent") }
        let firstUnsent = firstUnsentLine()
        if let firstUnsent { outputs.unacknowledged("\(firstUnsent)-\t\tnot sent: this line and all that follow") }
        let seconds = (now - start) / .seconds(1)
        let warnings = expiryWarnings.texts ?? []
        let summary = ImportSummary(
            records: records,
            acknowledged: acknowledged,
            acknowledgedEarlier: acknowledgedEarlier,
            refused: UInt64(refused.count),
            unacknowledged: UInt64(left.count { !refused.contains($0.record.ordinal) } + refused.count),
            retried: ledger.retried,
            seconds: seconds,
            recordsPerSecond: seconds > 0 ? Double(ledger.acknowledged) / seconds : 0,
            longestGapMilliseconds: patience.longestGap / .milliseconds(1),
            stopped: stopped,
            firstUnsentLine: firstUnsent,
            examples: examples,
            warnings: warnings.isEmpty ? nil : warnings
        )
        try outputs.finish(acknowledged: summary.acknowledged, state: summary.isComplete ? nil : journal)
        return summary
    }

    /// The first input line that never reached the ledger; nil if all lines did.
    private func firstUnsentLine() -> UInt64? {
        // An earlier run may already have settled the first pending record.
        if let batch = batches.first { return max(batch[batchOffset].line, lastLine + 1) }
        switch inputEnd {
        case .reached: return nil
        case .failed(.badRecord(let error), explanation: _): return withheldLine ?? error.line
        case .failed, .open: return lastLine + 1
        }
    }
}

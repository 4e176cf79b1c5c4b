import ArgumentParser
import KVBase
import KVClient
import SystemPackage

struct WatchCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "watch",
        abstract: "Print the changes to keys as they happen.",
        discussion: """
            Each line has the kind of the change, the key and its value, separated by tabs. With -o json, each change \
            and each new position is one line. If a node fails, the watch resumes at another node. It runs until you \
            press Ctrl-C, and then prints the position from which you can resume.
            """
    )
    @OptionGroup var global: GlobalOptions
    @Option(help: ArgumentHelp("Start after this position, or at now or oldest.", valueName: "position"))
    var from = "now"
    @Flag(help: "Watch only the key that equals the prefix.") var exact = false
    @Flag(help: "Print changes without their values.") var keysOnly = false
    @Option(help: ArgumentHelp("Watch this Redis database, or all of them.", valueName: "number|all"))
    var database = "0"
    @Option(help: "Stop after this many changes.") var count: Int?
    @Option(
        name: .customLong("for"),
        help: ArgumentHelp("Stop after this long. If --count is not reached, exit with 7.", valueName: "duration")
    )
    var time: TimeSpan?
    @Argument(help: "Watch only keys with this prefix.") var prefix: String?

    /// The number of changes printed, and the latest position.
    private actor Tally {
        private(set) var changes = 0
        private(set) var position: ChangePosition?

        func note(_ update: ChangeUpdate) {
            if case .change = update { changes += 1 }
            if case .progress(let reached, _) = update { position = reached }
        }
    }

    func validate() throws {
        guard count ?? 1 > 0 else { throw ValidationError("--count must be positive") }
        guard !exact || prefix != nil else { throw ValidationError("--exact needs a key") }
        guard database == "all" || Int(database).flatMap({ Database($0) }) != nil else {
            throw ValidationError("--database takes a number from 0 to 15, or all")
        }
    }

    func run() async throws {
        let name = try prefix.map(global.keyFormat.parse)
        var query = exact ? ChangeQuery(key: name) : ChangeQuery(prefix: name)
        query.database = Int(database)
        query.keysOnly = keysOnly
        query.pageSize = min(query.pageSize, count ?? .max)
        try await global.performOverHTTP { session in
            try await watch(session.client.changes(query, from: ChangePosition(from)))
        }
    }

    private func watch(_ stream: ChangeStream) async throws {
        let printer = ChangePrinter(keyFormat: global.keyFormat)
        let (count, end) = (count, time.map { ContinuousClock.now + $0.duration })
        let tally = Tally()
        let signals = StopSignals()
        @Sendable func isOver() -> Bool { signals.count > 0 || end.map { .now >= $0 } == true }
        try await signals.run(cancellingIf: isOver) {
            for try await update in stream {
                // Once `--count` changes have been printed, print one more update if it is a position. A watch that
                // resumes from that position then repeats no change.
                let isFull = await tally.changes == count
                if isFull, case .change = update { break }
                try printer.print(update)
                await tally.note(update)
                if isFull { break }
            }
        }
        let reached = await (changes: tally.changes, position: tally.position)
        guard reached.position != nil || reached.changes > 0 || signals.count > 0 else {
            let message = "no node served the watch before --for was over; check the nodes with 'kvctl status'"
            throw CtlFailure(.error, "timeout", message)
        }
        if printsTable, let position = reached.position {
            write("resume: --from \(position)\n", to: .standardError)
        }
        guard let count, reached.changes < count else { return }
        throw CtlFailure.partial("the watch ended after \(reached.changes) of \(counted(count, "change"))")
    }
}

/// Prints the updates of a change stream, as text or as structured output.
private struct ChangePrinter {
    let keyFormat: KeyFormat

    private struct Change: Encodable {
        let event = "change"
        let kind: String
        let key: JSONBytes?
        let database: Int
        let type: String?
        let value: JSONBytes?
        let omittedValueBytes: Int?
        let expiresAt: UInt64?
        let superseded: Bool
        let revision: String
        let shard: String
        let time: UInt64
        let slots: [Int]?

        init(_ change: ChangeEvent) {
            kind = change.kind
            key = change.flushedSlots == nil ? JSONBytes(change.key) : nil
            database = change.database
            type = change.type?.rawValue
            value = change.value.map(JSONBytes.init)
            omittedValueBytes = change.omittedValueBytes > 0 ? change.omittedValueBytes : nil
            expiresAt = change.expiresAt > 0 ? change.expiresAt : nil
            superseded = change.isSuperseded
            revision = String(change.revision)
            shard = String(change.shard)
            time = change.time
            slots = change.flushedSlots.map { [$0.lowerBound, $0.upperBound] }
        }
    }

    private struct Progress: Encodable {
        let event = "progress"
        let position: String
    }

    /// - Throws: `CtlFailure` if the stream was compacted.
    func print(_ update: ChangeUpdate) throws {
        switch update {
        case .change(let event): if printsTable { write(line(event)) } else { try document(Change(event)) }
        case .progress(let position, _): if !printsTable { try document(Progress(position: position.description)) }
        case .interrupted(let error): write("kvctl: \(error); still trying\n", to: .standardError)
        case .compacted:
            let message = "the next changes are no longer kept; watch --from now or --from oldest, or keep more "
            throw CtlFailure(.notFound, "compacted", message + "history with 'kvctl changes keep'")
        }
    }

    private func document(_ payload: some Encodable) throws {
        try writeJSON(payload)
        if OutputChoice.current == .yaml { write("---\n") }
    }

    private func line(_ event: ChangeEvent) -> String {
        let name = event.flushedSlots.map { "(slots \($0.lowerBound)-\($0.upperBound))" } ?? keyFormat.show(event.key)
        var columns = [event.kind, event.database == 0 ? name : "\(name) (database \(event.database))"]
        if let value = event.value {
            columns.append(shownText(value))
        } else if let type = event.type, type != .string || event.omittedValueBytes > 0 {
            columns.append(placeholder(for: type, omitting: event.omittedValueBytes))
        } else if event.isSuperseded, !event.isRemoval {
            columns.append("(superseded)")
        }
        return columns.joined(separator: "\t") + "\n"
    }
}

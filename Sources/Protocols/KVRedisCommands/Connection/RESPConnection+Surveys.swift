// A survey is a command that concerns all shards or the node, such as DBSIZE. It cannot join the log entry of a transaction. But
// clients wrap pipelines in MULTI by default, so a transaction of nothing but surveys runs them as if they had come one by one.

extension RESPConnection {
    /// How many surveys a transaction may hold; all of them run together.
    static let surveysMax = 16

    private static let surveyNames: Set = [
        "cluster", "dbsize", "flushall", "flushdb", "info", "keys", "randomkey", "scan", "wait",
    ]

    /// Whether the transaction so far consists of surveys.
    var isSurveying: Bool { queue?.commands.first.map { isSurvey($0.index) } ?? false }

    func isSurvey(_ index: Int) -> Bool {
        shared.table.entries[index].flags.contains(.alone)
            && Self.surveyNames.contains(shared.table.commands[index].name)
    }

    /// The error if a command cannot join the transaction because it or a queued command is a survey; otherwise nil.
    func refusalAmongSurveys(_ index: Int) -> String? {
        guard let queue, isSurvey(index) || isSurveying else { return nil }
        let onlyReads = queue.onlyReads && !shared.table.entries[index].flags.contains(.write)
        let fits = isSurvey(index) && isSurveying && onlyReads && queue.commands.count < Self.surveysMax
        if watch.count == 0, queue.commands.isEmpty || fits { return nil }
        let survey = shared.table.commands[isSurvey(index) ? index : queue.commands[0].index].name
        if isSurvey(index), isSurveying, queue.commands.count >= Self.surveysMax {
            return "ERR a transaction may have at most \(Self.surveysMax) commands such as '\(survey)'; split it"
        }
        return "ERR '\(survey)' cannot share a transaction with WATCH or other commands; send it outside MULTI"
    }

    /// Runs the surveys of a transaction, and answers with the array of their replies.
    func runSurveys(_ queue: CommandQueue) {
        reply { output, _ in output.writeArrayHead(queue.commands.count) }
        for queued in queue.commands {
            current.command = CommandTable.Index(queued.index)
            queued.withArguments { arguments in
                do throws(RESPError) { try invoke(queued.index, arguments) } catch { replyError(error.text) }
            }
        }
    }
}

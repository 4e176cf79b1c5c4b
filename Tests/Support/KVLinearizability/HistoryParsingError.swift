package struct HistoryParsingError: Error, CustomStringConvertible {
    /// The line number, starting at 1.
    package let line: Int
    package let what: String

    package var description: String { "line \(line): \(what)" }
}

/// Matches each process's invocations with their completions while a history is parsed.
struct OperationPairing<Call: Hashable & Sendable, Result: Sendable> {
    private(set) var operations: [HistoryOperation<Call, Result>] = []
    private var openOf: [Int: Int] = [:]

    mutating func begin(_ process: Int, key: String, call: Call, line: Int) throws(HistoryParsingError) {
        guard openOf[process] == nil else {
            throw HistoryParsingError(line: line, what: "process \(process) asks again before it was answered")
        }
        openOf[process] = operations.count
        operations.append(
            HistoryOperation(process: process, key: key, call: call, invokedAt: UInt64(line), outcome: .unknown)
        )
    }

    mutating func end(
        _ process: Int,
        _ outcome: HistoryOperation<Call, Result>.Outcome,
        line: Int
    ) throws(HistoryParsingError) {
        guard let open = openOf[process] else {
            throw HistoryParsingError(line: line, what: "process \(process) is answered without having asked")
        }
        operations[open].outcome = outcome
        // If the outcome is unknown, leave the operation open, so that this process cannot start another operation.
        if case .unknown = outcome { return }
        openOf[process] = nil
    }
}

import ArgumentParser
import Foundation
import KVHistoryClient
import KVLinearizability

/// Runs clients against a real cluster and checks their history, while `scripts/chaos` injects faults.
@main
struct KVChaos: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "kvchaos",
        abstract:
            "Run clients against a cluster until standard input ends, then check the history for linearizability.",
        discussion: """
            Commands on standard input: 'ports 6401 6402' replaces the list of ports; 'progress' prints how many operations were answered. When the input \
            ends, the clients stop. One line of JSON then reports the number of operations and whether the history is linearizable.
            """
    )

    @Option(name: .customLong("port"), help: "Connect to this Redis port; repeat the option for each node.")
    var ports: [Int]

    @Option(help: "Run this many clients.")
    var clients = 6

    @Option(help: "Pause each client for this many milliseconds after every operation.")
    var pause = 2

    @Option(help: "Switch to new keys after this many seconds.")
    var era = 4.0

    @Option(help: "Write the history to this file if the check fails.")
    var history: String?

    func validate() throws {
        guard (1...900).contains(clients), pause >= 0, era > 0 else {
            throw ValidationError("--clients must be from 1 to 900, --pause at least 0, and --era greater than 0")
        }
    }

    private struct Report: Encodable {
        var verdict: String
        var details = ""
        var operations: Int
        var succeeded: Int
        var reads: Int
        var refused: Int
        var unknown: Int
        var keys: Int
    }

    func run() throws {
        signal(SIGPIPE, SIG_IGN)
        let shared = HistoryClient.Shared(ports: ports, pauseMicroseconds: UInt32(pause) * 1_000)
        let ended = DispatchSemaphore(value: 0)
        for number in 0..<clients {
            Thread.detachNewThread {
                HistoryClient(number, shared).run()
                ended.signal()
            }
        }
        let seconds = era
        Thread.detachNewThread {
            while true {
                usleep(UInt32(seconds * 1_000_000))
                shared.beginEra()
            }
        }
        while let line = readLine() { follow(line, shared) }
        shared.stop()
        for _ in 0..<clients { ended.wait() }
        let report = judge(shared.recorder.operations)
        print(String(decoding: try JSONEncoder().encode(report), as: UTF8.self))
        if report.verdict != "linearizable" { throw ExitCode(1) }
    }

    private func follow(_ line: String, _ shared: HistoryClient.Shared) {
        let words = line.split(separator: " ")
        switch words.first {
        case "ports": shared.move(to: words.dropFirst().compactMap { Int($0) })
        case "progress":
            print(shared.recorder.operations.count { $0.completedAt != nil })
            fflush(nil)
        default: break
        }
    }

    private func judge(_ operations: [HistoryOperation<KeyValueModel.Call, KeyValueModel.Result>]) -> Report {
        var report = Report(
            verdict: "linearizable",
            operations: operations.count,
            succeeded: operations.count { $0.completedAt != nil },
            reads: operations.count { $0.completedAt != nil && $0.call == .get },
            refused: 0,
            unknown: 0,
            keys: Set(operations.map(\.key)).count
        )
        for operation in operations {
            switch operation.outcome {
            case .failed: report.refused += 1
            case .unknown: report.unknown += 1
            case .completed: break
            }
        }
        switch LinearizabilityChecker(KeyValueModel()).check(operations) {
        case .linearizable: return report
        case .violation(let violation):
            report.verdict = "violation"
            report.details = "\(violation)"
        case .undecided(let key):
            report.verdict = "undecided"
            report.details = "the history of \(key) is too complex to check"
        }
        if let history { keep(operations, in: history) }
        return report
    }

    private func keep(
        _ operations: [HistoryOperation<KeyValueModel.Call, KeyValueModel.Result>],
        in path: String
    ) {
        let lines = operations.map { operation in
            "\(operation.invokedAt) process \(operation.process) \(operation.key) \(operation.call): \(operation.outcome)"
        }
        do {
            try lines.joined(separator: "\n").write(toFile: path, atomically: true, encoding: .utf8)
        } catch {
            FileHandle.standardError.write(Data("kvchaos: \(path): \(error)\n".utf8))
        }
    }
}

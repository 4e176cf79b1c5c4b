import KVListening
import KVTelemetry
import Logging
import NIOCore
import Synchronization

/// Reports the long turns of the home loop in the metrics and in the log.
final class TurnWatch: Sendable {
    private let turns = Mutex(LongTurns())

    private static var second: UInt64 { NIODeadline.now().uptimeNanoseconds / 1_000_000_000 }

    static func start(on home: any EventLoop, _ registry: MetricRegistry, _ log: Logger) {
        let watch = TurnWatch()
        registry.collect { watch.show(in: $0) }
        home.execute { TurnBudget.measureTurns { watch.note($0, log) } }
    }

    private func note(_ turn: MeasuredTurn, _ log: Logger) {
        guard turns.withLock({ $0.note(turn, inSecond: Self.second) }) else { return }
        var metadata: Logger.Metadata = ["ms": "\(turn.nanoseconds / 1_000_000)", "cause": "\(turn.cause.label)"]
        metadata["command"] = turn.command.map { .string($0) }
        log.notice(
            "a long turn of the home loop delayed heartbeats; see docs/operations/slowness.md",
            metadata: metadata
        )
    }

    private func show(in registry: MetricRegistry) {
        for cause in TurnWork.allCases {
            let (longest, count) = turns.withLock {
                ($0.longest(of: cause, inSecond: Self.second), $0.count(of: cause))
            }
            registry.gauge(.longestTurnSeconds, cause.label).set(Double(longest) / 1e9)
            registry.counter(.longTurnsTotal, cause.label).set(count)
        }
    }
}

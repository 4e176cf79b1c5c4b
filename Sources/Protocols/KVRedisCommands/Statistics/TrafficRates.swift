import Synchronization

/// Computes commands and bytes per second for INFO.
///
/// The rates are averages since the previous INFO call, so no background sampling is needed.
final class TrafficRates: Sendable {
    /// Counts of commands and bytes, used both for running totals and for per-second rates.
    struct Amounts: Equatable {
        var commands = 0.0
        var inputBytes = 0.0
        var outputBytes = 0.0
    }

    /// The minimum interval between samples; a call that comes sooner gets the previous rates again.
    private static let millisecondsMin: UInt64 = 100

    private let state: Mutex<(sampledAt: UInt64, totals: Amounts, rates: Amounts)>

    init(startedAt: UInt64) { state = Mutex((startedAt, Amounts(), Amounts())) }

    func rates(_ totals: Amounts, now: UInt64) -> Amounts {
        state.withLock { state in
            guard now >= state.sampledAt + Self.millisecondsMin else { return state.rates }
            let (before, seconds) = (state.totals, Double(now - state.sampledAt) / 1_000)
            func rate(_ amount: KeyPath<Amounts, Double>) -> Double {
                max(0, totals[keyPath: amount] - before[keyPath: amount]) / seconds
            }
            let rates = Amounts(
                commands: rate(\.commands),
                inputBytes: rate(\.inputBytes),
                outputBytes: rate(\.outputBytes)
            )
            state = (now, totals, rates)
            return rates
        }
    }
}

import Foundation
import Testing

/// The tests and cases that take about a minute or more, which only `make test LONG=1` runs.
enum LongRuns {
    static let areWanted = ProcessInfo.processInfo.environment["KV_LONG_RUNS"] != nil

    /// All of these cases in a long run, and otherwise the first.
    static func cases<Case>(_ cases: Case...) -> [Case] { areWanted ? cases : Array(cases.prefix(1)) }
}

extension Trait where Self == ConditionTrait {
    /// Leaves a test to `make test LONG=1`.
    static var long: Self { .enabled(if: LongRuns.areWanted, "takes long; `make test LONG=1` runs it") }
}

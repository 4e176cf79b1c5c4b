import Foundation
package import Testing

/// The test sets, from smallest to largest; each set includes all smaller sets.
package enum TestSet: Comparable, Sendable {
    /// `make test`: the unit tests, a short simulation of each kind, and an end-to-end test of each feature.
    case quick
    /// The tests that `make test ALL=1` and CI run.
    case thorough
    /// `make test LONG=1`, which adds the tests that take about a minute or more.
    case long

    package static let chosen: TestSet =
        switch ProcessInfo.processInfo.environment["KV_TEST_SET"] {
        case "quick": .quick
        case "long": .long
        default: .thorough
        }

    /// Returns all cases if this test set is enabled, and otherwise only the first case.
    package func cases<Case>(_ cases: Case...) -> [Case] { Self.chosen >= self ? cases : Array(cases.prefix(1)) }
}

extension Trait where Self == ConditionTrait {
    /// Skips the test in the quick set; `make test ALL=1` runs it.
    package static var thorough: Self {
        .enabled(if: TestSet.chosen >= .thorough, "thorough tests, which `make test ALL=1` runs")
    }

    /// Runs the test only with `make test LONG=1`.
    package static var long: Self {
        .enabled(if: TestSet.chosen >= .long, "the longest tests, which `make test LONG=1` runs")
    }
}

import KVBase
import Testing

@testable import KVRequests

struct CollectionCommandTableTests {
    @Test func `every command has exactly one row and its own name`() {
        let rows = CollectionCommand.Group.all.flatMap(\.rows)
        #expect(rows.map(\.command.rawValue).sorted() == CollectionCommand.allCases.map(\.rawValue).sorted())
        #expect(Set(rows.map(\.name)).count == rows.count)
    }

    /// If a new command's row omits `level:`, it inherits its group's older level.
    ///
    /// It would then be sent to nodes that cannot apply it.
    @Test func `released feature levels gain no commands`() {
        func numbers(at level: UInt8) -> Set<Int> {
            Set(CollectionCommand.allCases.filter { $0.featureLevel == level }.map { Int($0.rawValue) })
        }
        let collections: [ClosedRange<Int>] = [1...22, 32...48, 64...80, 96...127, 144...151, 160...161, 176...180]
        let applications: [ClosedRange<Int>] = [184...196, 200...213, 220...229]
        #expect(numbers(at: FeatureLevel.collections) == Set(collections.joined()))
        #expect(numbers(at: FeatureLevel.applications) == Set(applications.joined()))
        #expect(numbers(at: FeatureLevel.changes).isEmpty && numbers(at: FeatureLevel.largeWrites).isEmpty)
    }
}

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
        #expect(numbers(at: FeatureLevel.transactions).isEmpty)
    }

    @Test(
        arguments: [
            (.xadd, "s * acked delref", .xadd), (.xadd, "acked MAXLEN acked * f v", .xadd),
            (.xadd, "s NOMKSTREAM MAXLEN ~ 5 LIMIT 9 acked * f v", .xaddWithPolicy),
            (.xtrim, "s MINID = 5", .xtrim), (.xtrim, "s KEEPREF MINID 5", .xtrimWithPolicy),
            (.zscan, "noscores 0 MATCH noscores", .zscan), (.zscan, "z 0 COUNT 5 noscores", .zscanMembers),
        ] as [(CollectionCommand, String, CollectionCommand)]
    )
    func `only a newer option selects a newer variant`(
        command: CollectionCommand,
        line: String,
        expected: CollectionCommand
    ) {
        let words = line.utf8.split(separator: UInt8(ascii: " ")).map(\.count)
        let starts = words.reduce(into: [0]) { $0.append($0[$0.count - 1] + $1 + 1) }
        Array(line.utf8).withUnsafeBytes { bytes in
            let variant = command.variant(count: words.count) {
                UnsafeRawBufferPointer(rebasing: bytes[starts[$0]..<starts[$0] + words[$0]])
            }
            #expect(variant == expected)
        }
    }
}

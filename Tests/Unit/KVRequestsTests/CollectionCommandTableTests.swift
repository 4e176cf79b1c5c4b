import KVBase
import Testing

@testable import KVRequests

struct CollectionCommandTableTests {
    @Test func `every command has exactly one row and its own name`() {
        let rows = CollectionCommand.Group.all.flatMap(\.rows)
        #expect(rows.map(\.command.rawValue).sorted() == CollectionCommand.allCases.map(\.rawValue).sorted())
        #expect(Set(rows.map(\.name)).count == rows.count)
    }

    /// A new command needs a new feature level, because released nodes cannot apply it.
    @Test func `the commands are those of feature level 14`() {
        let released: [ClosedRange<Int>] = [
            1...25, 32...48, 64...80, 96...128, 144...157, 160...161, 176...180, 184...196, 200...217, 220...229,
        ]
        #expect(Set(CollectionCommand.allCases.map { Int($0.rawValue) }) == Set(released.joined()))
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

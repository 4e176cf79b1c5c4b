import KVSimulation
import KVStorage
import KVTabletHarness
import Testing

struct TabletViewTests {
    private enum Found: Equatable {
        case row([UInt8]?)
        case needsDisk
    }

    private func find(_ key: [UInt8], in view: TabletView) throws -> Found {
        try key.withUnsafeBytes { key in
            try view.get(key) { result -> Found in
                switch result {
                case .found(let value): .row(Array(value))
                case .absent: .row(nil)
                case .needsDisk: .needsDisk
                }
            }
        }
    }

    @Test func `a view keeps its rows through writes, range deletions, flushes and compactions`() throws {
        let harness = try TabletHarness(seed: 1)
        try harness.write { batch, _ in for key in UInt8(1)...3 { batch.put([key], [key]) } }
        let view = harness.tablet.view
        let expected: [Found] = [.row([1]), .row([2]), .row([3]), .row(nil)]
        try harness.write { batch, _ in
            batch.put([1], [9])
            batch.delete([2])
            batch.deleteRange([3], [4])
            batch.put([4], [9])
        }
        #expect(try (UInt8(1)...4).map { try find([$0], in: view) } == expected)
        for _ in 0..<10 {
            try harness.writeRandomly()
            harness.tablet.flush()
            harness.run()
        }
        #expect(try (UInt8(1)...4).map { try find([$0], in: view) } == expected)
        #expect(try harness.tablet.get([3], at: view.snapshot) == [3])
        #expect(try harness.tablet.get([3]) == nil)
    }

    @Test(arguments: [1, 2] as [UInt64])
    func `a view of memtables and tables gives the row of its moment, or asks for the disk`(seed: UInt64) throws {
        let harness = try TabletHarness(seed: seed)
        let keys = (0..<60).map(TabletHarness.key)
        var views: [(view: TabletView, rows: [[UInt8]: [UInt8]])] = []
        for step in 1...300 {
            try harness.writeRandomly()
            if step.isMultiple(of: 7) { harness.run() }
            guard step.isMultiple(of: 30) else { continue }
            // These reads bring the blocks into the cache.
            for key in keys { _ = try harness.tablet.get(key) }
            views.append((harness.tablet.view, harness.model))
        }
        var answeredCount = 0
        for (view, rows) in views {
            for key in keys {
                guard case .row(let row) = try find(key, in: view) else { continue }
                #expect(row == rows[key])
                answeredCount += 1
            }
        }
        #expect(answeredCount >= keys.count)
    }

    @Test func `a view refuses the rows that are overwritten in place`() throws {
        let harness = try TabletHarness(seed: 1) { $0.rewrittenPrefix = 3 }
        try harness.write { batch, _ in for prefix in UInt8(3)...4 { batch.put([prefix, 1], [7]) } }
        #expect(try find([3, 1], in: harness.tablet.view) == .needsDisk)
        #expect(try find([4, 1], in: harness.tablet.view) == .row([7]))
    }
}

import KVFakeService
import KVTestSupport
import Testing

@testable import KVEtcd

@Suite struct ModelComparisonTests {
    @Test(arguments: 1...(TestSet.chosen == .long ? 300 : 3) as ClosedRange<UInt64>)
    func `random commands have the model's answers, events and rows`(seed: UInt64) throws {
        var (random, model, store) = (Numbers(seed: seed), EtcdModel(), MemoryEtcdRows())
        func compare(_ command: EtcdCommand, _ result: EtcdResult) throws {
            let (expected, found) = (model.apply(command), ProtobufFields(result.message))
            try #require(
                expected.matches(result.refusal.map { .failure($0) } ?? .success(found))
                    && expected.revision == result.revision,
                "\(command)\ngot \(result)\nexpected \(expected)"
            )
        }
        for round in 1...300 {
            let source = EtcdCommandSource(for: model) { random.below($0) }
            let commands = (0...random.below(6)).map { _ in
                source.command(newLease: [-2, -1, 2, 255, 256, .max][random.below(6)])
            }
            try store.withEntry { writer in
                for command in commands where command.isWrite {
                    try compare(command, writer.apply(command.transmitted()))
                }
            }
            try store.collect(count: 1 + random.below(4))
            for command in commands where !command.isWrite { try compare(command, store.run(command.transmitted())) }
            guard round.isMultiple(of: 30) else { continue }
            try store.collect()
            try #require(model.faults(in: store.decodedRows()) == [])
            var watch = EtcdWatch(source.watch().keys)
            watch.wantsPrevious = true
            let events = try store.events(from: max(1, model.compacted), watch.keys).events.map {
                ProtobufFields($0.message)
            }
            #expect(model.revisions.flatMap { $0.events(for: watch) }.elementsEqual(events) { $0.matches($1) })
        }
    }

    @Test func `every version of a key that changed often can be read`() throws {
        var (model, store) = (EtcdModel(), MemoryEtcdRows())
        let writes = (0..<60).map { $0 % 7 == 6 ? EtcdStep.remove("a") : .set(["a", "a\0"][$0 % 2], "\($0)") }
        for step in writes + (1...55).map({ EtcdStep.list(at: $0) }) {
            let (expected, found) = (model.apply(.step(step)), try store.run(.step(step)))
            #expect(expected.matches(.success(ProtobufFields(found.message))))
        }
    }

    @Test func `a collection that is logged twice deletes nothing the second time`() throws {
        let store = MemoryEtcdRows()
        try store.write(.set("a"), .set("a"), .set("a"))
        try store.run(.compact(revision: 4, isPhysical: false))
        let command = EtcdCommand.collect(try EtcdGarbage(in: store.view(), below: 4, count: 10))
        try store.run(command)
        let rows = store.rows
        try store.run(command)
        #expect(store.rows == rows)
    }
}

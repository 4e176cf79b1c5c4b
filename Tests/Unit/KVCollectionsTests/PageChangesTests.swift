import KVBase
import KVCollections
import Testing

@Suite struct PageChangesTests {
    @Test(arguments: [3, 20, 3_000]) func `random changes agree with a dictionary`(numbers: Int) {
        var random = SeededGenerator(state: UInt64(numbers))
        var (changes, model) = (PageChanges(), [PageKey: [UInt8]?]())
        func randomKey() -> PageKey {
            let (id, part) = (UInt64(1 + random.below(2)), [PageKey.Part.bucket, .node][random.below(2)])
            return PageKey(slot: Slot(rawValue: 1), id: id, part: part, number: UInt64(random.below(numbers)) << 20)
        }
        for _ in 0..<500 {
            var command = PageChanges()
            for _ in 0..<random.below(14) {
                let (key, size) = (randomKey(), random.below(5))
                let page = size == 0 ? nil : [UInt8](repeating: UInt8(random.below(256)), count: size)
                command.set(key, to: page)
                model.updateValue(page, forKey: key)
            }
            let expectedBytes = changes.byteCount + changes.growth(byMerging: command)
            changes.merge(command)
            let key = randomKey()
            #expect(changes[key] == model[key] && changes.byteCount == expectedBytes)
        }
        #expect(Dictionary(uniqueKeysWithValues: changes.map { ($0.key, $0.page) }) == model)
        #expect(
            changes.byteCount == model.values.reduce(0) { $0 + ($1?.count ?? 0) + CollectionFormat.rowOverheadBytes }
        )
    }
}

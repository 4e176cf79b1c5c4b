import KVBase
import KVRequests
import Testing

@Suite struct StringRequestTests {
    private static let key = Array("key".utf8)
    private static let rules = StringRules(bytesMax: 32 << 20)

    private func batch(
        owner: UInt64 = 0,
        _ fill: (inout RequestBatch, UnsafeRawBufferPointer) -> Void
    ) -> RequestBatch {
        var batch = RequestBatch()
        batch.strings = StringPolicy(Self.rules)
        batch.strings?.uploadOwner = owner
        Self.key.withUnsafeBytes { fill(&batch, $0) }
        return batch
    }

    private func put(_ value: [UInt8], owner: UInt64 = 0) -> RequestBatch {
        batch(owner: owner) { batch, key in value.withUnsafeBytes { batch.put(key, $0, tag: 0) } }
    }

    private func command(
        _ command: CollectionCommand,
        _ line: String
    ) -> RequestBatch {
        batch { batch, _ in
            batch.collection(command, line.utf8.split(separator: 32).map(Array.init), tag: 0)
        }
    }

    private func flags(_ batch: RequestBatch) throws -> RequestFlags {
        try batch.bytes.withUnsafeBytes { try Request($0).flags }
    }

    private func reference(owner: UInt64, for target: [UInt8] = key) -> [UInt8] {
        let key = UploadedValue.key(owner: owner, number: 1, in: Slot(key: target))
        return UploadedValue.reference(to: key, length: 5 << 20, checksum: 9)
    }

    @Test func `the rules are the last six bytes`() throws {
        let append = batch { $0.append($1, $1, tag: 0) }
        #expect(append.bytes[1] == 8 && append.bytes.suffix(10) == [3, 0x6b, 0x65, 0x79, 0, 0, 0, 2, 0, 13])
        try append.bytes.withUnsafeBytes {
            let request = try Request($0)
            #expect(
                request.strings == Self.rules && request.value.map(Array.init) == Self.key
            )
        }
    }

    @Test(
        arguments: [
            [0, 0, 0, 0, 0, 13], [1, 0, 0, 32, 0, 13], [1, 0, 0, 0, 2, 13], [1, 0, 0, 0, 0, 3], [1, 0, 0, 0, 0, 16], [],
        ] as [[UInt8]]
    )
    func `invalid rules are refused`(rules: [UInt8]) {
        let bytes = Array(batch { $0.append($1, $1, tag: 0) }.bytes.dropLast(6)) + rules
        #expect(throws: DecodingError.self) { try bytes.withUnsafeBytes { _ = try Request($0) } }
    }

    @Test func `a put has rules only above 1 MiB`() throws {
        #expect(try flags(put([UInt8](repeating: 1, count: 1 << 20))) == [])
        #expect(try flags(put([UInt8](repeating: 1, count: 1 << 20 + 1))) == .paged)
    }

    @Test(arguments: [CollectionCommand.setbit, .load])
    func `a command with too few arguments is refused without a trap`(_ name: CollectionCommand) {
        #expect(throws: DecodingError.self) { try flags(command(name, "key")) }
    }

    @Test func `only the owner's reference counts as an upload, and only in its slot`() throws {
        #expect(try flags(put(reference(owner: 7), owner: 7)) == [.paged, .uploaded])
        #expect(try flags(put(reference(owner: 7), owner: 8)) == [])
        #expect(try flags(put(reference(owner: 0))) == [])
        #expect(throws: DecodingError.self) { try flags(put(reference(owner: 7, for: [1]), owner: 7)) }
    }

    @Test func `every slot has a key for uploads`() {
        let misses = (0..<UInt16(16_384)).map(Slot.init(rawValue:)).filter { slot in
            Slot(key: UploadedValue.key(owner: UInt64(slot.rawValue) &* 0x9e37_79b9, number: 3, in: slot)) != slot
        }
        #expect(misses.isEmpty)
    }

    @Test func `shifting an expiry keeps the rules`() throws {
        let set = command(.load, "key string replace at 5000 value")
        let moved = try #require(set.bytes.withUnsafeBytes { Request.movingMoments(of: $0, by: 700) })
        #expect(try moved.withUnsafeBytes { try Request($0).strings } == Self.rules)
    }

    @Test func `an opened range survives its encoding`() throws {
        let opened = OpenedString(key: Self.key, range: 1..<301)
        #expect(opened.encoded == [1, 0xac, 2] + Self.key)
        #expect(try opened.encoded.withUnsafeBytes { try OpenedString($0) } == opened)
        #expect(throws: DecodingError.self) { try [UInt8]([1, 0]).withUnsafeBytes { try OpenedString($0) } }
    }

    @Test func `the setting bounds strings, elements and messages`() {
        let (usual, small, large) = (
            RequestLimits(), RequestLimits(valueBytesMax: 1_000), RequestLimits(valueBytesMax: 512 << 20)
        )
        func sizes(_ limits: RequestLimits) -> [Int] {
            [limits.stringBytesMax, limits.valueBytesMax, limits.messageBytesMax, limits.strings.lengthMax]
        }
        #expect(sizes(usual) == [128 << 20, 16 << 20, 4 << 20, 512 << 20])
        #expect(sizes(small) == [1_000, 1_000, 1_000, 16 << 20])
        #expect(sizes(large) == [512 << 20, 16 << 20, 16 << 20, 512 << 20])
    }

    @Test func `raising the setting keeps every bit offset`() {
        let lengths = [100, 128, 256].map { RequestLimits(valueBytesMax: $0 << 20).strings.lengthMax }
        #expect(lengths == [100 << 20, 512 << 20, 512 << 20])
    }

    @Test func `joined writes are not sure of room for pages after the pages of a put`() throws {
        var load = EntryLoad()
        func fits(_ batch: RequestBatch) throws -> Bool {
            try batch.bytes.withUnsafeBytes { load.add(try Request($0), to: ShardID(0)) }
        }
        let long = put([UInt8](repeating: 1, count: 2 << 20))
        #expect(try fits(long) && !fits(long))
        #expect(try !fits(command(.sadd, "key member")))
        #expect(try !fits(put(reference(owner: 7), owner: 7)))
    }

    @Test func `a full disk refuses parts, bits and the copy of an upload, even next to a pop`() {
        func fitsAfterPop(_ write: RequestBatch) -> Bool {
            var (space, effect) = (SpaceUse(), SpaceUse.Effect())
            effect.loggedBytes = 1
            for request in [command(.lpop, "queue"), write] {
                request.bytes.withUnsafeBytes { space.add($0, after: effect) }
            }
            return space.fits(.bookkeeping)
        }
        #expect(fitsAfterPop(batch { $0.append($1, $1, tag: 0) }))
        #expect(
            !fitsAfterPop(
                batch(owner: 7) { batch, key in reference(owner: 7).withUnsafeBytes { batch.append(key, $0, tag: 0) } }
            )
        )
        #expect(!fitsAfterPop(command(.setbit, "key 7 1")))
        #expect(!command(.upload, "key 0 bytes").bytes.withUnsafeBytes { SpaceUse(of: $0) }.fits(.bookkeeping))
    }
}

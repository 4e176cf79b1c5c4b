import KVBase
import KVCollections
import KVFakeService
import KVRedisFormat
import KVRequests

/// Fuzzes the formats of long strings, and commands on their damaged rows.
enum StringTargets {
    static let all = [
        FuzzTarget(name: "string-formats", seeds: formatSeeds, run: decode),
        FuzzTarget(
            name: "string-payloads",
            seeds: { [[3, 3, 0x61, 0x62, 0x63], [2, 0xc3, 6, 11, 2, 0x61, 0x62, 0x63, 0xc0, 2], compressedZeros] },
            run: readPayload
        ),
        FuzzTarget(
            name: "string-rows",
            seeds: { [[0, 10, 0, 0], [0, 9, 0, 200], [2, 0, 0, 255], [4, 1, 0, 0]] },
            run: damage
        ),
    ]

    /// 10,561 zeros, which are enough for the reader to skip some.
    private static let compressedZeros: [UInt8] =
        [4, 0xc3, 0x40, 122, 0x69, 0x41, 0, 0] + [[UInt8]](repeating: [0xe0, 0xff, 0], count: 40).joined()
    private static let rules = StringRules(bytesMax: 4_096, pageSize: StringPageSize(shift: 4) ?? .standard)
    private static let key = Array("{k}a".utf8)

    @Sendable private static func formatSeeds() -> [[UInt8]] {
        let upload = UploadedValue.key(owner: 1, number: 2, in: Slot(key: key))
        let reference = UploadedValue.reference(to: upload, length: 9_000, checksum: 3)
        var batch = RequestBatch()
        batch.strings = StringPolicy(rules)
        batch.strings?.uploadOwner = 1
        key.withUnsafeBytes { key in
            reference.withUnsafeBytes { batch.put(key, $0, tag: 0) }
            batch.setRange(key, at: 1 << 28, key, tag: 0)
        }
        batch.collection(.setbit, [key, [0x37], [0x31]], tag: 0)
        let requests = batch.items.map { item in batch.withRequest(item) { Array($0) } }
        _ = batch.joinAsTransaction(from: 0, tag: 0)
        let header = makeKeyspace().keys[key]?.bytes ?? []
        return requests + [batch.bytes, reference, header, OpenedString(key: key, range: 5..<9_000).encoded]
    }

    /// Gives the input to every decoder.
    private static func decode(_ bytes: UnsafeRawBufferPointer) {
        consume(try? StringHeader(bytes).storedBytes)
        consume(UploadedValue(bytes)?.length)
        consume(Request.identity(of: bytes))
        if let opened = try? OpenedString(bytes) {
            require(
                opened.encoded.withUnsafeBytes { try? OpenedString($0) } == opened,
                "a range changes in its encoding"
            )
        }
        guard let request = try? Request(bytes), request.flags.contains(.uploaded) else { return }
        require(request.upload != nil && request.strings != nil, "an uploaded value lacks its reference or its rules")
    }

    /// Reads a string's payload whole and in pieces; the first byte chooses the size of the pieces.
    private static func readPayload(_ bytes: UnsafeRawBufferPointer) {
        let (payload, step) = (DumpPayload.withChecksum([0] + bytes.dropFirst() + [6, 0]), 1 + Int(bytes.first ?? 0))
        guard var reader = payload.withUnsafeBytes({ StringPayloadReader(head: $0, byteCount: payload.count) }) else {
            return
        }
        let pieces = stride(from: 0, to: payload.count, by: step).map { start -> [UInt8] in
            let piece = Array(payload[start...].prefix(step))
            guard let zeros = reader.skipZeros(piece) else { return reader.add(piece) }
            return [UInt8](repeating: 0, count: zeros)
        }
        let whole = try? DumpPayload(decoding: payload, bytesMax: .max).elements[0].member
        require(whole == (reader.failure == nil ? Array(pieces.joined()) : nil), "reading in pieces makes a difference")
    }

    /// Damages the rows of a string, and checks that every kind of access still terminates; it may fail.
    ///
    /// Every four input bytes describe one byte to overwrite, or to append if it is just past the row's end.
    private static func damage(_ bytes: UnsafeRawBufferPointer) {
        var input = FuzzInput(bytes)
        let keyspace = makeKeyspace()
        let pages = keyspace.pages.keys.sorted()
        while !input.isAtEnd {
            let (row, offset, byte) = (Int(input.byte()) % (1 + pages.count), input.number(), input.byte())
            func overwrite(_ bytes: inout [UInt8]) {
                let position = offset % (bytes.count + 1)
                if position == bytes.count { bytes.append(byte) } else { bytes[position] = byte }
            }
            if row > 0 {
                overwrite(&keyspace.pages[pages[row - 1], default: []])
            } else if var damaged = keyspace.keys[key] {
                overwrite(&damaged.bytes)
                keyspace.keys[key] = damaged
            }
        }
        if let row = keyspace.keys[key] {
            consume(try? CollectionEngine.verify(row, of: key[...], on: keyspace))
            consume(try? StringEngine.read(key[...], row, on: keyspace, keyspace.context))
            let copy = Array("copy".utf8)
            consume(try? CollectionEngine.copy(row, from: key[...], to: copy[...], on: keyspace, keyspace.context))
        }
        for (command, line) in accesses {
            consume(try? keyspace.run(command, line.utf8.split(separator: 32).map(Array.init)))
        }
    }

    private static let accesses: [(CollectionCommand, String)] = [
        (.getRange, "{k}a 3 -2"), (.bitcount, "{k}a 3 -5 BIT"), (.bitpos, "{k}a 0"), (.bitpos, "{k}a 1 9"),
        (.size, "{k}a"), (.page, "{k}a 0 0"), (.bitop, "AND {k}b {k}a {k}a"), (.bitop, "NOT {k}b {k}a"),
        (.setbit, "{k}a 700 0"), (.bitfield, "{k}a SET i64 100 0 INCRBY u9 1270 3"), (.upload, "{k}a 30 part"),
        (.load, "{k}a string extend none 0 suffix"),
    ]

    private static func makeKeyspace() -> MemoryKeyspace {
        let keyspace = MemoryKeyspace()
        (keyspace.context.strings, keyspace.context.interruptionBytes) = (rules, 100_000)
        for offset in [0, 127, 128, 700, 1_000] {
            consume(try? keyspace.run(.setbit, words: ["{k}a", "\(offset)", "1"]))
        }
        return keyspace
    }
}

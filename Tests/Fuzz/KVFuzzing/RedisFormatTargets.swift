import KVBase
import KVRedisFormat
import KVRequests

/// Redis's own formats: RDB files, the payloads of RESTORE, and the replies that an import parses.
enum RedisFormatTargets {
    static let all = [
        FuzzTarget(name: "rdb", seeds: { [fileSeed] }, run: readFile),
        FuzzTarget(name: "dump-payload", seeds: { payloadSeeds }, run: readPayload),
        FuzzTarget(name: "stored-libraries", seeds: { [catalogSeed] }, run: readCatalog),
        FuzzTarget(name: "redis-replies", seeds: { replySeeds.map { Array($0.utf8) } }, run: readReply),
    ]

    private static var catalogSeed: [UInt8] {
        let function = StoredLibrary.Function(name: "f", description: [0x64], flags: 1)
        let source = Array("server.register_function".utf8)
        return StoredLibrary.encodeCatalog([StoredLibrary(name: "l", source: source, functions: [function])])
    }

    private static func readCatalog(_ bytes: UnsafeRawBufferPointer) {
        guard let libraries = try? StoredLibrary.decodeCatalog(bytes) else { return }
        let again = try? StoredLibrary.encodeCatalog(libraries).withUnsafeBytes(StoredLibrary.decodeCatalog)
        require(again == libraries, "the libraries do not read back")
    }

    private static let replySeeds = [
        "a ::1:7000@17000,one myself,master - 0 0 1 connected 0-99 16383 [5->-b]\nb :0@0 slave a 0 0 1 connected\n",
        "db3:keys=1\r\ncmdstat_config|get:calls=2,usec=9\r\n", "3999 127.0.0.1:6381", "FULLRESYNC id 12",
        "__keyspace@12__:key",
    ]

    /// Reads the input as each of the texts in which a server describes itself.
    private static func readReply(_ bytes: UnsafeRawBufferPointer) {
        let text = String(decoding: bytes, as: UTF8.self)
        for slots in RedisClusterLayout(text)?.nodes.flatMap(\.slots) ?? [] {
            require(slots.lowerBound >= 0 && slots.upperBound < Slot.count, "a slot does not exist")
        }
        let info = ServerInfo(text)
        consume((info.databases, info.commandCalls, Redirection(code: "ASK", message: text)))
        consume((SyncReply(Array(bytes)), KeyspaceNotification(channel: Array(bytes), message: [])))
    }

    /// DUMP payloads without checksums.
    ///
    /// Redis's compact encodings are covered by the corpus, which has payloads from a real Redis.
    private static var payloadSeeds: [[UInt8]] {
        let element = RedisElement(Array("member".utf8), value: Array("value".utf8), score: 1.5, expiresAt: 9)
        let (id, name): (StreamID, ArraySlice<UInt8>) = (StreamID(5, 1), [0x61])
        let items: [StreamItem] = [
            .entry(id, fields: [name, name]), .group(name, lastID: id, readCount: 1),
            .consumer(name, group: name, seenAt: 9, activeAt: 9),
            .pending(id, group: name, consumer: name, deliveredAt: 9, deliveries: 1),
        ]
        let stream = items.map(\.encoded).map { RedisElement($0.member, value: $0.value) }
        return ValueType.allCases.map { type in
            let elements = type == .stream ? stream : Array(repeating: element, count: type == .string ? 1 : 3)
            return Array(DumpPayload(type, elements).encoded().dropLast(8))
        }
    }

    private static var fileSeed: [UInt8] {
        var file = Array("REDIS0012".utf8)
        for payload in payloadSeeds {
            file += [payload[0], 1, UInt8(ascii: "k")]
            file += payload.dropFirst().dropLast(2)
        }
        return file + [0xff] + [UInt8](repeating: 0, count: 8)
    }

    private static func readFile(_ bytes: UnsafeRawBufferPointer) {
        var rest = Array(bytes)[...]
        var reader = RDBReader {
            defer { rest = rest.dropFirst(61) }
            return Array(rest.prefix(61))
        }
        while let item = try? reader.next() {
            guard case .part(let part) = item else { continue }
            require((1...RDBFormat.partElementsMax).contains(part.elements.count), "a part is empty or too long")
        }
    }

    private static func built(_ value: DumpPayload) -> [UInt8] {
        var (builder, bytes) = (PayloadBuilder(value.type), [UInt8]())
        for element in value.elements { builder.add([element]) }
        while !builder.finishStep() {}
        while builder.byteCount > 0 { bytes += builder.takePiece() }
        return bytes
    }

    /// Appends a valid checksum, so that mutated input reaches the decoder.
    private static func readPayload(_ bytes: UnsafeRawBufferPointer) {
        let (payload, long) = (DumpPayload.withChecksum(Array(bytes)), LongPayload())
        payload.withUnsafeBytes(long.append)
        let first = LongPayload.holdsCollection(bytes) ? try? long.nextPart() : nil
        guard let value = try? DumpPayload(decoding: payload) else { return }
        if LongPayload.holdsCollection(bytes) {
            require(first.map { value.elements.starts(with: $0.elements) } == true, "a payload differs in parts")
            require(built(value) == value.encoded(), "a payload differs if it is built in steps")
        }
        let again = try? DumpPayload(decoding: value.encoded())
        guard value.type == .stream else { return require(again == value, "a value does not read back") }
        // A stream need not round-trip: duplicate groups and consumers are merged only when it is stored.
        for element in value.elements {
            require(StreamItem(member: element.member[...], value: element.value[...]) != nil, "an item is malformed")
        }
    }
}

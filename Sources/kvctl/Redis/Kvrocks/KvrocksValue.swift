import KVBase
import KVClient
import KVRedisFormat

import enum KVRequests.ValueType

/// Reads one value of a Kvrocks server page by page, and cuts it into the parts that an RDB file would give.
struct KvrocksValue {
    /// The value cannot be copied, but other keys can.
    struct Unreadable: Error { let reason: String }

    typealias Emit = (RedisElement) throws -> Void

    static let pageElements = 1_000

    let key: RedisKey
    /// The reply to TYPE.
    let typeName: String
    let link: RedisLink
    /// The reply to GET, for a string.
    var string = RESPValue.null

    func forEachItem(_ body: (RDBItem) throws -> Void) throws {
        let types: [String: ValueType] = [
            "string": .string, "bitmap": .string, "hash": .hash, "list": .list, "set": .set, "zset": .sortedSet,
            "stream": .stream,
        ]
        guard let type = types[typeName] else {
            return try body(
                .unreadable(key, reason: "Kvrocks's type \(shownText(Array(typeName.utf8))) cannot be copied")
            )
        }
        var (part, bytes) = (RDBPart(key: key, type: type, elements: [], isFirst: true, isLast: false), 0)
        do {
            try forEachElement(of: type) { element in
                guard max(element.member.count, element.value.count) <= Limits.stringBytesMax else { throw tooLarge }
                let isFull =
                    bytes + element.byteCount > RDBFormat.partBytesMax
                    || part.elements.count == RDBFormat.partElementsMax
                if isFull, !part.elements.isEmpty {
                    try body(.part(part))
                    (part.elements, part.isFirst, bytes) = ([], false, 0)
                }
                part.elements.append(element)
                bytes += element.byteCount
            }
        } catch let problem as Unreadable {
            return try body(.unreadable(key, reason: problem.reason))
        }
        part.isLast = true
        if !part.elements.isEmpty { try body(.part(part)) }
    }

    private func forEachElement(of type: ValueType, _ emit: Emit) throws {
        switch type {
        case .string where typeName == "bitmap":
            if let bitmap = try KvrocksBitmap(value: self).read() { try emit(RedisElement(bitmap)) }
        case .string: try emit(RedisElement(required(accepted(string, "GET").bytes)))
        case .hash: try scan("HSCAN", width: 2) { try emit(RedisElement($0, value: $1)) }
        case .set: try scan("SSCAN", width: 1) { member, _ in try emit(RedisElement(member)) }
        case .sortedSet:
            try scan("ZSCAN", width: 2) { member, text in
                let score = Double(String(decoding: text, as: UTF8.self))
                try emit(RedisElement(member, score: required(score?.isNaN == false ? score : nil)))
            }
        case .list:
            for start in stride(from: 0, to: .max, by: Self.pageElements) {
                let page = try ask("LRANGE", "\(start) \(start + Self.pageElements - 1)").elements
                for element in page { try emit(RedisElement(required(element.bytes))) }
                if page.count < Self.pageElements { return }
            }
        case .stream:
            try KvrocksStream(value: self).forEachItem { item in
                let (member, value) = item.encoded
                try emit(RedisElement(member, value: value))
            }
        }
    }

    /// Passes the first and the last word of each element to `body`.
    private func scan(_ command: String, width: Int, _ body: ([UInt8], [UInt8]) throws -> Void) throws {
        var (cursor, restarts) = (Array("0".utf8), ScanRestarts())
        repeat {
            let reply = try ask(command, word: cursor, "COUNT \(Self.pageElements)").elements
            let words = try required(reply.last).elements.map { try required($0.bytes) }
            try restarts.note(pageStartingWith: words.first, at: link.endpoint)
            for last in stride(from: width - 1, to: words.count, by: width) {
                try body(words[last + 1 - width], words[last])
            }
            cursor = try required(reply.first?.bytes)
            // Without `redis-cursor-compatible`, the cursor is a full page's last member, even if that is `0`.
            // Kvrocks drops one leading underscore from the cursor that it receives.
            if words.count == width * Self.pageElements, cursor == words[words.count - width] {
                cursor.insert(UInt8(ascii: "_"), at: 0)
            }
        } while !cursor.elementsEqual("0".utf8)
    }

    // MARK: Asking

    var tooLarge: Unreadable { Unreadable(reason: LeftOut.reason(.tooLarge(key)) ?? "") }

    /// Sends a command with the key, a binary `word` if one is given, and the words of `options`.
    func ask(_ command: String, word: [UInt8]? = nil, _ options: String = "") throws -> RESPValue {
        let words = options.utf8.split(separator: UInt8(ascii: " ")).map { Array($0) }
        try link.request(RedisLink.encoded(command, [key.name] + (word.map { [$0] } ?? []) + words))
        return try accepted(link.readData(), command)
    }

    /// Unwraps a part of a reply.
    func required<Part>(_ part: Part?) throws -> Part {
        guard let part else { throw Unreadable(reason: "Kvrocks described a \(typeName) in an unknown way") }
        return part
    }

    func number(_ reply: RESPValue?) throws -> Int64 {
        if case .integer(let number) = reply { return number }
        return try required(reply?.text.flatMap { Int64($0) })
    }

    private func accepted(_ reply: RESPValue, _ command: String) throws -> RESPValue {
        if case .error(let code, let message) = reply, ["ERR", "WRONGTYPE", "NOGROUP"].contains(code) {
            throw Unreadable(reason: "Kvrocks refused \(command) (\(message))")
        }
        return try link.accepted(reply, command)
    }
}

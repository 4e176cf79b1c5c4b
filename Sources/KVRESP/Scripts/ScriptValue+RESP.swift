import KVScript
import KVService
import NIOCore

// Values of scripts and replies, as Redis makes one of the other.

extension ScriptValue {
    /// Reads a reply: a number, a string, a table with `ok` or `err`, or of several replies; for none `false`, `nil` by RESP3.
    ///
    /// - Precondition: the buffer holds replies that this edge wrote.
    init(_ reply: inout ByteBuffer, _ run: ScriptRun) throws(ScriptError) {
        let kind = reply.readInteger(as: UInt8.self) ?? 0
        let line = Self.readLine(&reply)
        let number = Int(String(decoding: line, as: UTF8.self)) ?? 0
        switch kind {
        case UInt8(ascii: ":"): self = .number(Double(number))
        case UInt8(ascii: "+"), UInt8(ascii: "-"):
            let table = try run.makeTable()
            table.set(.text(kind == UInt8(ascii: "+") ? "ok" : "err"), .string(line))
            self = .table(table)
        case UInt8(ascii: "$") where number >= 0:
            self = .string(reply.readBytes(length: number) ?? [])
            reply.moveReaderIndex(forwardBy: min(2, reply.readableBytes))
        case UInt8(ascii: "*") where number >= 0:
            var list: [ScriptValue] = []
            for _ in 0..<number { list.append(try ScriptValue(&reply, run)) }
            self = .table(try run.makeTable(list))
        case UInt8(ascii: "%"), UInt8(ascii: "~"):
            let (table, isMap) = (try run.makeTable(), kind == UInt8(ascii: "%"))
            try run.spend(bytes: 32 * number)
            for _ in 0..<number {
                let key = try ScriptValue(&reply, run)
                table.set(key, isMap ? try ScriptValue(&reply, run) : .boolean(true))
            }
            self = try Self.typed(isMap ? "map" : "set", .table(table), run)
        case UInt8(ascii: ","):
            self = try Self.typed("double", .number(line.withUnsafeBytes(ScoreText.read) ?? .nan), run)
        case UInt8(ascii: "_"): self = .null
        default: self = .boolean(false)
        }
    }

    /// A table that stands for a type of RESP3.
    private static func typed(_ name: String, _ value: ScriptValue, _ run: ScriptRun) throws(ScriptError) -> Self {
        let table = try run.makeTable()
        table.set(.text(name), value)
        return .table(table)
    }

    private static func readLine(_ reply: inout ByteBuffer) -> [UInt8] {
        let count = reply.readableBytesView.firstIndex(of: 0x0d).map { $0 - reply.readerIndex } ?? reply.readableBytes
        let line = reply.readBytes(length: count) ?? []
        reply.moveReaderIndex(forwardBy: min(2, reply.readableBytes))
        return line
    }
}

extension ByteBuffer {
    /// How many bytes a script's reply has at most.
    ///
    /// One string may stand in it many times over, and a table within itself.
    static let scriptReplyBytesMax = SessionLimits.transactionReplyBytesMax

    /// Whether a script's reply has outgrown its bound: nothing more is written, and the reply is void.
    var isScriptReplyTooLong: Bool { readableBytes > Self.scriptReplyBytesMax }

    /// Writes what a script gave back; tables within tables only so deep.
    mutating func write(_ value: ScriptValue, isRESP3: Bool, depth: Int = 0) {
        if isScriptReplyTooLong { return }
        switch value {
        case .number(let number):
            // What has no place in 64 bits is the least, as in Redis.
            writeNumber(Int64(exactly: number.rounded(.towardZero)) ?? .min)
        case .string(let bytes): bytes.withUnsafeBytes { writeBulk($0) }
        case .boolean(true): writeNumber(1)
        case .table(let table):
            // To Redis both are texts of C, which end at a NUL.
            if let line = table["err"].bytes?.prefix(while: { $0 != 0 }) {
                return writeError(String(decoding: line, as: UTF8.self))
            }
            if let line = table["ok"].bytes?.prefix(while: { $0 != 0 }) { return writeStatus(line) }
            guard depth < 32 else { return writeError("ERR reached lua stack limit") }
            if writeTyped(table, isRESP3: isRESP3, depth: depth) { return }
            // It ends where the first value is missing.
            let list = table.list.prefix { !$0.isNull }
            writeArrayHead(list.count)
            for element in list where !isScriptReplyTooLong { write(element, isRESP3: isRESP3, depth: depth + 1) }
        default: writeNull(isRESP3: isRESP3)
        }
    }

    /// Writes a table that stands for a type of RESP3, or for what RESP2 has in its place; returns whether it is one.
    private mutating func writeTyped(_ table: ScriptTable, isRESP3: Bool, depth: Int) -> Bool {
        if case .number(let number) = table["double"] {
            writeText(Array(NumberText.writeExactly(number).utf8), sign: ",", isRESP3: isRESP3)
        } else if case .table(let map) = table["map"] {
            let pairs = map.pairs
            writeMapHead(pairs.count, isRESP3: isRESP3)
            for (key, value) in pairs where !isScriptReplyTooLong {
                write(key, isRESP3: isRESP3, depth: depth + 1)
                write(value, isRESP3: isRESP3, depth: depth + 1)
            }
        } else if case .table(let set) = table["set"] {
            let pairs = set.pairs
            writeSetHead(pairs.count, isRESP3: isRESP3)
            for (key, _) in pairs where !isScriptReplyTooLong { write(key, isRESP3: isRESP3, depth: depth + 1) }
        } else if let digits = table["big_number"].bytes {
            writeText(Self.inOneLine(digits), sign: "(", isRESP3: isRESP3)
        } else if case .table(let text) = table["verbatim_string"], let bytes = text["string"].bytes,
            let format = text["format"].bytes
        {
            guard isRESP3 else {
                bytes.withUnsafeBytes { writeBulk($0) }
                return true
            }
            writeString("=\(bytes.count + 4)\r\n")
            writeBytes(format.prefix(3) + Array(repeating: 0x20, count: max(0, 3 - format.count)))
            writeStaticString(":")
            writeBytes(bytes)
            writeStaticString("\r\n")
        } else {
            return false
        }
        return true
    }

    /// A line with a sign of its own in RESP3, a string in RESP2.
    private mutating func writeText(_ text: [UInt8], sign: StaticString, isRESP3: Bool) {
        guard isRESP3 else { return text.withUnsafeBytes { writeBulk($0) } }
        writeStaticString(sign)
        writeBytes(text)
        writeStaticString("\r\n")
    }

    private static func inOneLine(_ text: some Sequence<UInt8>) -> [UInt8] {
        text.map { $0 == 0x0d || $0 == 0x0a ? 0x20 : $0 }
    }

    /// `+text`; CR and LF become spaces.
    private mutating func writeStatus(_ text: ArraySlice<UInt8>) {
        writeStaticString("+")
        writeBytes(Self.inOneLine(text))
        writeStaticString("\r\n")
    }
}

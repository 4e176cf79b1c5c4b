import KVBase
import KVEtcd

/// Finds the fields of an encoded message without copying them.
///
/// An absent field is 0 or empty, as in proto3.
struct ProtobufMessage {
    let bytes: ArraySlice<UInt8>

    func has(_ field: UInt64) throws -> Bool { try read { try $0.find(field) } }

    func number(_ field: UInt64) throws -> UInt64 {
        try read { try $0.find(field) ? UInt64(bitPattern: $0.number()) : 0 }
    }

    subscript(field: UInt64) -> ProtobufMessage {
        get throws { Self(bytes: try content(of: field) ?? []) }
    }

    func forEach(_ field: UInt64, _ body: (ProtobufMessage) throws -> Void) throws {
        var rest = self
        while let found = try rest.content(of: field) {
            try body(Self(bytes: found))
            rest = Self(bytes: bytes[found.endIndex...])
        }
    }

    private func content(of field: UInt64) throws -> ArraySlice<UInt8>? {
        try read { try $0.find(field) ? bytes.prefix($0.offset).suffix($0.message().count) : nil }
    }

    private func read<Value>(_ body: (inout ProtobufReader) throws -> Value) throws -> Value {
        try bytes.withUnsafeBytes { buffer in
            var fields = ProtobufReader(buffer)
            do { return try body(&fields) } catch { throw BenchmarkError("the server sent a malformed reply") }
        }
    }
}

/// Divides the bytes of a gRPC stream into messages.
struct MessageBuffer {
    /// A flag and a length precede each message.
    static let prefixBytes = 5

    private var bytes: [UInt8] = []

    mutating func take(_ more: UnsafeRawBufferPointer, _ body: (ProtobufMessage) throws -> Void) rethrows {
        bytes += more.assumingMemoryBound(to: UInt8.self)
        var taken = 0
        while case let start = taken + Self.prefixBytes, start <= bytes.count {
            let end = start + bytes[(taken + 1)..<start].reduce(0) { $0 << 8 | Int($1) }
            guard end <= bytes.count else { break }
            try body(ProtobufMessage(bytes: bytes[start..<end]))
            taken = end
        }
        bytes.removeFirst(taken)
    }
}

// These write fields with numbers below 16.
extension [UInt8] {
    mutating func append(field: UInt8, _ number: UInt64) {
        append(field << 3)
        append(varint: number)
    }

    mutating func append(field: UInt8, bytes: some Collection<UInt8>) {
        append(field << 3 | 2)
        append(varint: UInt64(bytes.count))
        self += bytes
    }

    mutating func append(field: UInt8, message write: (inout [UInt8]) -> Void) {
        var message: [UInt8] = []
        write(&message)
        append(field: field, bytes: message)
    }

    /// Appends a field that holds the last `width` digits of a number.
    mutating func append(field: UInt8, decimal number: UInt64, width: Int) {
        append(field: field, bytes: repeatElement(UInt8(ascii: "0"), count: width))
        overwriteLast(width, withDecimal: number)
    }

    mutating func overwriteLast(_ width: Int, withDecimal number: UInt64) {
        var rest = number
        for index in indices.suffix(width).reversed() {
            self[index] = UInt8(ascii: "0") + UInt8(rest % 10)
            rest /= 10
        }
    }
}

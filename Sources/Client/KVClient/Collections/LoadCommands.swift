import KVBase

/// The Redis commands that write a value from its elements.
package struct LoadCommands {
    package typealias Command = [[UInt8]]

    /// The maximum number of elements in one request.
    package static let partElementsMax = 5_000
    /// The maximum size of the elements in one request; a larger element is sent on its own.
    static let partBytesMax = 1 << 20

    let key: [UInt8]
    let type: KeyType

    package init(key: [UInt8], type: KeyType) { (self.key, self.type) = (key, type) }

    /// Splits elements into parts that each fit into one request.
    package static func parts(of elements: [ValueElement]) -> [ArraySlice<ValueElement>] {
        var parts: [ArraySlice<ValueElement>] = []
        var (start, bytes) = (0, 0)
        for (index, element) in elements.enumerated() {
            if index > start, index - start == partElementsMax || bytes + element.byteCount > partBytesMax {
                parts.append(elements[start..<index])
                (start, bytes) = (index, 0)
            }
            bytes += element.byteCount
        }
        if start < elements.count { parts.append(elements[start...]) }
        return parts
    }

    package func replacing(with elements: ArraySlice<ValueElement>) -> [Command] {
        [command("DEL")] + adding(elements)
    }

    package func adding(_ elements: ArraySlice<ValueElement>) -> [Command] {
        guard !elements.isEmpty else { return [] }
        let name = type.loadingCommand
        switch type {
        case .string: return elements.flatMap { StringLoad(key: key, $0.member, expiry: .keep).commandsWithoutRestore }
        case .list, .set: return [command(name, elements.map(\.member))]
        case .sortedSet: return [command(name, elements.flatMap { [Array($0.scoreText.utf8), $0.member] })]
        case .stream:
            for index in elements.indices {
                guard let long = LongStreamEntries.commands(adding: elements[index], to: key) else { continue }
                return adding(elements[..<index]) + long + adding(elements[(index + 1)...])
            }
            return [command(name, elements.flatMap { [$0.member, $0.value] })]
        case .hash: return [command(name, elements.flatMap { [$0.member, $0.value] })] + expiringFields(elements)
        }
    }

    /// Trims a list to `count` elements, so that appending the next part is idempotent.
    package func trimming(to count: Int) -> [Command] {
        guard type.traits.isPositional else { return [] }
        return [count == 0 ? command("DEL") : command("LTRIM", [Self.word(0), Self.word(count - 1)])]
    }

    package func expiring(_ expiry: KeyExpiry) -> [Command] {
        switch expiry {
        case .keep: []
        case .at(let milliseconds): [command("PEXPIREAT", [Self.word(milliseconds)])]
        case .after(let life): [command("PEXPIRE", [Self.word(life.milliseconds)])]
        }
    }

    private func expiringFields(_ fields: ArraySlice<ValueElement>) -> [Command] {
        let byTime = Dictionary(grouping: fields.filter { $0.expiresAt != 0 }, by: \.expiresAt)
        return byTime.sorted { $0.key < $1.key }.map { time, fields in
            let head = [Self.word(time), Array("FIELDS".utf8), Self.word(fields.count)]
            return command("HPEXPIREAT", head + fields.map(\.member))
        }
    }

    private func command(_ name: String, _ arguments: [[UInt8]] = []) -> Command {
        [Array(name.utf8), key] + arguments
    }

    private static func word(_ number: some BinaryInteger) -> [UInt8] { Array(String(number).utf8) }
}

extension KeyType {
    /// The Redis command that writes the elements of this type.
    package var loadingCommand: String {
        switch self {
        case .string: "SET"
        case .list: "RPUSH"
        case .set: "SADD"
        case .sortedSet: "ZADD"
        case .stream: "XLOAD"
        case .hash: "HSET"
        }
    }
}

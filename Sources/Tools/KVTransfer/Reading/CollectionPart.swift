import KVBase
package import KVClient

/// The elements on one line of an exported collection.
///
/// Storing a part is idempotent, so an import can resend it without a session.
package struct CollectionPart: Sendable, Equatable {
    /// The type of the collection.
    package var type: KeyType
    /// The part's number, starting at 1.
    ///
    /// Part 1 replaces the key's value, and later parts add to it.
    package var number: Int
    /// The total number of elements in the earlier parts.
    package var offset: Int
    /// The elements.
    package var elements: [ValueElement]

    /// The approximate memory that the elements take.
    var byteCount: Int { elements.reduce(0) { $0 + $1.byteCount + MemoryLayout<ValueElement>.stride } }

    /// The commands of the transaction that stores the part.
    func commands(key: [UInt8], expiresAt: UInt64) -> [LoadCommands.Command] {
        let load = LoadCommands(key: key, type: type)
        let writes =
            number == 1 ? load.replacing(with: elements[...]) : load.trimming(to: offset) + load.adding(elements[...])
        return writes + load.expiring(expiresAt == 0 ? .keep : .at(milliseconds: expiresAt))
    }

    func checksum(after seed: UInt32) -> UInt32 {
        elements.reduce(CRC32C.checksum(Array(type.rawValue.utf8), seed: seed)) { seed, element in
            let numbers = [UInt64(element.member.count), UInt64(element.value.count), element.score.bitPattern]
            let head = numbers.reduce(seed) { CRC32C.checksum(of: $1, seed: $0) }
            return CRC32C.checksum(element.value, seed: CRC32C.checksum(element.member, seed: head))
        }
    }
}

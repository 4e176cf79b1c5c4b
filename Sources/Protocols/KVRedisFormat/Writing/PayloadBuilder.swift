import KVBase
package import KVRequests

/// Builds the DUMP payload of a collection in short steps; the bytes equal those of `DumpPayload.encoded`.
///
/// Call `add` for each page, then `finishStep` until it returns true, and then `takePiece` until `byteCount` is 0.
package struct PayloadBuilder {
    private struct Piece {
        var bytes: [UInt8]
        /// The number of elements in `bytes`, and their expiries if any of them has one.
        var count = 0
        var expiries: [UInt64] = []
    }

    /// About the memory of a stream's item in a `ListedStream`, apart from its names.
    private static let listedItemBytes = 96

    private let type: ValueType
    /// The pieces are reversed once the payload is finished.
    private var pieces: [Piece] = []
    private var firstExpiry: UInt64 = 0
    /// How many pieces of a hash include their fields' expiries.
    private var rewrittenCount = 0
    private var nodes = StreamNodes(padsSizes: false)
    /// All of a stream except its entries.
    private var groups = ListedStream([])
    private var checksum = CRC64()
    /// The memory of the expiries and of `groups`.
    private var sideBytes = 0
    package private(set) var elementCount = 0
    /// The encoded bytes that have not been taken.
    package private(set) var byteCount = 0

    package init(_ type: ValueType) {
        precondition(type != .string, "a string is not a collection")
        self.type = type
    }

    package var memoryBytes: Int { byteCount + sideBytes }

    package mutating func add(_ elements: [RedisElement]) {
        var piece = Piece(bytes: [], count: elements.count)
        let stored = RDBValueType(listing: type, hasExpiries: false)
        for element in elements {
            if type.traits.hasStreamItems {
                addItem(element, to: &piece.bytes)
            } else {
                piece.bytes.append(element.member[...], element.value[...], element.score, as: stored)
            }
        }
        if case let first = DumpPayload(type, elements).firstFieldExpiry(), first != 0 {
            firstExpiry = min(first, firstExpiry == 0 ? RDBFormat.fieldExpiryMax : firstExpiry)
            piece.expiries = elements.map { min($0.expiresAt, RDBFormat.fieldExpiryMax) }
            sideBytes += 8 * elements.count
        }
        // A copy has no spare capacity, which `memoryBytes` would miss.
        piece.bytes = piece.bytes.withUnsafeBytes { Array($0) }
        (elementCount, byteCount) = (elementCount + elements.count, byteCount + piece.bytes.count)
        pieces.append(piece)
    }

    private mutating func addItem(_ element: RedisElement, to bytes: inout [UInt8]) {
        let item = StreamItem(member: element.member[...], value: element.value[...])
        if case .entry(let id, let fields) = item { return nodes.add(id, fields, to: &bytes) }
        groups.add(item)
        sideBytes += element.byteCount + Self.listedItemBytes
    }

    /// Does some of the work that needs all elements, and returns true once `byteCount` is the payload's length.
    package mutating func finishStep() -> Bool {
        let isRewritten = firstExpiry == 0 || rewrittenCount == pieces.count
        do {
            if isRewritten { try addFrame() } else { try addExpiriesToNextPiece() }
        } catch {
            preconditionFailure("a value in memory is readable and has correct counts: \(error)")
        }
        return isRewritten
    }

    /// Expiries are relative to the earliest one, so they cannot be written as the fields arrive.
    private mutating func addExpiriesToNextPiece() throws {
        let piece = pieces[rewrittenCount]
        var (input, bytes) = (RDBInput { piece.bytes }, [UInt8]())
        bytes.reserveCapacity(piece.bytes.count + piece.count + 8 * piece.expiries.count)
        for index in 0..<piece.count {
            bytes.append(fieldExpiry: piece.expiries.isEmpty ? 0 : piece.expiries[index], after: firstExpiry)
            let start = Int(input.offset)
            for _ in 0..<2 { try input.skipString() }
            bytes += piece.bytes[start..<Int(input.offset)]
        }
        byteCount += bytes.count - piece.bytes.count
        sideBytes -= 8 * piece.expiries.count
        pieces[rewrittenCount] = Piece(bytes: bytes)
        rewrittenCount += 1
    }

    private mutating func addFrame() throws {
        let stored =
            type.traits.hasStreamItems ? groups.encoding : RDBValueType(listing: type, hasExpiries: firstExpiry != 0)
        var (head, tail) = ([stored.byte], RDBOutput())
        if firstExpiry != 0 { head.append(littleEndian: firstExpiry) }
        head.append(length: UInt64(type.traits.hasStreamItems ? nodes.tally.nodeCount : elementCount))
        if type.traits.hasStreamItems {
            nodes.closeNode(to: &tail.bytes)
            try StreamWriter(groups, after: nodes).appendStateAndGroups(to: &tail)
        }
        tail.bytes.append(littleEndian: stored.payloadVersion(isAmbiguous: nodes.tally.isAmbiguous))
        pieces = [Piece(bytes: tail.bytes)] + pieces.reversed() + [Piece(bytes: head)]
        byteCount += head.count + tail.bytes.count + MemoryLayout<UInt64>.size
        (groups, sideBytes) = (ListedStream([]), 0)
    }

    /// Removes the next bytes of a finished payload; there may be none.
    package mutating func takePiece() -> [UInt8] {
        var bytes = pieces.removeLast().bytes
        checksum.add(bytes[...])
        if pieces.isEmpty { bytes.append(littleEndian: checksum.value) }
        byteCount -= bytes.count
        return bytes
    }
}

/// A single flipped bit that explains a checksum mismatch.
package struct FlippedBit: Equatable, Sendable {
    /// The offset of the byte within the file.
    package var byte: UInt64
    /// The position of the bit within `byte`, where 0 is the least significant bit.
    package var bit: Int

    package init(byte: UInt64, bit: Int) {
        self.byte = byte
        self.bit = bit
    }

    /// Finds the bit whose flip makes `bytes`, which begin at `offset`, pass `isGood`.
    ///
    /// This is a brute-force search, so use it only on short inputs.
    init?(in bytes: [UInt8], at offset: UInt64 = 0, _ isGood: ([UInt8]) -> Bool) {
        let found = (0..<bytes.count * 8).first { bit in
            var flipped = bytes
            flipped[bit / 8] ^= 1 << UInt8(bit % 8)
            return isGood(flipped)
        }
        guard let found else { return nil }
        self.init(byte: offset + UInt64(found / 8), bit: found % 8)
    }
}

/// A problem in a stored file, with details for the operator.
package struct InspectionFinding: Error, Equatable, Sendable, CustomStringConvertible {
    package var file: String
    package var offset: UInt64
    package var length: UInt64
    /// Describes the expected and the actual content.
    package var what: String
    /// The affected part of the file, such as "data block 3".
    package var part: String?
    /// The first affected key, in stored form.
    package var firstKey: [UInt8]?
    /// The last affected key.
    package var lastKey: [UInt8]?
    package var level: Int?
    /// Whether the manifest lists the file; nil if no manifest was read.
    package var isLive: Bool?
    /// Set if a single flipped bit explains the damage.
    package var flip: FlippedBit?
    /// Describes the lost data.
    package var lost: String?
    /// The recommended next step.
    package var next: String?
    /// Whether this is an I/O error, in which case the stored bytes may be intact.
    package var isInputOutput = false

    package init(file: String, offset: UInt64 = 0, length: UInt64 = 0, what: String, part: String? = nil) {
        self.file = file
        self.offset = offset
        self.length = length
        self.what = what
        self.part = part
    }

    /// Creates a finding for a file that could not be read.
    package init(unreadable file: String, _ what: String) {
        self.init(file: file, what: what)
        isInputOutput = true
    }

    package init(_ error: StorageError, _ path: String) {
        switch error {
        case .corruption(let file, let offset, let length, let what):
            self.init(file: file, offset: offset, length: length, what: what)
        case .file(let error): self.init(unreadable: error.path, "\(error)")
        default: self.init(file: path, what: "\(error)")
        }
    }

    package var description: String { "\(file): bytes \(offset)..<\(offset &+ length): \(what)" }
}

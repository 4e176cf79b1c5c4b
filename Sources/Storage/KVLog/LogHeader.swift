import KVBase

/// The first record of each file, which identifies the log and the end of the previous file.
package struct LogHeader: Equatable, Sendable {
    /// The position of the file's first byte, counted over the whole log.
    package var start: UInt64
    /// The previous file's number, or 0 if there is none.
    package var predecessorNumber: UInt32
    /// The previous file's valid length; later bytes are not part of the log.
    package var predecessorLength: UInt64
    /// How many records (excluding headers) the log holds before this file.
    package var lastSequence: UInt64
    /// Opaque bytes that identify the log's owner.
    package var identity: [UInt8]
}

extension LogHeader {
    /// Frames this header as the first record of file `number`.
    ///
    /// Everything before `start` must be durable.
    func frame(into frames: LogFrames, number: UInt32) {
        let bytes = encoded()
        frames.begin(bytes.count + 1, number: number, synced: start)
        frames.put(byte: LogRecordKind.header.rawValue)
        bytes.withUnsafeBytes { frames.put($0) }
        frames.end()
    }

    func encoded() -> [UInt8] {
        var bytes: [UInt8] = []
        bytes.append(littleEndian: LogFormat.version)
        bytes.append(littleEndian: start)
        bytes.append(littleEndian: predecessorNumber)
        bytes.append(littleEndian: predecessorLength)
        bytes.append(littleEndian: lastSequence)
        bytes.append(lengthPrefixed: identity)
        return bytes
    }

    init(decoding bytes: UnsafeRawBufferPointer) throws(HeaderError) {
        do {
            var reader = ByteReader(bytes)
            let version: UInt32 = try reader.readLittleEndian()
            guard version == LogFormat.version else { throw HeaderError.version(version) }
            start = try reader.readLittleEndian()
            predecessorNumber = try reader.readLittleEndian()
            predecessorLength = try reader.readLittleEndian()
            lastSequence = try reader.readLittleEndian()
            identity = Array(try reader.readLengthPrefixed())
            guard reader.isAtEnd, start < 1 << 62, predecessorLength <= start else { throw HeaderError.malformed }
        } catch let error as HeaderError {
            throw error
        } catch {
            throw .malformed
        }
    }

    enum HeaderError: Error {
        case version(UInt32)
        case malformed
    }
}

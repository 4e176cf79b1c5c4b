import KVBase

// The parts of a request that concern long strings.

extension Request {
    /// The value of a put, an append or a set range.
    package var value: UnsafeRawBufferPointer? {
        switch body {
        case .put(let value, _, _), .append(let value), .setRange(_, let value): value
        default: nil
        }
    }

    /// The upload that holds the request's value; nil if the value is in the request.
    @inline(__always)
    package var upload: UploadedValue? { flags.contains(.uploaded) ? decodedUpload : nil }

    @inline(never)
    private var decodedUpload: UploadedValue? { value.flatMap(UploadedValue.init) }

    /// Checks the flags of a request that has more than the usual ones, and decodes its rules.
    @inline(never)
    static func readStringRules(
        _ bytes: UnsafeRawBufferPointer,
        _ operation: Operation,
        _ flags: RequestFlags
    ) throws(DecodingError) -> StringRules {
        let hasValue = operation == .put || operation == .append || operation == .setRange
        guard flags.isSubset(of: .known), flags.contains(.paged),
            hasValue || (operation == .collectionWrite && !flags.contains(.uploaded))
        else { throw .invalid(offset: 1, what: "flags \(flags.rawValue)") }
        return try StringRules(endOf: bytes)
    }

    /// Throws unless the request's value refers to an upload in the request's own slot.
    @inline(never)
    func checkUpload() throws(DecodingError) {
        guard let upload, Slot(key: upload.key) == slot else {
            throw .invalid(offset: 1, what: "a reference to an upload")
        }
    }

    /// The bytes that a retry of an encoded write must repeat; nil if those are all of its bytes.
    ///
    /// A retry may come through a node with other rules for strings, and it makes an upload of its own.
    package static func identity(of bytes: UnsafeRawBufferPointer) -> [UInt8]? {
        guard let request = try? Request(bytes, from: .logged) else { return nil }
        guard case .transaction(let all) = request.body else {
            guard request.strings != nil else { return nil }
            var identity = Array(bytes.dropLast(StringRules.byteCount + (request.upload?.key.count ?? 0)))
            identity[1] &= ~RequestFlags.paged.rawValue
            return identity
        }
        var (reader, identity, differs) = (ByteReader(all), Array(bytes.dropLast(all.count)), false)
        while !reader.isAtEnd, let inner = try? reader.readLengthPrefixed() {
            let part = Self.identity(of: inner)
            differs = differs || part != nil
            identity.append(lengthPrefixed: part ?? Array(inner))
        }
        return differs ? identity : nil
    }
}

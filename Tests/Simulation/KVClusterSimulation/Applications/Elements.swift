package import KVRequests

// Clients store numbers as collection elements, formatted so that they are easy to find in any command's reply.

extension Int {
    /// This number, formatted as an element such as `e-7,`.
    var element: String { "e-\(self)," }
}

extension OwnedReply {
    /// The numbers of all elements in the reply.
    ///
    /// If the reply cannot be decoded, the result is `[-1]`. No client ever stores that number.
    package var elements: [Int] {
        guard let words else { return [-1] }
        return words.flatMap { $0.split(separator: ",") }.compactMap { $0.hasPrefix("e-") ? Int($0.dropFirst(2)) : nil }
    }

    /// All strings in the reply, at any depth.
    var words: [String]? {
        func strings(_ result: CollectionResult) -> [[UInt8]] {
            result.values?.flatMap(strings) ?? result.bytes.map { [$0] } ?? []
        }
        let found = outcome == .result ? (try? CollectionResult(self)).map(strings) : value.map { [$0] } ?? []
        return found?.map { String(decoding: $0, as: UTF8.self) }
    }

    /// The individual replies inside the reply to a transaction, or to a program built with `asProgram`.
    var parts: [Result<OwnedReply, ServiceError>] {
        var parts: [Result<OwnedReply, ServiceError>] = []
        try? value?.withUnsafeBytes { bytes in
            try ReplyFormat.decode(bytes) { _, part in
                if let error = part.error {
                    parts.append(.failure(error))
                } else {
                    parts.append(.success(OwnedReply(copying: part)))
                }
            }
        }
        return parts
    }
}

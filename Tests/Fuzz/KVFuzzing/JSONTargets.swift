import KVJSON

/// The scanner behind request bodies, imports and scan pages.
enum JSONTargets {
    static let all = [FuzzTarget(name: "json", seeds: documents) { read($0) }]

    /// The lenient dialect must accept all strict JSON, and `JSONNesting` must agree with both on where a value ends.
    static func read(_ bytes: UnsafeRawBufferPointer) {
        // The slice does not start at index 0, as with a line of a file.
        let input = ([0] + Array(bytes)).dropFirst()
        let (strict, lenient) = (document(input, .strict), document(input, .lenient))
        require(strict == nil || strict == lenient, "only the strict dialect accepts the document")
        guard let lenient else { return }
        var nesting = JSONNesting()
        for byte in lenient.dropLast() {
            nesting.take(byte)
            require(nesting.depth > 0 || !"{[".utf8.contains(lenient[lenient.startIndex]), "the value ends early")
        }
        for byte in lenient.suffix(1) { nesting.take(byte) }
        require(nesting.depth == 0 && !nesting.isInString, "the value does not end")
        guard lenient.first == UInt8(ascii: "\"") else { return }
        var scanner = JSONScanner(lenient, .lenient)
        require((try? scanner.string()) != nil, "a string can be skipped, but not read")
    }

    /// The only value in the input, as written; nil if the input is invalid.
    private static func document(_ input: ArraySlice<UInt8>, _ dialect: JSONDialect) -> ArraySlice<UInt8>? {
        var scanner = JSONScanner(input, dialect)
        do throws(JSONError) {
            let value = try scanner.rawValue()
            try scanner.expectEnd()
            return value
        } catch {
            require((0...input.count).contains(error.offset), "an error at byte \(error.offset) of \(input.count)")
            return nil
        }
    }

    @Sendable static func documents() -> [[UInt8]] {
        let texts = [
            #"{"key": "a", "elements": [{"member": "}\"", "score": -0.5e+3}], "expiresAt": null}"#,
            #""\u00e9\n\ud83d\ude00\/\\""#, #""\ud800\u00""#, " [007, 1., 0x1f, true, false] ", "1e999",
            String(repeating: "[", count: 65) + String(repeating: "]", count: 65),
        ]
        return texts.map { Array($0.utf8) }
    }
}

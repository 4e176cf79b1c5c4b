// Parses arguments by Redis's rules.

/// Whether `bytes` equals `word`, ignoring case; `word` must be in upper case.
@inlinable
package func isWord(_ bytes: UnsafeRawBufferPointer, _ word: StaticString) -> Bool {
    guard bytes.count == word.utf8CodeUnitCount else { return false }
    for index in 0..<bytes.count {
        let byte = bytes[index]
        let folded = byte >= UInt8(ascii: "a") && byte <= UInt8(ascii: "z") ? byte & 0xdf : byte
        if folded != word.utf8Start[index] { return false }
    }
    return true
}

/// Parses a cursor with the rules of `strtoul`, as Redis does: −1 is the largest cursor, and an empty one is 0.
package func scanCursor(_ bytes: UnsafeRawBufferPointer) -> UInt64? {
    guard let first = bytes.first else { return 0 }
    let isNegative = first == UInt8(ascii: "-")
    let digits = isNegative || first == UInt8(ascii: "+") ? bytes.dropFirst() : bytes[...]
    guard digits.allSatisfy({ $0 >= UInt8(ascii: "0") && $0 <= UInt8(ascii: "9") }) else { return nil }
    guard let number = UInt64(String(decoding: digits, as: UTF8.self)) else { return nil }
    return isNegative ? 0 &- number : number
}

/// Parses a decimal integer with an optional minus sign and no leading zero; nil if it is invalid or overflows.
package func decimal(_ bytes: UnsafeRawBufferPointer) -> Int64? {
    guard !bytes.isEmpty, bytes.count <= 20 else { return nil }
    let isNegative = bytes[0] == UInt8(ascii: "-")
    let digits = bytes[(isNegative ? 1 : 0)...]
    guard let first = digits.first else { return nil }
    if first == UInt8(ascii: "0") { return digits.count == 1 && !isNegative ? 0 : nil }
    var number: Int64 = 0
    for byte in digits {
        guard byte >= UInt8(ascii: "0"), byte <= UInt8(ascii: "9") else { return nil }
        let digit = Int64(byte - UInt8(ascii: "0"))
        // Accumulate negatively, because `Int64.min` has no positive counterpart.
        let (scaled, tooLong) = number.multipliedReportingOverflow(by: 10)
        let (next, tooFar) = scaled.subtractingReportingOverflow(digit)
        if tooLong || tooFar { return nil }
        number = next
    }
    if isNegative { return number }
    return number == Int64.min ? nil : -number
}

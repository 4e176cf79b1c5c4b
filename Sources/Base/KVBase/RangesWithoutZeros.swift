extension UnsafeRawBufferPointer {
    /// The ranges outside which all bytes are zeros, in order; each page is trimmed at both ends.
    package func rangesWithoutZeros(pageBytes: Int) -> [Range<Int>] {
        let zeros = [UInt8](repeating: 0, count: pageBytes)
        func areZeros(_ range: Range<Int>) -> Bool {
            zeros[..<range.count].withUnsafeBytes { Self(rebasing: self[range]).hasSameBytes(as: $0) }
        }
        // A gap of up to this length costs less than another range.
        let step = Swift.min(pageBytes, 64)
        var ranges: [Range<Int>] = []
        for page in stride(from: 0, to: count, by: pageBytes) {
            var (start, end) = (page, Swift.min(count, page + pageBytes))
            guard !areZeros(start..<end) else { continue }
            while end - start > step, areZeros(start..<start + step) { start += step }
            while end - start > step, areZeros(end - step..<end) { end -= step }
            while self[start] == 0 { start += 1 }
            while self[end - 1] == 0 { end -= 1 }
            if let last = ranges.last, start - last.upperBound <= step { start = ranges.removeLast().lowerBound }
            ranges.append(start..<end)
        }
        return ranges
    }
}

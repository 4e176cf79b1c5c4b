extension ByteQueue {
    /// Appends one argument as a bulk string.
    @inline(__always)
    func append(word: UnsafeRawBufferPointer) {
        append("$")
        append(decimal: UInt64(word.count))
        append("\r\n")
        append(word)
        append("\r\n")
    }

    func appendGet(_ key: UnsafeRawBufferPointer) {
        append("*2\r\n$3\r\nGET\r\n")
        append(word: key)
    }

    func appendDelete(_ key: UnsafeRawBufferPointer) {
        append("*2\r\n$3\r\nDEL\r\n")
        append(word: key)
    }

    func appendIncrement(_ key: UnsafeRawBufferPointer) {
        append("*2\r\n$4\r\nINCR\r\n")
        append(word: key)
    }
}

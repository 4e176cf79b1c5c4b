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

    /// Starts a script that replaces a value and returns the old one; the key and the new value must follow.
    ///
    /// It uses EVAL, because EVALSHA would fail at a server that has lost its scripts, and requests are never retried.
    func appendScriptStart() {
        append("*5\r\n$4\r\nEVAL\r\n$76\r\n")
        append("local v=redis.call('GET',KEYS[1]) redis.call('SET',KEYS[1],ARGV[1]) return v")
        append("\r\n$1\r\n1\r\n")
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

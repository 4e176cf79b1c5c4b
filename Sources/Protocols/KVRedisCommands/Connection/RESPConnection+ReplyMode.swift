import KVRequests

// CLIENT REPLY. A silent command runs like any other, and its reply is taken back as soon as it is written.

/// Which commands are answered.
enum ReplyMode {
    case on
    case off
    /// All but the next.
    case skip
}

extension RESPConnection {
    /// CLIENT REPLY ON|OFF|SKIP.
    func setReplyMode(_ arguments: Arguments) throws(RESPError) {
        guard capture == nil else { throw .line("ERR CLIENT REPLY is not allowed inside MULTI; send it before") }
        if arguments.matches(2, "ON") {
            resumeReplies()
            replyOK()
        } else if arguments.matches(2, "OFF") {
            replyMode = .off
        } else if arguments.matches(2, "SKIP") {
            if replyMode != .off { replyMode = .skip }
        } else {
            throw .syntax
        }
    }

    /// Answers the present command and all later ones.
    func resumeReplies() { (replyMode, isSilent) = (.on, false) }

    /// Like `dispatch`, but without a reply.
    func dispatchSilently(_ bytes: UnsafeRawBufferPointer) -> Bool {
        let mode = replyMode
        if mode == .skip { replyMode = .on }
        // Confirmations of subscriptions are pushed like messages, whatever the mode.
        let name = parser.ranges[0]
        let ending = bytes[name.offset..<(name.offset + name.count)].suffix("SUBSCRIBE".utf8.count)
        isSilent = !isWord(UnsafeRawBufferPointer(rebasing: ending), "SUBSCRIBE")
        defer { isSilent = false }
        let isTaken = dispatch(bytes)
        if !isTaken { replyMode = mode }
        return isTaken
    }
}

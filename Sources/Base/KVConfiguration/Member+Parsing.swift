import KVBase

extension Member {
    /// How many nodes a cluster may be set up with.
    static let countMax = 64

    /// Parses a member list as it is written in environment variables and flags: `1=host:port,2=host:port`.
    static func parseList(_ text: String) -> Parsed<[Member]> {
        var members: [Member] = []
        for part in text.split(separator: ",", omittingEmptySubsequences: false) {
            guard let equals = part.firstIndex(of: "=") else {
                return .wrong("\(quoted(String(part))) is not a node; expected id=host:port, …", nearest: nil)
            }
            guard let id = nodeID(String(part[..<equals])) else {
                return .wrong(
                    "\(quoted(String(part[..<equals]))) is not a node id; expected a number from 1",
                    nearest: nil
                )
            }
            switch HostPort.parse(String(part[part.index(after: equals)...])) {
            case .right(let address): members.append(Member(id: id, peer: address))
            case .wrong(let what, let nearest): return .wrong(what, nearest: nearest)
            }
        }
        return .right(members)
    }

    /// Parses a decimal node id in 1 ..< 2^63.
    ///
    /// The upper limit lets clients store ids in signed integers.
    static func nodeID(_ text: String) -> NodeID? {
        guard !text.isEmpty, text.utf8.allSatisfy(isDigit), let number = Int(text), number >= 1 else { return nil }
        return NodeID(UInt64(number))
    }
}

/// Escapes a key for display: backslashes are doubled, and bytes outside printable ASCII become `\xNN`.
public func escapedText(_ bytes: [UInt8]) -> String {
    var out = ""
    for byte in bytes {
        switch byte {
        case UInt8(ascii: "\\"): out += "\\\\"
        case 0x20..<0x7f: out.append(Character(Unicode.Scalar(byte)))
        default: out += "\\x" + (byte < 16 ? "0" : "") + String(byte, radix: 16)
        }
    }
    return out
}

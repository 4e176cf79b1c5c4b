import KVBase
import Testing

struct Base64Tests {
    @Test(arguments: 0...6) func `both alphabets decode what they encode`(_ count: Int) {
        let bytes = Array(([0xfb, 0xff, 0xfe, 0, 0x10, 0x83] as [UInt8]).prefix(count))
        let standard = ["", "+w==", "+/8=", "+//+", "+//+AA==", "+//+ABA=", "+//+ABCD"][count]
        let urlSafe = ["", "-w", "-_8", "-__-", "-__-AA", "-__-ABA", "-__-ABCD"][count]
        #expect(Base64.encode(bytes) == standard && Base64.decode(standard) == bytes)
        #expect(Base64.encodeURLSafe(bytes) == urlSafe && Base64.decodeURLSafe(urlSafe) == bytes)
    }

    @Test func `padding is optional in the standard alphabet`() { #expect(Base64.decode("Zg") == [0x66]) }

    @Test(arguments: ["Z", "Zh==", "Zg=", "Z===", "====", "Zg==Zg==", "Zm 9", "-__-", "Zmé"])
    func `malformed text is refused`(_ text: String) { #expect(Base64.decode(text) == nil) }
}

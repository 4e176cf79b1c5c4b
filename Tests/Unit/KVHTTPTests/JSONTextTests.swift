import KVJSON
import Testing

struct JSONTextTests {
    @Test(arguments: [(true, #"\u007f"#), (false, "\u{7f}")])
    func `control characters are escaped, and DEL only on request`(_ escapesDelete: Bool, _ delete: String) {
        var json = JSONText(escapesDelete: escapesDelete)
        json.string("é\"\\\n\r\t\u{1}\u{1f}\u{7f}/")
        #expect(json.text == #""é\"\\\n\r\t\u0001\u001f\#(delete)/""#)
    }

    @Test func `an appended document keeps the bytes before it`() {
        var bytes = Array("{}\n".utf8)
        JSONText.append(to: &bytes, escapesDelete: false) { $0.array([2, 0.5, -Double.infinity]) { $0.score($1) } }
        #expect(String(decoding: bytes, as: UTF8.self) == "{}\n[2,0.5,\"-inf\"]")
    }
}

import KVRequests
import Testing

struct GlobPatternTests {
    private func words(of letters: String, lengthMax: Int) -> [[UInt8]] {
        guard lengthMax > 0 else { return [[]] }
        return [[]] + words(of: letters, lengthMax: lengthMax - 1).flatMap { word in letters.utf8.map { word + [$0] } }
    }

    private func byDefinition(_ pattern: ArraySlice<UInt8>, _ text: ArraySlice<UInt8>) -> Bool {
        guard let first = pattern.first else { return text.isEmpty }
        if first == UInt8(ascii: "*") {
            return (0...text.count).contains { byDefinition(pattern.dropFirst(), text.dropFirst($0)) }
        }
        guard let byte = text.first, first == byte || first == UInt8(ascii: "?") else { return false }
        return byDefinition(pattern.dropFirst(), text.dropFirst())
    }

    @Test func `all short patterns match what their definition says`() throws {
        let texts = words(of: "ab", lengthMax: 4)
        for word in words(of: "ab?*", lengthMax: 5) {
            let pattern = try GlobPattern(word)
            #expect(texts.filter(pattern.matches) == texts.filter { byDefinition(word[...], $0[...]) }, "\(word)")
        }
    }

    @Test(arguments: [30, 62, 63, 64, 126, 1_000])
    func `a long run between stars is found among many near matches`(length: Int) throws {
        func letters(_ count: Int) -> String { String(repeating: "a", count: count) }
        let pattern = try GlobPattern(Array("*\(letters(length))?[b-d]*c*".utf8))
        #expect(pattern.matches(Array("\(letters(2_000))xcc".utf8)))
        #expect(!pattern.matches(Array("\(letters(2_000))xca".utf8)))
        #expect(!pattern.matches(Array("\(letters(2_000))x\(letters(length - 1))xcc".utf8)))
    }
}

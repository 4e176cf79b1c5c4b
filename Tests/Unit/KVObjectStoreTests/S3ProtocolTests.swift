import Testing

@testable import KVObjectStore

@Suite struct `the protocol of S3` {
    /// The examples of "Signature Calculations for the Authorization Header" in the S3 API Reference.
    @Test func `signs as in AWS's examples`() throws {
        let values = [
            "aws_access_key_id": "AKIAIOSFODNN7EXAMPLE",
            "aws_secret_access_key": "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY",
        ]
        func authorization(_ path: String, _ request: S3Request) throws -> String {
            let credentials = try S3Credentials(values, source: "")
            let host = "examplebucket.s3.amazonaws.com"
            return SignedRequest(
                request,
                host: host,
                path: path,
                region: "us-east-1",
                time: 1_369_353_600,
                credentials: credentials
            )
            .headers["authorization"] ?? ""
        }
        #expect(
            try authorization("/test.txt", S3Request(method: "GET", headers: ["range": "bytes=0-9"]))
                == "AWS4-HMAC-SHA256 Credential=AKIAIOSFODNN7EXAMPLE/20130524/us-east-1/s3/aws4_request,"
                + " SignedHeaders=host;range;x-amz-content-sha256;x-amz-date,"
                + " Signature=f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41"
        )
        let headers = ["date": "Fri, 24 May 2013 00:00:00 GMT", "x-amz-storage-class": "REDUCED_REDUNDANCY"]
        let others = try [
            authorization(
                "/test$file.text",
                S3Request(method: "PUT", headers: headers, body: bytes("Welcome to Amazon S3."))
            ),
            authorization("/", S3Request(method: "GET", query: ["lifecycle": ""])),
            authorization("/", S3Request(method: "GET", query: ["prefix": "J", "max-keys": "2"])),
        ]
        #expect(
            others.map { $0.suffix(64) } == [
                "98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd",
                "fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543",
                "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7",
            ]
        )
    }

    @Test func `reads XML only if it is complete`() {
        let text = bytes(#" <?xml version="1.0"?><A xmlns="x"> <B>&quot;a&#x26;&#98;&amp;lt;&c;</B><!-- c --><C/></A>"#)
        #expect(S3Document(text)?["B"] == "\"a&b&lt;&c;")
        #expect(S3Document(text)?["C"] == "")
        #expect(text.indices.allSatisfy { S3Document(Array(text[..<$0])) == nil })
        #expect(S3Document(bytes("<A><B></A></B>")) == nil)
        #expect(S3Document(bytes(String(repeating: "<A>", count: 99) + String(repeating: "</A>", count: 99))) == nil)
    }

    @Test func `reads times`() {
        #expect(S3Time.seconds(iso: "2013-05-24T01:02:03.000Z") == 1_369_357_323)
        #expect(S3Time.seconds(http: "Fri, 24 May 2013 01:02:03 GMT") == 1_369_357_323)
        #expect(S3Time.seconds(iso: "2013-05-24T01:02:03+02:00") == nil)
    }

    @Test func `backs off within bounds, and fits the largest object into 10,000 parts`() {
        let limits = S3Limits()
        #expect(limits.pause(afterAttempt: 1, elapsed: .zero, jitter: 0) == .milliseconds(50))
        #expect(limits.pause(afterAttempt: 4, elapsed: .zero, jitter: 1) == .milliseconds(800))
        #expect(limits.pause(afterAttempt: 7, elapsed: .zero, jitter: 1) == nil)
        #expect(limits.pause(afterAttempt: 1, elapsed: .seconds(45), jitter: 1) == nil)
        let sizes = (1...10_000).map(limits.size)
        #expect(sizes.reduce(0, +) >= 5 << 40 && sizes.allSatisfy { (5 << 20...5 << 30).contains($0) })
    }
}

"""Build HTTP/2 frames and gRPC messages by hand, for input that no client library would send."""

import struct

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, RST, SETTINGS, PING, GOAWAY, WINDOW, CONTINUATION = 0, 1, 3, 4, 6, 7, 8, 9
END_STREAM, END_HEADERS, ACK = 1, 4, 1


def frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
    return struct.pack(">I", len(payload))[1:] + bytes([kind, flags]) + struct.pack(">I", stream) + payload


def field(name: str, value: str) -> bytes:
    """A header that is not indexed and not compressed."""
    return b"\0" + bytes([len(name)]) + name.encode() + bytes([len(value.encode())]) + value.encode()


def call_headers(path: str) -> bytes:
    pairs = [(":method", "POST"), (":scheme", "http"), (":path", path), (":authority", "x"),
             ("te", "trailers"), ("content-type", "application/grpc")]
    return b"".join(field(name, value) for name, value in pairs)


def message(payload: bytes) -> bytes:
    return struct.pack(">BI", 0, len(payload)) + payload

"""Clients of etcd's API. Requests are dictionaries of fields, and answers have the gateway's JSON form."""

import contextlib
import http.client
import importlib
import json
import queue
import socket
from collections.abc import Callable, Iterator
from typing import Any

import grpcio_stubs
from benchmark.figure import JSON
from check_steps import CheckError
from etcd_checks.trial import PATIENCE_SECONDS, in_background

# The linter's environment has neither these packages nor the generated modules.
grpc, json_format, message_factory = map(
    importlib.import_module, ("grpc", "google.protobuf.json_format", "google.protobuf.message_factory")
)
SCHEMAS = ("mvcc", "rpc", "lock", "election")
grpcio_stubs.generate(*(f"etcd/{name}.proto" for name in SCHEMAS))
METHODS = {
    method.name: method
    for name in SCHEMAS
    for service in importlib.import_module(f"etcd.{name}_pb2").DESCRIPTOR.services_by_name.values()
    for method in service.methods
}
EVERYTHING: JSON = {"key": b"\0", "range_end": b"\0"}
INVALID_ARGUMENT, DEADLINE_EXCEEDED, RESOURCE_EXHAUSTED, UNIMPLEMENTED, INTERNAL, UNAVAILABLE = 3, 4, 8, 12, 13, 14


class UnavailableError(CheckError):
    """The store did not answer, so the outcome of a call is unknown."""


def message_of(method: str, request: JSON) -> Any:
    return message_factory.GetMessageClass(METHODS[method].input_type)(**request)


def encoded(method: str, request: JSON) -> bytes:
    return bytes(message_of(method, request).SerializeToString())


def decoded(method: str, answer: bytes) -> JSON:
    message = message_factory.GetMessageClass(METHODS[method].output_type).FromString(answer)
    return dict(json_format.MessageToDict(message, preserving_proto_field_name=True))


def grpc_path(method: str) -> str:
    return f"/{METHODS[method].containing_service.full_name}/{method}"


def gateway_path(method: str) -> str:
    usual = f"{METHODS[method].containing_service.name}/{method.removeprefix('Lease')}".lower()
    return "/v3/" + {"Compact": "kv/compaction", "Watch": "watch"}.get(method, usual)


def revision_of(answer: JSON) -> int:
    return int(answer["header"]["revision"])


def available(answer: JSON) -> JSON:
    if answer.get("code") in (UNAVAILABLE, DEADLINE_EXCEEDED):
        raise UnavailableError(answer["message"])
    return answer


def refusal_of(error: Any) -> JSON:
    return available({"code": error.code().value[0], "message": error.details()})


class Stream:
    """Reads only on demand, so the server sees a client that is slow."""

    def __init__(self, answers: Iterator[JSON], close: Callable[[], None], requests: queue.Queue[JSON | None]) -> None:
        self.answers, self.close, self.send = answers, close, requests.put

    def next(self) -> JSON:
        try:
            return in_background(lambda: next(self.answers)).result(PATIENCE_SECONDS)
        except (TimeoutError, StopIteration):
            raise CheckError("a stream ended or stayed silent, although a message was due") from None


class GRPCClient:
    def __init__(self, port: int) -> None:
        options = {"max_receive_message_length": -1, "enable_http_proxy": 0, "use_local_subchannel_pool": 1,
                   "initial_reconnect_backoff_ms": 100, "max_reconnect_backoff_ms": 200}
        self.channel = grpc.insecure_channel(f"127.0.0.1:{port}", [(f"grpc.{k}", v) for k, v in options.items()])

    def close(self) -> None:
        self.channel.close()

    def call(self, method: str, request: JSON | bytes) -> JSON:
        """Returns the answer, or the `code` and `message` of a refusal."""
        body = request if isinstance(request, bytes) else encoded(method, request)
        try:
            return decoded(method, self.channel.unary_unary(grpc_path(method))(body, timeout=PATIENCE_SECONDS))
        except grpc.RpcError as error:
            return refusal_of(error)

    def must(self, method: str, **request: object) -> JSON:
        if "code" in (answer := self.call(method, request)):
            raise CheckError(f"{method} was refused: {answer}")
        return answer

    def stream(self, method: str, first: JSON) -> Stream:
        requests: queue.Queue[JSON | None] = queue.Queue()
        requests.put(first)
        if not METHODS[method].client_streaming:
            requests.put(None)
        call = self.channel.stream_stream(grpc_path(method))(encoded(method, one) for one in iter(requests.get, None))

        def answers() -> Iterator[JSON]:
            try:
                yield from (decoded(method, answer) for answer in call)
            except grpc.RpcError as error:
                yield refusal_of(error)

        def close() -> None:
            call.cancel()
            requests.put(None)

        return Stream(answers(), close, requests)


class GatewayClient:
    """A stream of the gateway carries only its first request."""

    def __init__(self, port: int, *, is_camel_case: bool = False) -> None:
        self.port, self.is_camel_case = port, is_camel_case

    def post(self, method: str, request: JSON | bytes) -> http.client.HTTPConnection:
        if not isinstance(request, bytes):
            style = {"use_integers_for_enums" if self.is_camel_case else "preserving_proto_field_name": True}
            request = json_format.MessageToJson(message_of(method, request), indent=None, **style).encode()
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE_SECONDS)
        # A server may answer an oversized request before it has arrived.
        with contextlib.suppress(BrokenPipeError, ConnectionResetError):
            connection.request("POST", gateway_path(method), request)
        return connection

    def call(self, method: str, request: JSON | bytes) -> JSON:
        with contextlib.closing(self.post(method, request)) as connection:
            response = connection.getresponse()
            answer = dict(json.load(response))
        return available(answer if response.status == 200 else {**answer, "status": response.status})

    def stream(self, method: str, first: JSON) -> Stream:
        connection = self.post(method, first)
        link = connection.sock

        def answers() -> Iterator[JSON]:
            for line in map(json.loads, connection.getresponse()):
                yield line["result"] if "result" in line else available(line.get("error", line))

        def close() -> None:
            with contextlib.suppress(OSError):
                link.shutdown(socket.SHUT_RDWR)
            connection.close()

        return Stream(answers(), close, queue.Queue())

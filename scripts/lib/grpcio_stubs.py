"""Generate Python stubs for Protos/ in a temporary directory, and connect, for the scripts that use gRPC."""

import base64
import functools
import os
import pathlib
import sys
import tempfile

import grpc
import grpc_tools
from grpc_tools import protoc

PROTOS = pathlib.Path(__file__).resolve().parents[2] / "Protos"
_folder = tempfile.TemporaryDirectory()


def generate(*files):
    """Makes the modules of these files in Protos/ importable."""
    code = protoc.main([
        "protoc", f"--proto_path={PROTOS}", f"--proto_path={pathlib.Path(grpc_tools.__file__).parent / '_proto'}",
        f"--python_out={_folder.name}", f"--grpc_python_out={_folder.name}", *files])
    if code != 0:
        raise SystemExit(f"protoc failed: {code}")
    sys.path.insert(0, _folder.name)


@functools.cache
def load():
    """The modules of kv.v1: messages and stubs."""
    generate("kv/v1/kv.proto")
    from kv.v1 import kv_pb2, kv_pb2_grpc
    return kv_pb2, kv_pb2_grpc


def connect(port):
    """A channel to a local node; for a secured cluster, set KV_CA, KV_USER and KV_PASSWORD."""
    address, authority = f"127.0.0.1:{port}", os.environ.get("KV_CA")
    if not authority:
        return grpc.insecure_channel(address)
    proof = base64.b64encode(f"{os.environ['KV_USER']}:{os.environ['KV_PASSWORD']}".encode()).decode()
    with open(authority, "rb") as file:
        tls = grpc.ssl_channel_credentials(file.read())
    # Sent with every call.
    user = grpc.metadata_call_credentials(lambda context, done: done((("authorization", f"Basic {proof}"),), None))
    return grpc.secure_channel(address, grpc.composite_channel_credentials(tls, user))

"""A small gRPC cache as Bazel uses it, in this process, and a client for it. Both use Debian's python3-grpcio."""

import hashlib
import os
import subprocess
import sys
import tempfile
import threading
from concurrent import futures
from pathlib import Path

os.environ.setdefault("GRPC_VERBOSITY", "NONE")
os.environ.setdefault("GRPC_ENABLE_FORK_SUPPORT", "0")

import grpc

_folder = tempfile.TemporaryDirectory(prefix="lh-protos-")
subprocess.run(
    ["protoc", f"--proto_path={Path(__file__).parent}", f"--python_out={_folder.name}", "remote_cache.proto"], check=True)
sys.path.append(_folder.name)

import remote_cache_pb2 as messages  # noqa: E402

OPTIONS = [
    ("grpc.enable_http_proxy", 0), ("grpc.use_local_subchannel_pool", 1), ("grpc.max_receive_message_length", -1),
    ("grpc.max_send_message_length", -1)]
CAS = "/build.bazel.remote.execution.v2.ContentAddressableStorage/"
ACTIONS = "/build.bazel.remote.execution.v2.ActionCache/"
EXECUTION = "/build.bazel.remote.execution.v2.Execution/"
STREAM = "/google.bytestream.ByteStream/"
PIECE = 1 << 20


def digest(data):
    return messages.Digest(hash=hashlib.sha256(data).hexdigest(), size_bytes=len(data))


class RemoteCache(grpc.GenericRpcHandler):
    """Keeps blobs and the results of actions in memory. `/any/…` are methods of no known service, with plain bytes."""

    def __init__(self, port=0):
        self.blobs, self.actions, self.reads = {}, {}, []
        self.read_headers = {}                  # by the name of the resource
        self.outcomes = {}                      # what the execution of an action gives, by its hash
        self.breaks_off = set()                 # hashes of actions whose call `Execute` ends before the result
        self.may_read = threading.Event()       # set it to let `/any/Slow` read its request
        self.may_send = threading.Event()       # clear it to hold up downloads
        self.may_send.set()
        self.cancelled = threading.Event()      # set when a client has left `/any/Wait`
        self.taken = 0                          # bytes that `/any/Slow` has read
        self.server = grpc.server(futures.ThreadPoolExecutor(16), options=OPTIONS)
        self.server.add_generic_rpc_handlers([self])
        self.port = self.server.add_insecure_port(f"127.0.0.1:{port}")
        self.server.start()
        self._methods = {
            f"{CAS}FindMissingBlobs": self._unary(self._find, messages.FindMissingBlobsRequest),
            f"{CAS}BatchUpdateBlobs": self._unary(self._store, messages.BatchUpdateBlobsRequest),
            f"{CAS}BatchReadBlobs": self._unary(self._fetch, messages.BatchReadBlobsRequest),
            f"{CAS}SplitBlob": self._unary(self._split, messages.SplitBlobRequest),
            f"{CAS}SpliceBlob": self._unary(self._splice, messages.SpliceBlobRequest),
            f"{EXECUTION}Execute": grpc.unary_stream_rpc_method_handler(
                self._execute, messages.ExecuteRequest.FromString, messages.Operation.SerializeToString),
            f"{EXECUTION}WaitExecution": grpc.unary_stream_rpc_method_handler(
                self._await, messages.WaitExecutionRequest.FromString, messages.Operation.SerializeToString),
            f"{ACTIONS}GetActionResult": self._unary(self._result, messages.GetActionResultRequest),
            f"{ACTIONS}UpdateActionResult": self._unary(self._update, messages.UpdateActionResultRequest),
            f"{STREAM}Read": grpc.unary_stream_rpc_method_handler(
                self._read, messages.ReadRequest.FromString, messages.ReadResponse.SerializeToString),
            f"{STREAM}Write": grpc.stream_unary_rpc_method_handler(
                self._write, messages.WriteRequest.FromString, messages.WriteResponse.SerializeToString),
            "/any/Echo": grpc.stream_stream_rpc_method_handler(self._echo),
            "/any/Fail": grpc.unary_unary_rpc_method_handler(self._fail),
            "/any/Slow": grpc.stream_unary_rpc_method_handler(self._slow),
            "/any/Wait": grpc.unary_stream_rpc_method_handler(self._wait),
        }

    @staticmethod
    def _unary(method, request):
        return grpc.unary_unary_rpc_method_handler(method, request.FromString, lambda answer: answer.SerializeToString())

    def service(self, details):
        return self._methods.get(details.method)

    def stop(self):
        self.may_read.set()
        self.may_send.set()
        self.server.stop(0).wait()

    def _find(self, request, context):
        missing = [blob for blob in request.blob_digests if blob.hash not in self.blobs]
        return messages.FindMissingBlobsResponse(missing_blob_digests=missing)

    def _store(self, request, context):
        answer = messages.BatchUpdateBlobsResponse()
        for upload in request.requests:
            is_right = digest(upload.data) == upload.digest
            if is_right:
                self.blobs[upload.digest.hash] = upload.data
            answer.responses.add(digest=upload.digest, status=messages.Status(code=0 if is_right else 3))
        return answer

    def _fetch(self, request, context):
        """Compresses its answer for the instance `gzip`."""
        if request.instance_name == "gzip":
            context.set_compression(grpc.Compression.Gzip)
        answer = messages.BatchReadBlobsResponse()
        for name in request.digests:
            status = messages.Status(code=0 if name.hash in self.blobs else 5)
            answer.responses.add(digest=name, data=self.blobs.get(name.hash, b""), status=status)
        return answer

    def _split(self, request, context):
        chunks = self.blobs[request.blob_digest.hash].splitlines(keepends=True)
        self.blobs.update({digest(chunk).hash: chunk for chunk in chunks})
        return messages.SplitBlobResponse(chunk_digests=map(digest, chunks))

    def _splice(self, request, context):
        self.blobs[request.blob_digest.hash] = b"".join(self.blobs[chunk.hash] for chunk in request.chunk_digests)
        return messages.SpliceBlobResponse(blob_digest=request.blob_digest)

    def _execute(self, request, context):
        name = request.action_digest.hash
        yield messages.Operation(name=name)
        if name in self.breaks_off:
            context.abort(grpc.StatusCode.UNAVAILABLE, "the scheduler restarts")
        yield from self._await(messages.WaitExecutionRequest(name=name), context)

    def _await(self, request, context):
        response = messages.ExecuteResponse(result=self.outcomes[request.name])
        yield messages.Operation(name=request.name, done=True, response=messages.Any(value=response.SerializeToString()))

    def _result(self, request, context):
        result = self.actions.get((request.instance_name, request.action_digest.hash))
        if result is None:
            context.abort(grpc.StatusCode.NOT_FOUND, "no such action")
        return result

    def _update(self, request, context):
        self.actions[request.instance_name, request.action_digest.hash] = request.action_result
        return request.action_result

    def _read(self, request, context):
        self.reads.append(request.resource_name)
        self.read_headers[request.resource_name] = [tuple(header) for header in context.invocation_metadata()]
        self.may_send.wait()
        data = self.blobs.get(request.resource_name.split("/")[-2])
        if data is None:
            context.abort(grpc.StatusCode.NOT_FOUND, "no such blob")
        for start in range(0, len(data), PIECE):
            yield messages.ReadResponse(data=data[start:start + PIECE])

    def _write(self, requests, context):
        name, data = "", bytearray()
        for request in requests:
            name = name or request.resource_name
            data += request.data
        self.blobs[name.split("/")[-2]] = bytes(data)
        return messages.WriteResponse(committed_size=len(data))

    def _echo(self, requests, context):
        sent = dict(context.invocation_metadata())
        context.send_initial_metadata([("first", "one"), ("first-bin", sent.get("token-bin", b""))])
        context.set_trailing_metadata([("last-bin", b"\0\xff\n"), ("left", f"{context.time_remaining() or 0:.0f}")])
        yield from requests

    def _fail(self, request, context):
        context.set_trailing_metadata([("grpc-status-details-bin", b"\x08\x05")])
        context.abort(grpc.StatusCode.FAILED_PRECONDITION, "100 % naïve")

    def _slow(self, requests, context):
        self.may_read.wait()
        for request in requests:
            self.taken += len(request)
        return b"done"

    def _wait(self, request, context):
        context.add_callback(self.cancelled.set)
        yield b"begun"
        self.cancelled.wait()


class CacheClient:
    """Calls over one connection."""

    def __init__(self, target, seconds=60, options=(), **channel):
        self.channel = grpc.insecure_channel(target, options=[*OPTIONS, *options], **channel)
        self.seconds = seconds

    def stop(self):
        self.channel.close()

    def _call(self, path, request, answer, headers=None):
        method = self.channel.unary_unary(path, lambda message: message.SerializeToString(), answer.FromString)
        return method(request, timeout=self.seconds, metadata=headers)

    def missing(self, *digests, instance=""):
        request = messages.FindMissingBlobsRequest(instance_name=instance, blob_digests=digests)
        answer = self._call(f"{CAS}FindMissingBlobs", request, messages.FindMissingBlobsResponse)
        return [blob.hash for blob in answer.missing_blob_digests]

    def store(self, *blobs, digests=None):
        uploads = [messages.Upload(digest=name, data=data) for name, data in zip(digests or map(digest, blobs), blobs)]
        request = messages.BatchUpdateBlobsRequest(requests=uploads)
        return self._call(f"{CAS}BatchUpdateBlobs", request, messages.BatchUpdateBlobsResponse)

    def update(self, action, result, instance=""):
        request = messages.UpdateActionResultRequest(instance_name=instance, action_digest=action, action_result=result)
        return self._call(f"{ACTIONS}UpdateActionResult", request, messages.ActionResult)

    def result(self, action, instance="", function=0, headers=None):
        request = messages.GetActionResultRequest(instance_name=instance, action_digest=action, digest_function=function)
        return self._call(f"{ACTIONS}GetActionResult", request, messages.ActionResult, headers)

    def fetch(self, *digests, instance=""):
        request = messages.BatchReadBlobsRequest(instance_name=instance, digests=digests)
        return [blob.data for blob in self._call(f"{CAS}BatchReadBlobs", request, messages.BatchReadBlobsResponse).responses]

    def split(self, name):
        request = messages.SplitBlobRequest(blob_digest=name)
        return list(self._call(f"{CAS}SplitBlob", request, messages.SplitBlobResponse).chunk_digests)

    def splice(self, name, chunks):
        request = messages.SpliceBlobRequest(blob_digest=name, chunk_digests=chunks)
        return self._call(f"{CAS}SpliceBlob", request, messages.SpliceBlobResponse).blob_digest

    def execute(self, action, instance=""):
        """Returns the result. If the call breaks off, it waits for the result in another one, as Bazel does."""
        def states(method, request):
            call = self.channel.unary_stream(f"{EXECUTION}{method}", type(request).SerializeToString, messages.Operation.FromString)
            return call(request, timeout=self.seconds)

        stream = states("Execute", messages.ExecuteRequest(instance_name=instance, action_digest=action))
        name = next(stream).name
        try:
            *_, last = stream
        except grpc.RpcError:
            *_, last = states("WaitExecution", messages.WaitExecutionRequest(name=name))
        return messages.ExecuteResponse.FromString(last.response.value).result

    def write(self, data, instance=""):
        name = digest(data)
        resource = f"{instance}{'/' if instance else ''}uploads/6f2a/blobs/{name.hash}/{name.size_bytes}"
        method = self.channel.stream_unary(
            f"{STREAM}Write", messages.WriteRequest.SerializeToString, messages.WriteResponse.FromString)
        requests = (
            messages.WriteRequest(resource_name="" if start else resource, write_offset=start, data=data[start:start + PIECE])
            for start in range(0, len(data), PIECE))
        return method(requests, timeout=self.seconds).committed_size

    def read(self, name):
        method = self.channel.unary_stream(
            f"{STREAM}Read", messages.ReadRequest.SerializeToString, messages.ReadResponse.FromString)
        request = messages.ReadRequest(resource_name=f"blobs/{name.hash}/{name.size_bytes}")
        return b"".join(answer.data for answer in method(request, timeout=self.seconds))

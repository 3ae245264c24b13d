"""replay_signed.py NAMESERVER GO_CLIENT TOPIC: records a signed look-up of the Go client, as an eavesdropper would.

Prints the result codes of three replays: unchanged, for another topic, and as DELETE_TOPIC_IN_NAMESRV.
"""
import json
import socket
import struct
import subprocess
import sys


def read_header(connection):
    with connection, connection.makefile("rb") as stream:
        _, header_bytes = struct.unpack(">II", stream.read(8))
        return json.loads(stream.read(header_bytes))


def result_of(header):
    text = json.dumps(header).encode()
    connection = socket.create_connection(nameserver.rsplit(":", 1))
    connection.sendall(struct.pack(">II", 4 + len(text), len(text)) + text)
    return read_header(connection)["code"]


nameserver, go_client, topic = sys.argv[1:]
socket.setdefaulttimeout(30)
listener = socket.create_server(("127.0.0.1", 0))
with subprocess.Popen([go_client, "produce", "%s:%d" % listener.getsockname(), topic, "1"]) as client:
    try:
        recorded = read_header(listener.accept()[0])
    finally:
        client.kill()
other_topic = {**recorded, "extFields": {**recorded["extFields"], "topic": "Other"}}
print(*map(result_of, [recorded, other_topic, {**recorded, "code": 216}]))

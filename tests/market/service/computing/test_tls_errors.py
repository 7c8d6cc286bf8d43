"""Real TLS connections in one thread, as a Dask scheduler has them."""

import asyncio
import socket
import ssl
from contextlib import closing

import pytest
from tornado.iostream import IOStream, StreamClosedError

from market.service.computing import tls_errors
from tests.market.service.computing.dask_cluster import make_certificates


async def connect(folder):
    """Return both ends of a new TLS connection."""
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.load_cert_chain(folder / "node.pem", folder / "node.key")
    client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    client.load_verify_locations(folder / "cluster-ca.pem")
    near, far = map(IOStream, socket.socketpair())
    return await asyncio.gather(near.start_tls(True, server), far.start_tls(False, client, "node"))


async def test_a_failed_write_to_a_lost_worker_leaves_the_other_connections_open(tmp_path):
    make_certificates(tmp_path)
    tls_errors.dask_setup()
    to_lost, lost_worker = await connect(tmp_path)
    to_healthy, healthy_worker = await connect(tmp_path)
    with closing(to_healthy), closing(healthy_worker):
        lost_worker.close()
        with pytest.raises(StreamClosedError):
            await to_lost.write(b"task")
        reading = to_healthy.read_bytes(6)
        await healthy_worker.write(b"result")
        assert await reading == b"result"

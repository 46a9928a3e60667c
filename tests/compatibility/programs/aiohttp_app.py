"""Callers send nonsense, or hang up during a request. One handler has a bug, and one loses its own backend."""

import asyncio
import os
import socket
import struct

import reporter
import aiohttp
from aiohttp import web

PORT = int(os.environ["PORT"])
REQUESTS = (
    b"GET / HTTP/1.1\r\nHost: shop\r\nContent-Length: many\r\n\r\n",
    b"GET /\x00 HTTP/9\r\n\r\n",
    b"POST /upload HTTP/1.1\r\nHost: shop\r\nContent-Length: 1000\r\n\r\nhalf",
    b"GET /download HTTP/1.1\r\nHost: shop\r\n\r\n",
    b"GET /order HTTP/1.1\r\nHost: shop\r\n\r\n",
    b"GET /proxy HTTP/1.1\r\nHost: shop\r\n\r\n",
)


def reset(writer):
    writer.get_extra_info("socket").setsockopt(
        socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0)
    )
    writer.close()


async def upload(request):
    return web.Response(body=await request.read())


async def download(request):
    response = web.StreamResponse()
    await response.prepare(request)
    while True:
        await response.write(b"more")
        await asyncio.sleep(0.01)


async def order(request):
    raise LookupError("no such order")


async def proxy(request):
    backend = await asyncio.start_server(lambda _, writer: reset(writer), "127.0.0.1", 0)
    async with aiohttp.ClientSession() as session:
        await session.post(f"http://127.0.0.1:{backend.sockets[0].getsockname()[1]}/")


async def main():
    app = web.Application()
    for handler in (upload, download, order, proxy):
        app.router.add_route("*", f"/{handler.__name__}", handler)
    runner = web.AppRunner(app)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", PORT).start()
    for request in REQUESTS:
        _, writer = await asyncio.open_connection("127.0.0.1", PORT)
        writer.write(request)
        await asyncio.sleep(0.5)
        reset(writer)
    await asyncio.sleep(0.5)
    await runner.cleanup()


asyncio.run(main())

"""A stand-in for the Supervisor and for ingress, on loopback; runs under Home Assistant's own Python.

Usage: supervisor.py PORT HOME_ASSISTANT_PORT TOKEN_FILE ADDON_PORT. Its shapes are those of the Supervisor's
api/proxy.py and api/ingress.py (090ef31ec), and of Home Assistant's hassio/ingress.py and http/headers.py.

/core/api/...              Home Assistant's API, for the add-on's token, which Home Assistant never sees
/api/hassio_ingress/X/...  the add-on, asked from 127.0.0.2, for a browser with a session
/panel?user=ID             gives a browser the session of a user, and shows the add-on in a frame
"""

import asyncio
import sys
from pathlib import Path

LOOPBACK, OWN_ADDRESS = "127.0.0.1", "127.0.0.2"
ADDON_TOKEN = "5e" * 56
PREFIX = "/api/hassio_ingress/Xk3_9-Zq"

NOT_FORWARDED = {"content-length", "content-encoding", "transfer-encoding", "x-remote-user-id"}
ADDED = {"Referrer-Policy": "no-referrer", "X-Frame-Options": "SAMEORIGIN"}
FRAME = f"""<!doctype html><html lang="en"><meta name="viewport" content="width=device-width">
<title>Panel</title><body style="margin: 0"><iframe title="Wattloom" src="{PREFIX}/"
 style="display: block; border: 0; width: 100%; height: 100vh"></iframe>"""


async def main(port, core_port, token_file, addon_port):
    import aiohttp
    from aiohttp import web

    core, token = f"http://{LOOPBACK}:{core_port}", Path(token_file).read_text()
    to_core = aiohttp.ClientSession()
    to_addon = aiohttp.ClientSession(connector=aiohttp.TCPConnector(local_addr=(OWN_ADDRESS, 0)))

    async def api(request):
        if request.headers.get("Authorization", "").split(" ")[-1] != ADDON_TOKEN:
            raise web.HTTPUnauthorized
        headers = {"Authorization": f"Bearer {token}", "Content-Type": request.content_type}
        url, data = f"{core}/api/{request.match_info['path']}", await request.read()
        async with to_core.request(
            request.method, url, headers=headers, params=request.query, data=data
        ) as got:
            return web.Response(body=await got.read(), status=got.status, content_type=got.content_type)

    async def websocket(request):
        async def relay(source, target):
            async for message in source:
                await target.send_str(message.data)
            await target.close()

        server = web.WebSocketResponse(heartbeat=30)
        await server.prepare(request)
        await server.send_json({"type": "auth_required"})
        if (await server.receive_json()).get("access_token") != ADDON_TOKEN:
            await server.send_json({"type": "auth_invalid", "message": "Invalid access"})
            return server
        await server.send_json({"type": "auth_ok"})
        async with to_core.ws_connect(f"{core}/api/websocket", max_msg_size=0) as client:
            await client.receive_json()
            await client.send_json({"type": "auth", "access_token": token})
            await client.receive_json()
            await asyncio.gather(relay(server, client), relay(client, server), return_exceptions=True)
        return server

    async def ingress(request):
        if "ingress_session" not in request.cookies:
            raise web.HTTPUnauthorized
        headers = {
            name: value for name, value in request.headers.items() if name.lower() not in NOT_FORWARDED
        }
        headers |= {
            "X-Remote-User-Id": request.cookies["ingress_session"],
            "X-Hass-Source": "core.ingress",
            "X-Ingress-Path": PREFIX,
            "X-Forwarded-For": f"{request.remote}, {LOOPBACK}",
            "X-Forwarded-Host": request.host,
            "X-Forwarded-Proto": request.scheme,
        }
        url, data = f"http://{LOOPBACK}:{addon_port}/{request.match_info['path']}", await request.read()
        asked = {"headers": headers, "params": request.query, "data": data, "allow_redirects": False}
        async with to_addon.request(request.method, url, **asked) as got:
            kept = {name: value for name, value in got.headers.items() if name.lower() not in NOT_FORWARDED}
            answer = web.Response(body=await got.read(), status=got.status, headers=kept)
        answer.headers.update(ADDED)
        return answer

    async def panel(request):
        answer = web.Response(text=FRAME, content_type="text/html", headers=ADDED)
        answer.set_cookie(
            "ingress_session", request.query["user"], path="/api/hassio_ingress/", samesite="Strict"
        )
        return answer

    @web.middleware
    async def bad_gateway(request, handler):
        try:
            return await handler(request)
        except aiohttp.ClientError:
            raise web.HTTPBadGateway from None

    app = web.Application(middlewares=[bad_gateway])
    app.router.add_get("/core/api/websocket", websocket)
    for method in ("GET", "POST", "DELETE"):
        app.router.add_route(method, "/core/api/{path:.+}", api)
    app.router.add_route("*", PREFIX + "/{path:.*}", ingress)
    app.router.add_get("/panel", panel)
    runner = web.AppRunner(app)
    await runner.setup()
    await web.TCPSite(runner, LOOPBACK, int(port)).start()
    await asyncio.Event().wait()


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))

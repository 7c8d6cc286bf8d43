"""Starts Home Assistant without frontend, analytics and discovery; runs under Home Assistant's own Python.

Usage: lean_hass.py FOLDER BROKER_PORT. The first start writes an administrator's token to FOLDER/token and
connects to the broker. This uses internals, which is why tools/home_assistant.lock pins the version.
"""

import sys
from datetime import timedelta
from pathlib import Path

LOOPBACK = "127.0.0.1"


def stay_on_loopback(event, arguments):
    """Refuse every other address. After a failed start, Home Assistant would listen on all interfaces."""
    if event == "socket.bind" and arguments[1] == ("", 0):  # how paho begins a connection
        return
    if event in ("socket.bind", "socket.connect", "socket.sendto") and isinstance(arguments[1], tuple):
        host = arguments[1][0]
    elif event in ("socket.getaddrinfo", "socket.gethostbyname"):
        host = arguments[0]
    else:
        return
    if host != LOOPBACK:
        raise PermissionError(f"the tests' Home Assistant may not use {host!r}")


def main(folder, broker_port):
    sys.addaudithook(stay_on_loopback)
    from homeassistant import __main__ as program
    from homeassistant import bootstrap

    for name in ("DEFAULT_INTEGRATIONS", "CRITICAL_INTEGRATIONS", "DEFAULT_INTEGRATIONS_RECOVERY_MODE"):
        getattr(bootstrap, name).clear()
    from homeassistant.components.network import util

    util.async_get_source_ip = lambda _target: LOOPBACK  # it would ask the routing table for a public address
    set_up = bootstrap.async_setup_hass

    async def set_up_and_onboard(runtime_config):
        hass = await set_up(runtime_config)
        if hass is None or hass.config.recovery_mode:
            return None
        shorten_waits()
        resolve_without_mdns()
        if not (folder / "token").exists():
            await onboard(hass, folder, broker_port)
        return hass

    bootstrap.async_setup_hass = set_up_and_onboard
    sys.argv[1:] = ["--config", str(folder), "--skip-pip"]
    return program.main()


def shorten_waits():
    """Spare the tests 10 s between two updates of an entity, and 30 s until an enabled entity appears."""
    from homeassistant import config_entries
    from homeassistant.helpers import update_coordinator

    update_coordinator.REQUEST_REFRESH_DEFAULT_COOLDOWN = 0.1
    config_entries.RELOAD_AFTER_UPDATE_DELAY = 1


def resolve_without_mdns():
    """Give the integrations' HTTP client a plain resolver; its own would listen on all interfaces."""
    from aiohttp import ThreadedResolver
    from homeassistant.helpers import aiohttp_client

    class Resolver(ThreadedResolver):
        real_close = ThreadedResolver.close

    aiohttp_client._async_make_resolver = lambda _hass: Resolver()


async def onboard(hass, folder, broker_port):
    flow = await hass.config_entries.flow.async_init("mqtt", context={"source": "user"})
    other = {"set_client_cert": False, "set_ca_cert": "off", "transport": "tcp"}
    answer = {"broker": LOOPBACK, "port": broker_port, "other_settings": other}
    flow = await hass.config_entries.flow.async_configure(flow["flow_id"], answer)
    assert flow["type"] == "create_entry", flow
    user = await hass.auth.async_create_user("Family", group_ids=["system-admin"])
    refresh = await hass.auth.async_create_refresh_token(
        user,
        client_name="Wattloom",
        token_type="long_lived_access_token",
        access_token_expiration=timedelta(days=365),
    )
    await hass.async_add_executor_job(
        (folder / "token").write_text, hass.auth.async_create_access_token(refresh)
    )


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]), int(sys.argv[2])))

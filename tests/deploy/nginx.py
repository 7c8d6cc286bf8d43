"""The real nginx on loopback, with the configuration that we ship."""

import os
import shutil
import socket
import subprocess
import time
from contextlib import contextmanager

from identity.tls import TlsAuthority
from tests.docs.pages import ROOT
from tests.market.devices.rig import eventually
from tests.support.needs import missing
from wattloom.ports import LOOPBACK
from wattloom.processes import tied_to_this_thread

PROXY = "127.0.0.2"
"""The address from which nginx calls the portal: to the portal it is another host."""

TEMPORARY = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")


@contextmanager
def running_nginx(folder, *, http_port, https_port, portal_port):
    """Serve as `localhost`; yield the file of the root certificate."""
    program = shutil.which("nginx", path=f"{os.environ['PATH']}:/usr/sbin")
    if program is None:
        missing("nginx is missing: `make services` installs it")
    start_s = int(time.time()) - 3_600
    tls = TlsAuthority.create("test", not_before_s=start_s).issue_server(not_before_s=start_s)
    folder.mkdir()
    for name, pem in {"privkey": tls.key_pem, "fullchain": tls.certificate_pem, "root": tls.ca_pem}.items():
        (folder / f"{name}.pem").write_bytes(pem)
    site = (ROOT / "deploy" / "nginx.conf").read_text()
    for shipped, here in {
        "listen [::]": "# listen [::]",
        "listen 80": f"listen {LOOPBACK}:{http_port}",
        "listen 443": f"listen {LOOPBACK}:{https_port}",
        "/etc/letsencrypt/live/energy.example.org": str(folder),
        "energy.example.org": "localhost",
        ":8470;": f":{portal_port}; proxy_bind {PROXY};",
    }.items():
        assert shipped in site
        site = site.replace(shipped, here)
    paths = "".join(f"{each}_temp_path {folder}/{each};" for each in TEMPORARY)
    (folder / "nginx.conf").write_text(
        f"daemon off; master_process off; pid {folder}/pid; events {{}}\n"
        f"http {{ access_log off; {paths}\n{site}}}"
    )
    command = tied_to_this_thread(program, "-e", "stderr", "-p", folder, "-c", folder / "nginx.conf")
    with subprocess.Popen(command) as nginx:
        try:
            eventually(lambda: nginx.poll() is not None or is_listening(https_port), "nginx")
            assert nginx.poll() is None
            yield folder / "root.pem"
        finally:
            nginx.kill()


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex((LOOPBACK, port)) == 0

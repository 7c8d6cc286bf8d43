"""Run a unit's command under the unit's restrictions, where no systemd runs: `python confined.py UNIT`.

It applies what can stop a program: a user who is not root and has no capabilities, a read-only tree but for
`ReadWritePaths`, the mask of new files, and the filters of system calls and address families. A forbidden
call kills the process, where systemd would only let it fail. The user is the caller under another number,
so files' permissions are not checked; nor are the private /dev and the hidden processes.
"""

import ctypes
import os
import shlex
import socket
import subprocess
import sys
from collections import defaultdict
from functools import cache
from pathlib import Path

USER = 999
KEPT = ("PATH", "HOME", "PYTHONPATH", "OPENBLAS_NUM_THREADS", "WATTLOOM_STARTERS", "WATTLOOM_ENGINE")

# Sources: linux/sched.h, linux/mount.h, linux/fcntl.h, seccomp.h
NEW_MOUNTS, NEW_USERS = 0x20000, 0x10000000
BIND, AT_CWD, RECURSIVE, READ_ONLY, MOUNT_SETATTR = 0x1000, -100, 0x8000, 1, 442
KILL, ALLOW, IS_EQUAL = ctypes.c_uint32(0x80000000), ctypes.c_uint32(0x7FFF0000), 4

libc = ctypes.CDLL(None, use_errno=True)


class Comparison(ctypes.Structure):
    _fields_ = (
        ("argument", ctypes.c_uint),
        ("operator", ctypes.c_int),
        ("value", ctypes.c_uint64),
        ("unused", ctypes.c_uint64),
    )


def settings_of(unit):
    """Return all values of each setting in a unit's file."""
    found = defaultdict(list)
    for line in Path(unit).read_text().splitlines():
        name, _, value = line.partition("=")
        found[name].append(value.replace("%%", "%"))
    return found


@cache
def call_groups():
    listed = subprocess.run(["systemd-analyze", "syscall-filter"], capture_output=True, text=True, check=True)
    groups = [[line.strip() for line in part.splitlines()] for part in listed.stdout.split("\n\n") if part]
    return {name: [each for each in members if not each.startswith("#")] for name, *members in groups}


def calls_of(name):
    return set().union(*map(calls_of, call_groups()[name])) if name.startswith("@") else {name}


def allowed_calls(filters):
    found = calls_of("@default")
    for each in filters:
        named = set().union(*map(calls_of, each.lstrip("~").split()))
        found = found - named if each.startswith("~") else found | named
    return found


def become_another_user():
    user, group = os.getuid(), os.getgid()
    _check(libc.unshare(NEW_USERS | NEW_MOUNTS))
    Path("/proc/self/setgroups").write_text("deny")
    Path("/proc/self/uid_map").write_text(f"{USER} {user} 1")
    Path("/proc/self/gid_map").write_text(f"{USER} {group} 1")


def write_only(folders):
    """Make every mount of this process's own namespace read-only, but for the folders."""
    for folder in folders:
        _check(libc.mount(os.fsencode(folder), os.fsencode(folder), None, BIND, None))
    _change_mount("/", RECURSIVE, READ_ONLY, 0)
    for folder in folders:
        _change_mount(folder, 0, 0, READ_ONLY)


def call_only(calls, families):
    seccomp = ctypes.CDLL("libseccomp.so.2")
    seccomp.seccomp_init.restype = ctypes.c_void_p
    rules = ctypes.c_void_p(seccomp.seccomp_init(KILL))
    number_of = seccomp.seccomp_syscall_resolve_name
    for name in calls - {"socket"}:
        seccomp.seccomp_rule_add_array(rules, ALLOW, number_of(name.encode()), 0, None)  # or is unknown here
    for family in families:
        first = Comparison(0, IS_EQUAL, getattr(socket, family), 0)
        seccomp.seccomp_rule_add_array(rules, ALLOW, number_of(b"socket"), 1, ctypes.byref(first))
    _check(seccomp.seccomp_load(rules))


def _change_mount(path, flags, added, removed):
    change = (ctypes.c_uint64 * 4)(added, removed, 0, 0)
    _check(libc.syscall(MOUNT_SETATTR, AT_CWD, os.fsencode(path), flags, change, ctypes.c_size_t(32)))


def _check(result):
    if result:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def main(unit, *instead):
    """Become the unit's command, or another one."""
    settings = settings_of(unit)
    command = instead or shlex.split(settings["ExecStart"][0].replace("$$", "$"))
    temporary = Path(unit).absolute().with_suffix(".tmp")
    temporary.mkdir(exist_ok=True)
    environment = {name: os.environ[name] for name in KEPT if name in os.environ}
    # The user's own cache stands for the unit's, so that the solver is not compiled for each test.
    environment["XDG_CACHE_HOME"] = os.environ.get("XDG_CACHE_HOME") or str(Path.home() / ".cache")
    folders = [temporary, *shlex.split(settings["ReadWritePaths"][0])]
    if settings["CacheDirectory"]:
        folders.append(Path(environment["XDG_CACHE_HOME"]) / "wattloom")
        folders[-1].mkdir(parents=True, exist_ok=True)
    calls = allowed_calls(settings["SystemCallFilter"])
    os.umask(int(settings["UMask"][0], 8))
    become_another_user()
    if settings["ProtectSystem"] == ["strict"]:
        write_only(folders)
    os.chdir("/")
    call_only(calls, settings["RestrictAddressFamilies"][0].split())
    # Sockets' paths are short, so the folder gets a short name.
    handle = os.open(temporary, os.O_RDONLY)
    os.set_inheritable(handle, True)
    os.execve(command[0], command, environment | {"TMPDIR": f"/proc/{os.getpid()}/fd/{handle}"})


if __name__ == "__main__":
    main(*sys.argv[1:])

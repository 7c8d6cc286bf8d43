"""Say which programs the long tests lack, and install them. On a terminal, ask first."""

import argparse
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

SCRIPTS = (
    "install_services.sh",
    "install_arm_python.sh",
    "install_home_assistant.sh",
    "install_oidc_provider.sh",
    "install_openadr_server.sh",
)
"""With `--list`, each of these only prints a line for everything that it would install."""


def find_missing(*, with_engine: bool) -> dict[str, list[str]]:
    """Return a description of each missing program, and the command that installs it."""
    missing = {}
    for script in SCRIPTS:
        command = ["bash", str(Path(__file__).with_name(script))]
        listed = subprocess.run([*command, "--list"], stdout=subprocess.PIPE, text=True).stdout.strip()
        if listed:
            missing[listed] = command
    if with_engine:
        from network.engine_binary import EngineMissing, find_engine  # `make services` has no environment

        try:
            find_engine()
        except EngineMissing:
            build = [sys.executable, "-m", "wattloom", "network", "install-engine"]
            missing["CometBFT, built with Go in the user's cache (a few minutes)"] = build
    return missing


def install(missing: Mapping[str, Sequence[str]], *, ask: bool) -> bool:
    """Install the missing programs unless the user declines, and return whether all are present now."""
    if not missing:
        return True
    print("The long tests need these programs, which will be installed:", flush=True)
    for line in "\n".join(missing).splitlines():
        print(f"  - {line}", flush=True)
    if ask and input("Install them now? [y/N] ").strip().lower() not in ("y", "yes"):
        print("Nothing was installed.")
        return False
    exit_codes = [subprocess.run(command).returncode for command in missing.values()]
    return not any(exit_codes)


def main() -> int:
    """Return the exit code."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--yes", action="store_true", help="do not ask")
    parser.add_argument("--engine", action="store_true", help="also build CometBFT")
    parser.add_argument("--optional", action="store_true", help="succeed even if a program stays missing")
    options = parser.parse_args()
    if install(find_missing(with_engine=options.engine), ask=sys.stdin.isatty() and not options.yes):
        return 0
    print("Tests that need a missing program will be skipped.")
    return 0 if options.optional else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (KeyboardInterrupt, EOFError):
        sys.exit("\nInterrupted.")

import socket
import subprocess
import sys

from wattloom.ports import LOOPBACK, free_ports, reserve_hundred


def test_no_port_is_handed_out_twice_although_nobody_listens_yet():
    assert len({port for _ in range(50) for port in free_ports(5)}) == 250


def test_a_port_that_a_stranger_has_taken_meanwhile_is_left_out(monkeypatch):
    ports = reserve_hundred()
    monkeypatch.setattr("wattloom.ports._unused", list(ports))
    with socket.create_server((LOOPBACK, ports[0])):
        assert free_ports(1) == [ports[1]]


def test_another_process_gets_none_of_the_ports_that_this_one_has_reserved():
    ours = reserve_hundred()
    program = f"from wattloom import ports; ports.HUNDREDS = {ours[::100]}; ports.free_ports(1)"
    other = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert "no hundred ports in a row are free" in other.stderr

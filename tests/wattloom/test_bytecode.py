"""Modules are compiled on another core, but only after an installation."""

from wattloom.bytecode import compiling_bytecode


def test_modules_are_compiled_by_a_child_process_only_once(tmp_path, monkeypatch):
    (tmp_path / "new_module.py").touch()
    monkeypatch.syspath_prepend(tmp_path)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    monkeypatch.delenv("PYTHONDONTWRITEBYTECODE", raising=False)
    monkeypatch.setattr("sys.dont_write_bytecode", False)
    with compiling_bytecode(["new_module"]) as first:
        assert first.wait() == 0
    with compiling_bytecode(["new_module"]) as second:
        assert second is None

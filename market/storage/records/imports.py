"""The records of the meter files that were imported."""

from collections.abc import Iterable

from sqlalchemy import func, insert, or_, select

from market.meter_files.repeats import FileImport
from market.storage.records.part import RecordsPart
from market.storage.records.tables import file_imports


class ImportRecords(RecordsPart):
    """The part of `Records` with the order in which meter files were imported."""

    def has_file_imports(self) -> bool:
        """Tell whether any import is recorded."""
        return bool(self._database.rows(select(file_imports.c.number).limit(1)))

    def earlier_import(self, new: FileImport) -> FileImport | None:
        """Return the last import of the same file, or of the same readings."""
        same = or_(
            file_imports.c.content_sha256 == new.content_sha256,
            file_imports.c.values_sha256 == new.values_sha256,
        )
        rows = self._database.rows(select(file_imports).where(same).order_by(file_imports.c.number.desc()))
        return FileImport._make(rows[0]) if rows else None

    def has_import_after(self, number: int, start_s: int, end_s: int) -> bool:
        """Tell whether a file with readings in a time span was imported after the import `number`."""
        later = file_imports.c.number > number, file_imports.c.start_s < end_s, file_imports.c.end_s > start_s
        return bool(self._database.rows(select(file_imports.c.number).where(*later).limit(1)))

    def add_file_imports(self, imports: Iterable[FileImport]) -> None:
        """Record imports in their order, under the next numbers."""
        with self._database.writing() as connection:
            last = connection.scalar(select(func.max(file_imports.c.number))) or 0
            rows = [each._asdict() | {"number": number} for number, each in enumerate(imports, last + 1)]
            if rows:
                connection.execute(insert(file_imports), rows)

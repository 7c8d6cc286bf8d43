"""The command behind `make reproduce`."""

from pathlib import Path
from typing import Annotated

import typer

from benchmarks import page
from benchmarks.papers.headlines import headlines_by_paper
from benchmarks.papers.measuring import run_experiments
from benchmarks.papers.report import COLUMNS, TEMPLATE, table_rows, write_report
from wattloom.logs import configure_on_first_line
from wattloom.processes import end_children_with_this_process
from wattloom.terminal import Commands, fail, require_folder, show_table, warn

app = Commands()


@app.command()
def main(
    data: Annotated[
        Path | None, typer.Option(help="Folder with measured homes and weather. Default: generated homes.")
    ] = None,
    out_folder: Annotated[
        Path, typer.Option("--out", help="Folder for the report, its plots and its numbers.")
    ] = Path("build/reproduction"),
    quick: Annotated[
        bool, typer.Option("--quick", help="Simulate one day, with 100 trades and only five validators.")
    ] = False,
) -> None:
    """Run the experiments of all five papers, and write one report of their headline figures.

    Without CometBFT, the measurements on networks of validators are left out. The exit code is 1 if a
    measurement fails, but not if a paper's figure is missed.
    """
    require_folder("--out", out_folder)
    (out_folder / TEMPLATE.name).unlink(missing_ok=True)  # it would link to the details of another run
    results = run_experiments(data, out_folder, quick=quick)
    report = write_report(results, out_folder)
    by_paper = headlines_by_paper(results)
    manual_table = page.markdown(COLUMNS, table_rows(by_paper, for_markdown=True))
    report.with_name("headlines.md").write_text(manual_table, encoding="utf-8")
    show_table(COLUMNS[:-1], [row[:-1] for row in table_rows(by_paper)], title="Headline figures")
    for note in results.notes:
        warn(note)
    typer.echo(f"The report is {report}, with its numbers and plots beside it.")
    if results.failures:
        fail("; ".join(results.failures), exit_code=1)


if __name__ == "__main__":
    configure_on_first_line()
    end_children_with_this_process()
    app()

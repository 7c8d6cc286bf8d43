"""The hooks of the site; `make check` builds the site itself."""

import pytest
from markdown import markdown

from tools.site_hooks import for_site


@pytest.mark.parametrize(
    ("text", "tag", "times"),
    [
        ("**Cost.**\n- one\n  goes on\n- two", "<li>", 2),
        ("Steps:\n1. one\n2. two", "<li>", 2),
        ("- one\n## Next\n| a |\n|---|\n| 1 |", "<td>", 1),
        ("Below:\n| a |\n|---|\n| 1 |\n| 2 |", "<td>", 2),
    ],
)
def test_lists_and_tables_right_below_a_line_are_drawn(text, tag, times):
    assert markdown(for_site(text), extensions=["tables"]).count(tag) == times


def test_code_stays_as_it_is_and_its_file_becomes_a_title():
    code = "homes:\n- ann\n[x](../CHANGELOG.md)\n```"
    assert for_site(f"```yaml file=town.yaml\n{code}") == f'```yaml title="town.yaml"\n{code}'


def test_output_is_marked_as_an_excerpt():
    assert for_site("```output\nclean\n```") == '```text title="The output includes"\nclean\n```'


def test_links_to_the_root_stay_inside_the_site():
    assert (
        for_site("[a](../../CHANGELOG.md#x) [b](../design.md)") == "[a](../CHANGELOG.md#x) [b](../design.md)"
    )

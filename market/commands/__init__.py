"""The command-line interface of `market`: one module or folder for each group of commands."""

"""Read tables from text files, workbooks and zip files, and parse their numbers and times."""

"""Tables as people save them: text files, workbooks and zip files, with their numbers and times."""

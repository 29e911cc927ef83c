"""Help, pages for man(1) and completion, all made from the table of commands.

argparse-manpage would write pages without explanations, examples and exit codes.
"""

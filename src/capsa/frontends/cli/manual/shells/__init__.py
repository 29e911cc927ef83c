"""Completion scripts for shells, made from the table of commands.

They complete options without starting capsa; with argcomplete each Tab would take 0.3 s.
"""

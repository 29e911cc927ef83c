"""Store files: `pipeline` runs the stages of a put, and `file_writer` connects their parts.

`metadata` and `moves` make new versions of stored content, and `mirror` removes what is no longer in a folder.
"""

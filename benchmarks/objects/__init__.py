"""One object in each request, beside Garage and SeaweedFS: `python -m benchmarks.objects`.

Begin with `sections.py`, which says what is measured.
"""

#!/bin/sh
# Print a version of capsa as Debian writes it: with a tilde, 0.3.0~dev0 comes before 0.3.0.
echo "$1" | sed -E 's/\.?(dev|rc)/~\1/'

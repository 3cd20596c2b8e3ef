#!/usr/bin/env bash
# This build starts on the files that the servers and agents of 0.6.0 wrote.
exec "$(dirname "$0")/released_files.sh" e5e6998d 6

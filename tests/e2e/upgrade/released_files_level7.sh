#!/usr/bin/env bash
# This build starts on the files that the servers and agents of 0.7.0 wrote.
exec "$(dirname "$0")/released_files.sh" ca5a5827 7

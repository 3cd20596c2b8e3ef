#!/usr/bin/env bash
# This build starts on the files that the servers and agents of 0.5.0 wrote.
exec "$(dirname "$0")/released_files.sh" 80276ad2 5

# shellcheck shell=bash
# previous_release.sh - the release from which the upgrade tests start: its commit, version and cluster level.
PREVIOUS_RELEASE=ca5a5827 PREVIOUS_VERSION=0.7.0 PREVIOUS_LEVEL=7

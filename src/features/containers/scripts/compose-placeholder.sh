#!/bin/sh
# The leader replaces this file with the script that prepares the containers of a Compose project.
echo "This unit needs a Flotilla cluster; use flotillactl render to run the project without one" >&2
exit 1

#!/bin/sh
# Makes `node` a Node.js that can run prepare.ts.
set -e

# npm hides all output while it prepares a git dependency, so progress goes straight to the terminal, if there is one.
progress() { (echo "proconsul: $1" >/dev/tty) 2>/dev/null || true; }

# npm prepares a git dependency with `npm install` in a temporary clone. Under `npm install --global` that command inherits the
# flag: it installs nothing in the clone, and replaces the package's new, empty folder with a link to it. This undoes both. It
# relies on the package having no dependencies, which npm would be unpacking into that folder meanwhile.
if [ -n "${_PACOTE_NO_PREPARE_-}" ] && [ ! -d node_modules ]; then
  target=${npm_config_global_prefix-}/lib/node_modules/proconsul
  if [ -L "$target" ] && [ "$(cd "$target" && pwd -P)" = "$(pwd -P)" ]; then
    rm "$target"
    mkdir "$target"
  fi
  progress 'downloading the build tools'
  npm ci --global=false --location=project --prefix="$PWD" --include=dev --include=optional --install-links=false --ignore-scripts
fi

# The pinned Node.js does not start on every system. Without its link, npm's scripts use the one on the PATH.
if [ -e node_modules/.bin/node ] && ! node_modules/.bin/node --version >/dev/null 2>&1; then
  echo 'The pinned Node.js cannot run here. Using the one on the PATH, which must be 26 or newer.' >&2
  rm node_modules/.bin/node
fi

if [ -n "${_PACOTE_NO_PREPARE_-}" ]; then progress 'building the package'; fi

# Builds dist/ after `npm ci`, and where npm installs from a git URL.
set -e
# For `npm install -g git+URL`, npm links the global package to its temporary clone, deletes the clone and reports success.
installed=${npm_config_global_prefix:-}/lib/node_modules/flotilla
if [ -n "${_PACOTE_NO_PREPARE_:-}" ] && [ -L "$installed" ] && [ "$(cd "$installed" && pwd -P)" = "$(pwd -P)" ]; then
  echo "npm needs --install-links to install Flotilla globally from git. Run:" >&2
  echo "  npm install -g --install-links $_PACOTE_NO_PREPARE_" >&2
  exit 1
fi
# With --global npm puts what the build needs into the global directory, where nothing here finds it.
[ -d node_modules/esbuild ] || npm ci --location=project --no-global --prefix="$PWD" --ignore-scripts --no-audit --no-fund
node src/build/bundle.mjs
node --import tsx src/manual/main.ts dist/man

# Builds dist/ after `npm ci`, and where npm installs from a git URL.
set -e
# To prepare a git URL, npm runs `npm install` in a temporary clone. That inherits --global, so it replaces the package's empty
# directory with a link to the clone. npm would then unpack through the link, delete the clone, and report success.
installed=${npm_config_global_prefix:-}/lib/node_modules/flotilla
if [ -n "${_PACOTE_NO_PREPARE_:-}" ] && [ -L "$installed" ] && [ "$(cd "$installed" && pwd -P)" = "$(pwd -P)" ]; then
  rm "$installed"
  mkdir "$installed"
  # npm runs this script again before it packs the clone.
  exit
fi
# With --global npm puts what the build needs into the global directory, where nothing here finds it.
# With NODE_ENV=production it installs none of that.
[ -d node_modules/esbuild ] ||
  npm ci --location=project --no-global --prefix="$PWD" --include=dev --ignore-scripts --no-audit --no-fund
node src/build/bundle.mjs
node src/manual/main.ts dist/man

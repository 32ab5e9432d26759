#!/bin/sh
set -e
setpriv --reuid=www-data --regid=www-data --clear-groups php /etc/wordpress/install.php
setpriv --reuid=www-data --regid=www-data --clear-groups php /etc/wordpress/migrate.php
# apachectl would not pass SIGTERM on.
# shellcheck source=/dev/null
. /etc/apache2/envvars
mkdir -p "$APACHE_RUN_DIR"
exec apache2 -D FOREGROUND

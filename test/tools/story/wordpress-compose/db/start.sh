#!/bin/sh
set -eu
install -d -o mysql /run/mysqld
[ -d /var/lib/mysql/mysql ] || mariadb-install-db --user=mysql --skip-test-db --innodb-log-file-size=8M
cat >/run/mysqld/init.sql <<SQL
CREATE DATABASE IF NOT EXISTS wordpress;
GRANT ALL ON wordpress.* TO wordpress IDENTIFIED BY '$MARIADB_PASSWORD';
SQL
exec mariadbd --user=mysql --bind-address=0.0.0.0 --skip-name-resolve --innodb-log-file-size=8M --init-file=/run/mysqld/init.sql

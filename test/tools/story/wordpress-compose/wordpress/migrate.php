<?php
// Release 3 migrates for longer than its health check and systemd's default allow, and cannot resume after an interruption.
$_SERVER['HTTP_HOST'] = 'blog.example.org';
require '/usr/share/wordpress/wp-load.php';
$state = get_option('migration');
if ($state === 'begun') {
  fwrite(STDERR, "the database is half migrated\n");
  exit(1);
}
if ($state === 'done' || (int) file_get_contents(ABSPATH . 'release.txt') < 3) exit;
update_option('migration', 'begun');
sleep(120);
update_option('migration', 'done');

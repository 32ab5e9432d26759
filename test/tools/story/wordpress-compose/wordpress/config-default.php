<?php
define('DB_HOST', 'db');
define('DB_NAME', 'wordpress');
define('DB_USER', 'wordpress');
define('DB_PASSWORD', getenv('WORDPRESS_DB_PASSWORD'));
define('WP_CONTENT_DIR', '/var/lib/wordpress/wp-content');
define('WP_HOME', 'http://blog.example.org');
define('WP_SITEURL', WP_HOME);
// Allows application passwords without TLS.
define('WP_ENVIRONMENT_TYPE', 'local');
// No update checks, and no other requests to the outside.
define('DISABLE_WP_CRON', true);
define('WP_HTTP_BLOCK_EXTERNAL', true);

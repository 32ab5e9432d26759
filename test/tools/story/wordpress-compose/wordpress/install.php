<?php
// Installs WordPress, unless the database has it already.
define('WP_INSTALLING', true);
$_SERVER['HTTP_HOST'] = 'blog.example.org';
// Replaces the mail to the new administrator.
function wp_new_blog_notification() {}
require '/usr/share/wordpress/wp-load.php';
require ABSPATH . 'wp-admin/includes/upgrade.php';
if (is_blog_installed()) exit;
add_filter('pre_http_request', fn () => new WP_Error('offline'));
$user = wp_install('Blog', 'admin', 'admin@example.org', false)['user_id'];
wp_delete_post(1, true);
add_filter('random_password', fn () => getenv('WORDPRESS_API_PASSWORD'));
WP_Application_Passwords::create_new_application_password($user, ['name' => 'story']);

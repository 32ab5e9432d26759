FROM localhost/debian-wordpress
COPY site.conf /etc/apache2/sites-available/000-default.conf
COPY config-default.php install.php migrate.php /etc/wordpress/
COPY start.sh /
COPY release.txt /usr/share/wordpress/
CMD ["sh", "/start.sh"]

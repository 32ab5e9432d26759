FROM localhost/debian-wordpress
COPY start.sh /
CMD ["sh", "/start.sh"]

FROM scratch
COPY busybox /
COPY index.html /www/
CMD ["/busybox", "httpd", "-f", "-p", "8080", "-h", "/www"]

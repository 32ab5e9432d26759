name: blog

services:
  db:
    build: db
    restart: always
    environment:
      MARIADB_PASSWORD: ${DB_PASSWORD:?}
    volumes:
      - db:/var/lib/mysql
    healthcheck:
      test: [CMD, mariadb-admin, ping]
      interval: 2s

  wordpress:
    build: wordpress
    restart: always
    environment:
      WORDPRESS_DB_PASSWORD: ${DB_PASSWORD:?}
      WORDPRESS_API_PASSWORD: ${API_PASSWORD:?}
    ports:
      - 80:80
    volumes:
      - uploads:/var/lib/wordpress/wp-content/uploads
    depends_on:
      db:
        condition: service_healthy
    healthcheck:
      test: [CMD, php, -r, "exit(fsockopen('localhost', 80) ? 0 : 1);"]
      interval: 10s

  # A sidecar that never works.
  exporter:
    build: db
    restart: unless-stopped
    command: sh -c 'sleep 5; exit 1'
    profiles: [monitoring]

volumes:
  db:
  uploads:

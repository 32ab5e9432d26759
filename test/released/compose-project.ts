import { chmodSync, writeFileSync } from "node:fs";

const composeFile = `
x-flotilla: { backup: /srv/backups/shop }
services:
  db:
    image: postgres:17
    container_name: database
    user: "70"
    environment: { PASSWORD: $PASSWORD }
    secrets: [key]
    mem_limit: 1g
    stop_signal: SIGINT
    restart: always
    healthcheck: { test: pg_isready, interval: 5s }
    ports: ["127.0.0.1:5432:5432"]
    networks: [back]
    volumes: ["data:/data", "./tls.key:/tls.key:ro", "./db.conf:/db.conf"]
  migrate:
    image: example.test/app
    command: migrate $PASSWORD
    networks: [back]
    depends_on: { db: { condition: service_healthy } }
  web:
    image: example.test/app
    working_dir: /srv
    restart: on-failure
    ports: ["8080:80"]
    networks: [default, back]
    configs: [settings]
    volumes: ["./site:/site:ro", "./certs/chain.pem:/chain.pem:ro", "./uploads:/uploads", /cache]
    depends_on: { migrate: { condition: service_completed_successfully } }
  renew:
    image: example.test/renew
    pids_limit: 50
    volumes: ["./certs:/certs", "./site/index.html:/index.html", "./account.key:/account.key"]
  worker: { image: example.test/app, scale: 2 }
networks:
  back:
    enable_ipv6: false
    labels: { owner: $OWNER }
    ipam: { config: [{ subnet: 10.90.0.0/24 }, { subnet: "fd00:90::/64" }] }
volumes: { data: }
secrets: { key: { file: secret.key } }
configs: { settings: { file: web.conf } }
`;

const files = {
  "compose.yaml": composeFile,
  ".env": "PASSWORD=sesame\nOWNER=sales\n",
  "restic.env": "RESTIC_PASSWORD=sesame\n",
  "auth.json": '{"auths":{"example.test":{"auth":"YTpi"}}}',
  "account.key": "account\n",
  "secret.key": "secret\n",
  "tls.key": "tls\n",
  "db.conf": "db\n",
  "web.conf": "web\n",
  "certs/chain.pem": "chain\n",
  "site/index.html": "index\n",
  "site/.env": "A=1\n",
};

/** Writes the project `shop`, which uses much of the conversion. */
export function writeProject(place: (path: string) => string): void {
  for (const [name, text] of Object.entries(files)) {
    writeFileSync(place(`shop/${name}`), text);
    chmodSync(place(`shop/${name}`), name.endsWith(".key") ? 0o600 : 0o644);
  }
}

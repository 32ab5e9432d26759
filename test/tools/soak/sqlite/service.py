#!/usr/bin/python3
"""The soak's SQLite service.

usage: service.py serve VERSION PORT DIRECTORY [UPLOADS]
       service.py check DIRECTORY [UPLOADS]

Every write is a row. With UPLOADS it is first stored in a file there, so at any instant the files hold all rows and at
most one more write. Requests are lines, and answers have the form that Redis uses.
"""

import os
import random
import socket
import socketserver
import sqlite3
import sys
import threading
import time
from contextlib import closing
from pathlib import Path

# About 30 MB. The padding compresses well, which keeps the repositories small.
FILLER_ROWS = 30_000
PADDING_BYTES = 900
UPDATE_PAUSE_S = 0.05
# Frequent checkpoints change the main file while a backup reads it.
CHECKPOINT_PAGES = 20
RECORD_BYTES = 12
RECORDS_PER_FILE = 50

SCHEMA = f"""
BEGIN;
CREATE TABLE acks (position INTEGER PRIMARY KEY, id INTEGER);
CREATE TABLE filler (key INTEGER, padding BLOB);
CREATE INDEX filler_key ON filler (key);
WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < {FILLER_ROWS})
INSERT INTO filler SELECT random(), zeroblob({PADDING_BYTES}) FROM numbers;
COMMIT;
"""

lock = threading.Lock()


def connect(directory, mode="rw"):
    uri = f"file:{directory}/soak.db?mode={mode}"
    return sqlite3.connect(uri, uri=True, isolation_level=None, check_same_thread=False)


def read_ids(database):
    return [row[0] for row in database.execute("SELECT id FROM acks ORDER BY position")]


def record(number):
    return b"%*d\n" % (RECORD_BYTES - 1, number)


def upload(uploads, position, number):
    """Writes at a fixed offset, which replaces a record whose row was never committed."""
    index, slot = divmod(position, RECORDS_PER_FILE)
    file = os.open(f"{uploads}/{index:06}", os.O_WRONLY | os.O_CREAT | os.O_SYNC, 0o600)
    try:
        os.pwrite(file, record(number), slot * RECORD_BYTES)
    finally:
        os.close(file)


def check(directory, uploads=None):
    """Returns "ok", or the damage."""
    try:
        # A new connection has no cached pages that could hide damage.
        with closing(connect(directory)) as database:
            (result,) = database.execute("PRAGMA integrity_check(1)").fetchone()
            if result != "ok":
                return "integrity_check: " + " ".join(result.split())
            with lock:
                # An empty file passes the integrity check, but lacks this table.
                rows = b"".join(map(record, read_ids(database)))
                if uploads is None:
                    return "ok"
                files = b"".join(path.read_bytes() for path in sorted(Path(uploads).glob("[0-9]*")))
    except sqlite3.DatabaseError as error:
        return f"integrity_check: {error}"
    if files.startswith(rows) and len(files) - len(rows) <= RECORD_BYTES:
        return "ok"
    return f"{len(rows) // RECORD_BYTES} rows do not agree with {len(files) // RECORD_BYTES} uploads"


def keep_updating(database):
    while True:
        time.sleep(UPDATE_PAUSE_S)
        rows = random.sample(range(1, FILLER_ROWS + 1), 2)
        try:
            with lock:
                database.execute("UPDATE filler SET key = random() WHERE rowid IN (?, ?)", rows)
        except sqlite3.DatabaseError as error:
            # The service stays up, so that the judge can ask it what is damaged.
            print(f"update failed: {error}", file=sys.stderr)


def serve(version, port, directory, uploads=None):
    # The watch for two writers recognizes a server by its working directory.
    os.chdir(directory)
    database = connect(directory, "rwc")
    database.execute("PRAGMA journal_mode = WAL")
    database.execute("PRAGMA synchronous = FULL")
    database.execute(f"PRAGMA wal_autocheckpoint = {CHECKPOINT_PAGES}")
    if database.execute("SELECT 1 FROM sqlite_master").fetchone() is None:
        database.executescript(SCHEMA)

    def write(number):
        with lock:
            (position,) = database.execute("SELECT count(*) FROM acks").fetchone()
            if uploads is not None:
                upload(uploads, position, int(number))
            database.execute("INSERT INTO acks VALUES (?, ?)", (position, int(number)))
        return f":{number}"

    def ids():
        with lock:
            return ",".join(map(str, read_ids(database)))

    commands = {"WRITE": write, "IDS": ids, "VERSION": lambda: version, "CHECK": lambda: check(directory, uploads)}

    class Handler(socketserver.StreamRequestHandler):
        def handle(self):
            for line in self.rfile:
                name, *arguments = line.decode().split()
                try:
                    answer = commands[name](*arguments)
                except (sqlite3.Error, OSError) as error:
                    answer = f"-{error}"
                self.wfile.write(f"{answer}\r\n".encode())

    socketserver.ThreadingTCPServer.allow_reuse_address = True
    server = socketserver.ThreadingTCPServer(("", int(port)), Handler)
    threading.Thread(target=keep_updating, args=[database], daemon=True).start()
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.sendto(b"READY=1", os.environ["NOTIFY_SOCKET"])
    server.serve_forever()


print({"serve": serve, "check": check}[sys.argv[1]](*sys.argv[2:]))

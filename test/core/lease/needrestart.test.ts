import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { needrestartFile } from "../../../src/core/lease/machine-files.ts";
import { runDirectory } from "../../../src/core/lease/paths.ts";
import { missing, skipFileIf } from "../../needs.ts";

skipFileIf(missing("perl"));

/** As needrestart reads it, and then decides on each service. */
const program = `use strict; use warnings FATAL => "all";
our %nrconf = (override_rc => { qr(^dbus) => 0 });
eval shift; die $@ if $@;
foreach my $rc (@ARGV) { print "$rc " unless grep { $rc =~ /$_/ } keys %{$nrconf{override_rc}} }`;

test("needrestart restarts neither guards nor exclusive units, and everything else", () => {
  const directory = mkdtempSync(`${tmpdir()}/needrestart-`);
  const text = needrestartFile.text.replace(runDirectory, directory);

  const restarted = (...services: string[]) =>
    execFileSync("perl", ["-e", program, text, ...services], { encoding: "utf8" }).trim();

  const services = ["flotilla-guard@a.service", "app-redis.service", "app\\x2db@1.service", "cron.service"];
  assert.is(restarted(...services), services.slice(1).join(" "));

  mkdirSync(`${directory}/placed`);
  for (const unit of ["app-redis.service", "app\\x2db@1.service"]) {
    writeFileSync(`${directory}/placed/${unit}`, "1\n");
  }

  assert.is(restarted(...services, "my-app-redis.service"), "cron.service my-app-redis.service");
  rmSync(directory, { recursive: true });
});

test.run();

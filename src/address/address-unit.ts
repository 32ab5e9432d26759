import { filesDirectory } from "../lease/paths.ts";
import { shellScript } from "../shell-script.ts";
import { addressDirectory, addressUnitName, type FloatingAddress } from "../unit/address.ts";
import type { Unit } from "../unit/unit.ts";
import { type GivenFile, parseUnitWith } from "../unit/unit-with-files.ts";

/**
 * The units that hold the addresses of a unit. systemd starts them before it and stops them after it, and the lease fences them like
 * any exclusive unit: what they have set up is taken back by their stop command, or the machine reboots.
 */
export const addressUnitsFor = ({ name, isTemplate, flotilla }: Unit): Unit[] =>
  isTemplate
    ? []
    : flotilla.addresses.map((address) =>
        parseUnitWith(addressUnitName(address.ip), textFor(name, address), files),
      );

/** By default sockets start before all services. Only without default dependencies can this one start before its socket. */
function textFor(owner: string, { ip, prefixLength, card = "" }: FloatingAddress): string {
  const run = (verb: string) =>
    `/bin/bash %t/flotilla-files/%n/address.sh ${verb} ${ip} ${prefixLength} ${card}`.trimEnd();
  return `# Made by Flotilla for ${owner}, which says Address=${ip}: change that one.
[Unit]
Description=Address ${ip} of ${owner}
DefaultDependencies=no
After=network.target
Conflicts=shutdown.target
Before=shutdown.target

[Service]
ExecStartPre=${run("set")}
ExecStart=${run("keep")}
ExecStopPost=${run("drop")}
Restart=on-abnormal
TimeoutStartSec=10
TimeoutStopSec=10

[X-Flotilla]
File=address.sh
HealthCheck=exec:/bin/bash ${filesDirectory}/${addressUnitName(ip)}/address.sh check ${ip}
HealthTimeout=10s
HealthRetries=5
OnUnhealthy=move
`;
}

/**
 * `address.sh set|keep|check|drop ADDRESS LENGTH [CARD]`. After a failure a file has two lines: code and message. A machine has to have no
 * program for it but iproute2: the kernel asks and announces.
 */
const addressScript = shellScript("address/address.sh", { ADDRESS_DIRECTORY: addressDirectory });

const files: readonly GivenFile[] = [{ kind: "file", name: "address.sh", text: addressScript }];

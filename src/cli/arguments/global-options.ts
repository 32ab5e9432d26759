// The options that every command of flotillactl accepts, most of which say how to reach the cluster. Each can also come
// from an environment variable.

import { type Command, InvalidArgumentError, Option } from "commander";
import { LOCAL_SOCKET } from "../../api/client/endpoint.ts";
import { deprecatedOptions } from "../../features/fleet/commands/fleetctl.ts";
import { usageError } from "../exit.ts";
import { spanIn } from "./span.ts";

/** The options of every command, under commander's names. */
export interface GlobalOptions {
  readonly endpoint: string;
  readonly cluster?: string;
  readonly caFile?: string;
  readonly certFile?: string;
  readonly keyFile?: string;
  readonly passphraseFile?: string;
  readonly tokenFile?: string;
  readonly requestTimeout?: number;
  readonly tunnel?: string;
  /** The addresses at which this host reaches machines, by their address in the cluster. Set only by a saved context. */
  readonly publicAddresses?: Readonly<Record<string, string>>;
  /** Likewise, the aliases of machines in ssh's configuration. */
  readonly sshHosts?: Readonly<Record<string, string>>;
  /** Likewise, whether the machines have a mesh. */
  readonly hasMesh?: boolean;
  readonly sshUsername?: string;
  readonly sshTimeout: number;
  readonly sshIdentityFile?: string;
  readonly strictHostKeyChecking: boolean;
  readonly knownHostsFile?: string;
  readonly debug?: boolean;
  readonly stale?: boolean;
  readonly driver?: string;
  readonly etcdKeyPrefix?: string;
  readonly etcdKeyfile?: string;
  readonly etcdCertfile?: string;
  readonly etcdCafile?: string;
  readonly experimentalApi?: boolean;
}

const defaultEndpoint = `unix://${LOCAL_SOCKET}`;

/** Creates new options each time, because commander stores values in them. */
function optionsOf(): Option[] {
  return [
    new Option(
      "--endpoint <url>",
      "API endpoint: unix:///PATH, https://HOST:PORT or http://127.0.0.1:PORT; separate several with commas",
    ).default(defaultEndpoint),
    new Option("--cluster <name>", "cluster to connect to; see flotillactl cluster list"),
    new Option("--ca-file <file>", "CA certificate of the cluster, for HTTPS"),
    new Option("--cert-file <file>", "client certificate, for HTTPS"),
    new Option("--key-file <file>", "client private key, for HTTPS"),
    new Option(
      "--passphrase-file <file>",
      "passphrase for the client key and the bootstrap keys (default: prompt if a key is encrypted)",
    ),
    new Option("--token-file <file>", "API token to use instead of a client certificate"),
    new Option(
      "--request-timeout <seconds>",
      "timeout for each request (default: 5 s to connect, 30 s for the response)",
    ).argParser(spanIn("seconds", 0.001)),
    new Option(
      "--stale",
      "allow a stale read without quorum, for list-units, list-unit-files and list-machines",
    ),
    new Option("--tunnel <host[:port]>", "connect to the endpoint through an SSH tunnel to this host"),
    new Option("--ssh-username <name>", "SSH user (default: from ~/.ssh/config, otherwise the local user)"),
    new Option("--ssh-timeout <seconds>", "SSH connection timeout")
      .argParser(spanIn("seconds", 0.001))
      .default(10),
    new Option("--ssh-identity-file <file>", "SSH private key to try before the keys of the agent"),
    new Option("--strict-host-key-checking", "ask before trusting an unknown host").default(true).hideHelp(),
    new Option("--no-strict-host-key-checking", "accept unknown SSH host keys without saving them"),
    new Option(
      "--known-hosts-file <file>",
      "known hosts file to read before ~/.ssh/known_hosts; new hosts are added to it",
    ),
    new Option("--debug", "log requests, responses and connections to stderr"),
    ...deprecatedOptions(),
  ];
}

/** Adds the global options, with values from the environment: first our variables, then fleet's. */
export function addGlobalOptions(program: Command, environment: NodeJS.ProcessEnv): Command {
  for (const option of optionsOf()) {
    program.addOption(option);
    if (option.negate) continue;

    const suffix = option.name().toUpperCase().replaceAll("-", "_");
    const name = [`FLOTILLACTL_${suffix}`, `FLEETCTL_${suffix}`].find((one) => environment[one]);
    const text = name === undefined ? undefined : environment[name];
    if (name === undefined || text === undefined) continue;

    program.setOptionValueWithSource(option.attributeName(), readValue(option, text, name), "env");
  }

  return program;
}

function readValue(option: Option, text: string, variable: string): unknown {
  if (option.isBoolean()) return !/^(0|f|false|no)$/i.test(text);

  try {
    return option.parseArg === undefined ? text : option.parseArg(text, undefined);
  } catch (error) {
    if (!(error instanceof InvalidArgumentError)) throw error;
    throw usageError(`invalid environment variable ${variable}=${text}: ${error.message}`);
  }
}

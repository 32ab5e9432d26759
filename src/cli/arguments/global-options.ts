import { type Command, InvalidArgumentError, Option } from "commander";
import { LOCAL_SOCKET } from "../../api/client/endpoint.ts";
import { usageError } from "../exit.ts";
import { tell } from "../output/terminal.ts";

/** The options of every verb, under commander's names. */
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
      "flotillad: unix:///PATH, https://HOST:PORT or, on this machine, http://127.0.0.1:PORT; several members with commas",
    ).default(defaultEndpoint),
    new Option("--cluster <name>", "a cluster that was bootstrapped from here: flotillactl cluster list"),
    new Option("--ca-file <file>", "the cluster's CA, for https"),
    new Option("--cert-file <file>", "this client's certificate, for https"),
    new Option("--key-file <file>", "this client's private key, for https"),
    new Option(
      "--passphrase-file <file>",
      "the passphrase of that key, and of those that bootstrap keeps (default: asked for where a key is encrypted)",
    ),
    new Option("--token-file <file>", "a token of the API, instead of a certificate"),
    new Option(
      "--request-timeout <seconds>",
      "give one request this long instead of 5 s to connect and 30 s for the answer",
    ).argParser(secondsOf),
    new Option(
      "--stale",
      "list-units, list-unit-files, list-machines: show what the asked member knows, also without a majority, and how old that is",
    ),
    new Option("--tunnel <host[:port]>", "reach the endpoint over SSH, as seen from that host"),
    new Option("--ssh-username <name>", "for SSH (default: as ~/.ssh/config says, else the local one)"),
    new Option("--ssh-timeout <seconds>", "give an SSH connection this long")
      .argParser(secondsOf)
      .default(10),
    new Option("--ssh-identity-file <file>", "a private key for SSH, before those of the agent"),
    new Option("--strict-host-key-checking", "ask before an unknown host is trusted")
      .default(true)
      .hideHelp(),
    new Option("--no-strict-host-key-checking", "trust SSH hosts that are unknown, and do not note them"),
    new Option(
      "--known-hosts-file <file>",
      "hosts that are trusted, read before ~/.ssh/known_hosts; new ones are added to it",
    ),
    new Option("--debug", "say on stderr what is done: requests, answers, connections"),
    ...[
      "--driver <name>",
      "--etcd-key-prefix <prefix>",
      "--etcd-keyfile <file>",
      "--etcd-certfile <file>",
    ].map(deprecated),
    ...["--etcd-cafile <file>", "--experimental-api"].map(deprecated),
  ];
}

/** An option of fleetctl, accepted for old scripts. */
const deprecated = (flags: string) => new Option(flags, "accepted from fleetctl").hideHelp();

function secondsOf(text: string): number {
  const seconds = Number(text);
  if (text.trim() !== "" && seconds > 0 && Number.isFinite(seconds)) return seconds;
  throw new InvalidArgumentError("It takes a number of seconds above 0.");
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
    throw usageError(`${variable}=${text} in the environment: ${error.message}`);
  }
}

/** Prints what replaces fleetctl's options. Values for etcd's key files are used for our options. */
export function withoutDeprecated(options: GlobalOptions): GlobalOptions {
  const { driver, etcdKeyPrefix, etcdKeyfile, etcdCertfile, etcdCafile, experimentalApi } = options;
  const note = (flag: string, instead: string) => tell(`Note: ${flag} has no effect any more: ${instead}`);
  if (driver !== undefined && driver.toUpperCase() !== "API")
    note(`--driver=${driver}`, "there is no etcd; --endpoint names a flotillad, or several with commas.");
  if (etcdKeyPrefix !== undefined)
    note(
      "--etcd-key-prefix",
      "there is no etcd; every cluster has members of its own, which --endpoint names.",
    );
  if (experimentalApi !== undefined) note("--experimental-api", "leave it out.");
  for (const [old, fresh, value] of [
    ["--etcd-keyfile", "--key-file", etcdKeyfile],
    ["--etcd-certfile", "--cert-file", etcdCertfile],
    ["--etcd-cafile", "--ca-file", etcdCafile],
  ])
    if (value !== undefined) tell(`Note: ${old} is taken as ${fresh}: write that instead.`);
  const files = {
    keyFile: options.keyFile ?? etcdKeyfile,
    certFile: options.certFile ?? etcdCertfile,
    caFile: options.caFile ?? etcdCafile,
  };
  const given = Object.fromEntries(Object.entries(files).filter(([, file]) => file !== undefined));
  return { ...options, ...given };
}

// Unit files of any size, in the shapes that make a careless check slow: long lists, many lines, and one long value.

/** For each section, the options that the cluster reads, with their nth value. */
const lists: Record<string, Record<string, (n: number) => string>> = {
  Unit: {
    ...Object.fromEntries(
      ["Requires", "Wants", "After", "Before", "PartOf", "OnFailure"].map((key) => [
        key,
        (n) => `d${n}.service`,
      ]),
    ),
    BindsTo: (n) => `t@${n}.service`,
    RequiresMountsFor: (n) => `/m/${n}`,
    ConditionPathExists: (n) => `/c/${n}`,
    Description: (n) => `http://a:${n}`,
  },
  Service: {
    StateDirectory: (n) => `s${n}`,
    ReadWritePaths: (n) => `/srv/${n}`,
    BindPaths: (n) => `/srv/${n}:/b/${n}`,
    WorkingDirectory: (n) => `/srv/${n}`,
    Environment: (n) => `V${n}=/srv/${n}`,
    EnvironmentFile: (n) => `/etc/${n}`,
    LoadCredential: (n) => `c${n}:/etc/${n}`,
    Sockets: (n) => `s${n}.socket`,
    ExecStartPre: (n) => `/bin/docker run --name c${n} -v /srv/${n}:/v -p ${1 + (n % 65_000)}:80 image ;`,
    ExecStartPost: (n) => `/bin/podman run --cgroups=split --name c${n} -v v${n}:/v${n} -e V=${n} ;`,
    ExecStop: (n) => `/bin/stop${n} ;`,
    ExecReload: (n) => `-v /srv/${n}:/v${n}`,
  },
  Install: { WantedBy: (n) => `w${n}.target`, RequiredBy: (n) => `w${n}.service` },
  "X-Fleet": {
    MachineOf: (n) => `d${n}.service`,
    Conflicts: (n) => `*${n}*.service`,
    Replaces: (n) => `d${n}.service`,
    MachineMetadata: (n) => `k${n}=v`,
  },
  "X-Flotilla": {
    After: (n) => `d${n}.service`,
    Port: (n) => `p${n}:${1 + (n % 65_000)}`,
    Route: (n) => `h${n}.example.org`,
    Upstream: (n) => `u${n}.service`,
    ProxyRoute: (n) => `h${n}.example.org=u${n}.service`,
    Address: (n) => `10.1.${(n >> 8) & 255}.${n & 255}/8`,
    Data: (n) => `/var/lib/d${n}`,
    DataHook: (n) => `before /bin/h${n}`,
    File: (n) => `f${n}`,
    Secret: (n) => `f${n}`,
    Memory: (n) => `${n + 1}M`,
    HealthCheck: (n) => `exec /bin/c${n}`,
    HealthInterval: (n) => `${n + 1}s`,
    Volume: (n) => `v${n}`,
  },
};

/** What a regular expression or a parser may scan again from each position. */
const fillers = [
  " ",
  "a",
  "1",
  "/a",
  "/",
  "\\",
  "[",
  "*a",
  "'",
  ".a",
  "://a:",
  "a=",
  "@",
  "%i",
  " -e",
  "\\\n",
  " ;",
];

/** Lines that are no options, or are the same option again. */
const lines = ["\n", " \n", "#\n", "\r", "[Unit]\n", "[f]\n", "a=\n", "\\\n"];

/** The rest of the unit decides which checks see it. */
const bases = {
  plain: "[Service]\nExecStart=/bin/app\n",
  routed: "[Service]\nExecStart=/bin/app\n[X-Flotilla]\nExclusive=yes\nPort=http:80\nRoute=example.org\n",
  container:
    "[X-Container]\nImage=app\n[Service]\nExecStart=/usr/bin/podman run --name app --cgroups=split app\n",
  global: "[Service]\nExecStart=/bin/app\n[X-Fleet]\nGlobal=yes\n",
};

function repeat(piece: (n: number) => string, length: number): string {
  let text = "";
  for (let n = 0; text.length + piece(n).length <= length; n++) text += piece(n);
  return text;
}

export interface Shape {
  readonly title: string;
  /** Returns about so many characters. */
  body(length: number): string;
}

const options = Object.entries(lists).flatMap(([section, keys]) =>
  Object.entries(keys).map(([key, item]) => ({ head: `[${section}]\n`, key, item })),
);

export const listShapes: Shape[] = options.flatMap(({ head, key, item }) => [
  { title: `a list in ${key}=`, body: (length) => `${head}${key}=${repeat((n) => `${item(n)} `, length)}\n` },
  { title: `many ${key}=`, body: (length) => head + repeat((n) => `${key}=${item(n)}\n`, length) },
]);

export const valueShapes: Shape[] = options.flatMap(({ head, key, item }) =>
  fillers.map((filler) => ({
    title: `${JSON.stringify(filler)} in ${key}=`,
    body: (length) => `${head}${key}=${item(0).replace(/ ;$/, " ")}${repeat(() => filler, length)}x\n`,
  })),
);

export const lineShapes: Shape[] = lines.map((line) => ({
  title: `lines of ${JSON.stringify(line)}`,
  body: (length) => `${repeat(() => line, length)}x=1\n`,
}));

export const baseNames = Object.keys(bases);

export const unitOf = (base: string, shape: Shape, length: number): string =>
  bases[base] + shape.body(length - bases[base].length - 200);

// For each option: a unit in which it is valid, two values, and for a keyed option a value with the key of the first.
// A feature has the samples of its options in a file of the same name.

export const service = (lines = "", name = "a.service") => ({
  name,
  head: `[Service]\nExecStart=/bin/true\n[X-Flotilla]\n${lines}`,
});

export const plain = service();
export const times = ["10s", "20s"];
export const flags = ["yes", "no"];
const instance = service("", "a@1.service");

export const samples = {
  Exclusive: [plain, ...flags],
  FailoverDelay: [plain, ...times],
  After: [plain, "b.service", "c.service"],
  MaxPerMachine: [instance, "1", "2"],
  SpreadBy: [instance, "zone", "rack"],
  Memory: [plain, "1G", "2G"],
  CPU: [plain, "1", "2"],
  File: [plain, "a", "b", "a:0644"],
  Secret: [plain, "a", "b", "a"],
  ReloadOnChange: [service("[Service]\nExecReload=/bin/true\n[X-Flotilla]\n"), ...flags],
  Port: [plain, "dns:53", "dns:53/udp", "DNS:54/tcp"],
  OnFailure: [plain, "stay", "move"],
  OnFailureLimit: [plain, "1", "2"],
  Sticky: [plain, ...flags],
};

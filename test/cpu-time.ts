/** The CPU time that this process has used, in milliseconds. Unlike elapsed time, it does not grow with the host's load. */
export function cpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

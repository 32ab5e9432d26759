import type { Machine } from "../rig/rig.ts";

// nfs-ganesha, a real NFS server in user space. What it exports must not lie on overlayfs.

const CONFIGURATION = (
  path: string,
  as: string,
) => `NFS_CORE_PARAM { Protocols = 3, 4; mount_path_pseudo = true; }
EXPORT { Export_Id = 1; Path = ${path}; Pseudo = ${as}; Access_Type = RW; Squash = No_Root_Squash; SecType = sys;
  FSAL { Name = VFS; } }
`;

/** The machine exports its directory `path` as the directory `as` of a server with the address `at`. */
export async function exportDirectory(
  machine: Machine,
  { path, as, at }: { readonly path: string; readonly as: string; readonly at: string },
): Promise<void> {
  const script = `ip address replace "$1/32" dev lo; printf %s "$2" >/etc/ganesha/ganesha.conf
    systemctl start rpcbind.service nfs-ganesha.service`;
  await machine.exec("bash", "-ec", script, "export", at, CONFIGURATION(path, as));
}

/** It registers its programs some time after it has started. */
export async function isNasUp(machine: Machine): Promise<boolean> {
  const programs = await machine.exec("rpcinfo", "-p");
  return ["100003", "100005"].every((program) => programs.includes(program));
}

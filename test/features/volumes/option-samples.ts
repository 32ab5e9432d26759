const mount = (lines = "") => ({
  name: "mnt.mount",
  head: `[Mount]\nWhat=/dev/sdb\nWhere=/mnt\n[X-Flotilla]\n${lines}`,
});

export const samples = {
  Access: [mount(), "local", "exclusive"],
  Driver: [mount("Volume=v\n"), "loop", "ebs"],
  Volume: [mount("Driver=loop\n"), "v", "w"],
  VolumeSize: [mount("Driver=loop\nVolume=v\n"), "1G", "2G"],
  DriverTimeout: [mount("Driver=loop\nVolume=v\n"), "10", "20"],
};

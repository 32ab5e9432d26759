import { FlotillaError } from "../../../util/error.ts";
import { shellScript } from "../../../util/shell-script.ts";
import { filesDirectory } from "../../lease/paths.ts";
import { runScript } from "../script.ts";
import type { Connection } from "../ssh/ssh.ts";
import { batchLimitMs, type Files, fileBytesMax, fileModeDefault } from "./files.ts";

/**
 * Reads "MODE SIZE PATH" and SIZE bytes, repeated, then "end". Nothing is renamed before "end", so a stream that is cut off
 * changes nothing.
 */
const writeScript = shellScript("core/machine/files/write.sh").trimEnd();

const removeScript = shellScript("core/machine/files/remove.sh", {
  FILES_DIRECTORY: filesDirectory,
}).trimEnd();

/** Prints for each existing file its path and a line of base64. One byte more than allowed shows that a file is too long. */
const readScript = shellScript("core/machine/files/read.sh", { READ_BYTES: fileBytesMax + 1 }).trimEnd();

const outputBytesMax = 32 * 2 ** 20;

/** Files for a user who needs sudo to become root: one command for each batch, with the same promises as over SFTP. */
export function sudoFiles(connection: Connection): Files {
  const { at } = connection;
  const run = async (text: string, stdin: Buffer) => {
    const { stdout } = await runScript(connection, {
      shell: "bash",
      text,
      name: "flotilla-files",
      stdin,
      limitMs: batchLimitMs,
      outputBytesMax,
      failure: { code: "file-failed", message: (stderr) => stderr || "the file operation failed" },
    });
    return stdout;
  };
  const lines = (paths: readonly string[]) => Buffer.from(paths.map((path) => `${path}\n`).join(""));
  return {
    write: async (files) => {
      // sync needs at least one name.
      if (files.length === 0) return;
      const parts = files.map(({ path, text, mode = fileModeDefault }) => {
        const bytes = Buffer.from(text, "utf8");
        return Buffer.concat([Buffer.from(`${mode.toString(8)} ${bytes.length} ${path}\n`), bytes]);
      });
      await run(writeScript, Buffer.concat([...parts, Buffer.from("end 0 end\n")]));
    },
    remove: async (paths) => void (await run(removeScript, lines(paths))),
    read: async (paths) => {
      const output = (await run(readScript, lines(paths))).split("\n");
      const texts = new Map<string, string>();
      for (let index = 0; index + 1 < output.length; index += 2) {
        const bytes = Buffer.from(output[index + 1] ?? "", "base64");
        if (bytes.length > fileBytesMax)
          throw new FlotillaError(
            "file-failed",
            `${output[index]}: the file is larger than ${fileBytesMax} bytes`,
            { at },
          );
        texts.set(output[index] ?? "", bytes.toString("utf8"));
      }
      return texts;
    },
  };
}

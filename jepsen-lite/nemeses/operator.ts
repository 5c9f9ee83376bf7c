/** Formats the results of faults that use the CLI. */

/** The output of a command in one line: standard error if the command failed. */
export function answerOf({ code, stdout, stderr }: { code: number; stdout: string; stderr: string }): string {
  const output = (code === 0 ? stdout : stderr).trim().replace(/\s+/g, ' ')
  return code === 0 ? output : `exit code ${code}: ${output}`
}

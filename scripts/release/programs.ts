/** Runs the programs that a release needs. */
import { spawnSync } from 'node:child_process'

/** Ends the release script with this message, and without a stack trace. */
export class ReleaseError extends Error {}

/** Returns the program's standard output. Its other output is shown only if it fails. */
export function run(cwd: string, program: string, ...args: string[]): string {
  const { status, error, stdout, stderr } = spawnSync(program, args, { cwd, encoding: 'utf8', maxBuffer: 2 ** 28 })
  if (status === 0) return stdout.trimEnd()
  throw new ReleaseError(`'${program} ${args.join(' ')}' failed in ${cwd}:\n${error?.message ?? stdout + stderr}`)
}

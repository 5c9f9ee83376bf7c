/**
 * Runs the system's network tools, which read their commands from standard input: `ip -batch -`, `nft -f -`. All of
 * them need root.
 */
import { execFile, execFileSync } from 'node:child_process'
import { promisify } from 'node:util'

const run = promisify(execFile)

/** Where iproute2 keeps the names of namespaces. */
const NAMES = '/var/run/netns'

/** None of these commands blocks, so one that takes longer than this is hung. */
const COMMAND_MS_MAX = 20_000

/** Resolves with the standard output. Rejects with the command's error message. */
export async function runTool(command: readonly string[], input = ''): Promise<string> {
  const [program, ...args] = command as [string, ...string[]]
  const running = run(program, args, { timeout: COMMAND_MS_MAX })
  // The command may fail before it has read its whole input. Its exit then explains more than the write error.
  running.child.stdin?.once('error', () => {})
  running.child.stdin?.end(input)
  const { stdout } = await running
  return stdout
}

/** Runs a system command synchronously and ignores its errors, for the cleanup of a process that is about to exit. */
export function runToolSync(command: readonly string[], input: string): void {
  const [program, ...args] = command as [string, ...string[]]
  try {
    execFileSync(program, args, { input, stdio: ['pipe', 'ignore', 'ignore'], timeout: COMMAND_MS_MAX })
  } catch {
    // Ignore the error, since the next test run removes any leftover namespaces.
  }
}

/**
 * A command prefix that runs a command in the namespace. `nsenter` replaces itself with that command, so there is no
 * process in between.
 */
export function inside(namespace: string): readonly string[] {
  return ['nsenter', `--net=${NAMES}/${namespace}`, '--']
}

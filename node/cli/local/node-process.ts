/**
 * One `meshmq start` process as a child of `meshmq dev`. Prefixes its output lines with the node's id, and reports its
 * exit.
 *
 * The child has its own process group, so that Ctrl-C in the terminal reaches it only once, through this process. The
 * IPC channel carries the request to stop, and lets the child detect that this process has died without one.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'

/**
 * How long a child node may take for its graceful stop (transferring leadership and draining clients). After that it
 * counts as hung, and is killed.
 */
const STOP_TIMEOUT_MS = 15_000

/** Set in the environment of the nodes of `meshmq dev`. */
export const DEV_CHILD_VARIABLE = 'MESHMQ_DEV_CHILD'

export class NodeProcess {
  readonly id: string
  readonly ended: Promise<string>
  /** A human-readable description of the exit; undefined while the process runs. */
  exitReason: string | undefined
  readonly #child: ChildProcess

  constructor(id: string, args: readonly string[]) {
    this.id = id
    this.#child = spawn(process.execPath, [...process.execArgv, process.argv[1]!, ...args], {
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
      env: { ...process.env, [DEV_CHILD_VARIABLE]: '1', MESHMQ_BOOTSTRAP_AT_ONCE: '1' },
      detached: true,
      windowsHide: true,
    })
    createInterface(this.#child.stdout!).on('line', (line) => process.stdout.write(`${id} | ${line}\n`))
    createInterface(this.#child.stderr!).on('line', (line) => process.stderr.write(`${id} | ${line}\n`))
    this.ended = new Promise((resolve) => {
      const end = (exitReason: string) => {
        this.exitReason ??= exitReason
        resolve(this.exitReason)
      }
      this.#child.once('error', (error) => end(`could not be started (${error.message})`))
      // Wait for the child's 'close' event, since its 'exit' event may come before its last line of output.
      this.#child.once('close', (code, signal) =>
        end(signal === null ? `ended with exit code ${code}` : `ended by ${signal}`),
      )
    })
  }

  get pid(): number | undefined {
    return this.#child.pid
  }

  /** Stops the process. Resolves after its exit, with the node's id if it had to be killed. */
  async stop(): Promise<string | undefined> {
    if (this.exitReason !== undefined) return undefined
    let killed = false
    const timer = setTimeout(() => {
      killed = true
      this.#child.kill('SIGKILL')
    }, STOP_TIMEOUT_MS)
    // On Windows, every signal would kill the node. The message fails only if the node is ending already.
    this.#child.send('shutdown', () => {})
    await this.ended
    clearTimeout(timer)
    return killed ? this.id : undefined
  }
}

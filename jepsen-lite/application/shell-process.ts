/**
 * Runs a user's command in the system's shell. The command gets a process group of its own, so that Ctrl-C reaches only
 * the runner, and so that everything which the command has started ends with it.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import process from 'node:process'
import type { Readable } from 'node:stream'

/**
 * Runs the command `$1`. A subshell reads descriptor 3, which closes when the runner dies, and then kills the group. The
 * subshell also keeps the group's id in use, so that a signal for the group cannot reach other processes.
 */
const SUPERVISOR = `(trap '' TERM INT HUP; read _ <&3; kill -s KILL 0) >/dev/null 2>&1 & exec /bin/sh -c "$1" 3<&-`
/** How long a command may take to end after SIGTERM. */
const STOP_MS = 10_000
/** How long the last output may take. A daemon that has left the group could keep the pipes open forever. */
const OUTPUT_MS = 1_000

export interface Ending {
  /** Undefined after a signal, or if the shell could not start. */
  readonly code: number | undefined
  /** For example `exit code 1` or `SIGKILL`. */
  readonly how: string
}

export class ShellProcess {
  /** Resolves when the command has ended and its output has been read. Never rejects. */
  readonly ended: Promise<Ending>
  readonly #child: ChildProcess
  readonly #atExit = () => this.kill()
  #isStopping = false
  #isKilled = false

  /** `read` is called with standard output, and with standard error. */
  constructor(command: string, env: NodeJS.ProcessEnv, read: (output: Readable) => void) {
    const child =
      process.platform === 'win32'
        ? spawn(command, { env, shell: true, windowsHide: true, stdio: ['ignore', 'pipe', 'pipe'] })
        : spawn('/bin/sh', ['-c', SUPERVISOR, 'sh', command], {
            env,
            detached: true,
            stdio: ['ignore', 'pipe', 'pipe', 'pipe'],
          })
    this.#child = child
    process.setMaxListeners(process.getMaxListeners() + 1).once('exit', this.#atExit)
    const outputs = [child.stdout, child.stderr].filter((output) => output != null)
    const closed = Promise.all(outputs.map((output) => new Promise((resolve) => output.once('close', resolve))))
    for (const output of outputs) read(output)
    this.ended = this.#end(closed)
  }

  /** Sends SIGTERM to all processes of the command, and kills those that do not end. */
  async stop(): Promise<void> {
    this.#isStopping = true
    if (process.platform === 'win32') this.kill()
    else this.#signal('SIGTERM')
    const timer = setTimeout(() => this.kill(), STOP_MS)
    await this.ended
    clearTimeout(timer)
  }

  /** Kills all processes of the command. */
  kill(): void {
    if (this.#isKilled) return
    const { pid, exitCode, stdio } = this.#child
    if (process.platform !== 'win32') this.#signal('SIGKILL')
    else if (pid !== undefined && exitCode === null) {
      spawnSync('taskkill', ['/pid', String(pid), '/t', '/f'], { windowsHide: true })
      this.#child.kill()
    }
    this.#isKilled = true
    setTimeout(() => {
      for (const stream of stdio ?? []) stream?.destroy()
    }, OUTPUT_MS).unref()
  }

  async #end(closed: Promise<unknown>): Promise<Ending> {
    const ending = await new Promise<Ending>((resolve) => {
      this.#child.on('error', ({ message }) => resolve({ code: undefined, how: `an error: ${message}` }))
      this.#child.once('exit', (code, signal) =>
        resolve({ code: code ?? undefined, how: signal ?? `exit code ${code}` }),
      )
    })
    // SIGTERM ends the shell at once, while the program that it has started may still be shutting down.
    if (this.#isStopping) await closed
    this.kill()
    await closed
    process.off('exit', this.#atExit).setMaxListeners(process.getMaxListeners() - 1)
    return ending
  }

  #signal(signal: NodeJS.Signals): void {
    const { pid } = this.#child
    if (pid === undefined || this.#isKilled) return
    try {
      process.kill(-pid, signal)
    } catch {
      // The command has killed its own group.
    }
  }
}

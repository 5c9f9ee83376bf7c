/**
 * The user's application in a run: the commands of `--run`, which are restarted as a supervisor would restart them, and
 * the command of `--check`, whose exit code is the verdict.
 */
import { setMaxListeners } from 'node:events'
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ApplicationSettings, CommandRecord } from '../run/result.ts'
import type { CheckResult } from '../workload.ts'
import { Output } from './output.ts'
import { type Ending, ShellProcess } from './shell-process.ts'

const RESTART_MS = 1_000
const CHECK_MS_MAX = 300_000
/** With these exit codes a shell, or cmd.exe, says that it could not find or execute a program. */
const NOT_RUN = [126, 127, 9009]

export interface ApplicationOptions extends ApplicationSettings {
  /** The folder for the files with the commands' output. */
  readonly folder: string
  readonly env: NodeJS.ProcessEnv
  /** Returns the nanoseconds since the run began. */
  readonly now: () => number
  /** Called with a sentence when a command of `--run` has failed by itself. */
  readonly onFailure: (what: string) => void
}

export class Application {
  readonly #options: ApplicationOptions
  readonly #commands: readonly Command[]
  readonly #check: Command
  readonly #stop = new AbortController()
  readonly #supervised: Promise<unknown>

  /** Starts the commands of `--run`. */
  constructor(options: ApplicationOptions) {
    this.#options = options
    this.#commands = options.run.map((text, i) => new Command(`run-${i + 1}`, text, options))
    this.#check = new Command('check', options.check, options)
    setMaxListeners(0, this.#stop.signal)
    this.#supervised = Promise.all(this.#commands.map((command) => this.#supervise(command)))
  }

  /** The commands of `--run`, and then the check. */
  get records(): CommandRecord[] {
    return [...this.#commands, this.#check].map((command) => command.record)
  }

  /**
   * Kills all running commands that were never killed, so that a short run spares none. After that the commands take
   * turns. Resolves with the number of killed commands.
   */
  async kill(): Promise<number> {
    const running = this.#commands.filter(({ isRunning }) => isRunning).sort((a, b) => a.kills - b.kills)
    const victims = running.filter(({ kills }, i) => i === 0 || kills === 0)
    await Promise.all(victims.map((victim) => victim.kill()))
    return victims.length
  }

  /** Runs the check, while the other commands go on. A check that could not run to its end decides nothing. */
  async check(stopped: AbortSignal): Promise<CheckResult> {
    const late = AbortSignal.timeout(CHECK_MS_MAX)
    const stop = () => void this.#check.stop()
    for (const signal of [stopped, late]) signal.addEventListener('abort', stop)
    const ending = await this.#check.run()
    for (const signal of [stopped, late]) signal.removeEventListener('abort', stop)
    const none = { anomalies: [], counts: {} }
    if (ending === undefined) {
      const reason = stopped.aborted ? 'the check was interrupted' : `the check did not end in ${CHECK_MS_MAX / 1000} s`
      return { ...none, valid: 'unknown', reason }
    }
    if (ending.code === 0) return { ...none, valid: true }
    const message = `the check ended with ${ending.how}`
    if (ending.code === undefined || NOT_RUN.includes(ending.code))
      return { ...none, valid: 'unknown', reason: message }
    return { ...none, valid: false, anomalies: [{ type: 'failed', message, events: [] }] }
  }

  /** Resolves when all processes of the commands have ended. */
  async stop(): Promise<void> {
    this.#stop.abort()
    await Promise.all([this.#supervised, ...this.#commands.map((command) => command.stop())])
  }

  async #supervise(command: Command): Promise<void> {
    const { signal } = this.#stop
    while (!signal.aborted) {
      const ending = await command.run()
      if (ending?.code === 0) return
      if (ending !== undefined) this.#options.onFailure(`${command.name} ended with ${ending.how}`)
      await sleep(RESTART_MS, undefined, { signal }).catch(() => {})
    }
  }
}

/** One command, with one process at a time. */
class Command {
  readonly name: string
  kills = 0
  readonly #text: string
  readonly #env: NodeJS.ProcessEnv
  readonly #output: Output
  #process: ShellProcess | undefined
  #isEndWanted = false
  #starts = 0
  #failures = 0

  constructor(name: string, text: string, { env, folder, now }: ApplicationOptions) {
    this.name = name
    this.#text = text
    this.#env = env
    this.#output = new Output(path.join(folder, `${name}.log`), now)
  }

  get isRunning(): boolean {
    return this.#process !== undefined && !this.#isEndWanted
  }

  get record(): CommandRecord {
    const counts = { starts: this.#starts, kills: this.kills, failures: this.#failures }
    return { name: this.name, command: this.#text, ...counts, lines: this.#output.lines }
  }

  /** Resolves when the process has ended: with undefined if it was killed or stopped. */
  async run(): Promise<Ending | undefined> {
    this.#starts++
    this.#isEndWanted = false
    this.#output.note('started')
    this.#process = new ShellProcess(this.#text, this.#env, (output) => this.#output.read(output))
    const ending = await this.#process.ended
    this.#process = undefined
    if (this.#isEndWanted) return undefined
    if (ending.code !== 0) this.#failures++
    this.#output.note(`ended with ${ending.how}`)
    return ending
  }

  async kill(): Promise<void> {
    this.kills++
    const killed = this.#ending('killed by a fault')
    killed?.kill()
    await killed?.ended
  }

  async stop(): Promise<void> {
    await this.#ending('asked to stop')?.stop()
  }

  #ending(why: string): ShellProcess | undefined {
    if (this.isRunning) this.#output.note(why)
    this.#isEndWanted = true
    return this.#process
  }
}

/**
 * One node of the cluster. It runs `meshmq start`, or a service that embeds it, with its own configuration file, and
 * starts again each time that a fault has ended it. Its output goes to a file.
 *
 * Invariants: only one process runs at a time, and the node is not started while `whileDown` works on its files.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { appendFileSync, closeSync, openSync, readSync, statSync } from 'node:fs'
import type { ExpectedEnd, OwnEndings } from '../nemesis.ts'
import { dyingWithParent } from './parent-death.ts'

/** A stop that takes longer than this is hung. */
const STOP_MS_MAX = 20_000
/** Time limit for a node whose disk has failed to print the reason and close its sockets. */
const OWN_END_MS_MAX = 20_000
const TICK_MS = 50

/** The length of the end of a node's output that a crash report shows. */
const TAIL_BYTES = 16 * 1024

export interface NodeProcessOptions {
  readonly id: string
  /** The CLI's JavaScript file. */
  readonly bin: string
  /** Path of the node's configuration. */
  readonly config: string
  /** Path of the file that collects the node's output. */
  readonly log: string
  /** Arguments for Node.js, placed before `bin`. `env` adds to the environment of this process. */
  readonly nodeArgs: readonly string[]
  readonly env: Readonly<Record<string, string>>
  /** The command prefix, such as `nsenter`, that execs the node's command. May be empty. */
  readonly runBy: readonly string[]
  /** Milliseconds that a node has to exit after a fatal disk error. */
  readonly ownEndMs?: number
  /** Called right before the node starts. */
  readonly onStart: () => void
  /** Called when the node has ended, for any reason. */
  readonly onExit: () => void
  /** Called when the node's exit, or its failure to exit, is an anomaly: with a description and its last output. */
  readonly onAnomaly: (anomaly: ExitAnomaly, how: string, output: string) => void
}

/**
 * `crashed`: the node exited unrequested, or with an error. `survived`: it kept running when it should have exited.
 */
export type ExitAnomaly = 'crashed' | 'survived'

interface Incarnation {
  readonly child: ChildProcess
  /** Where the output of this process begins in the file. */
  readonly logFrom: number
  /** Faults that may make the node exit. */
  readonly expectations: Set<Expectation>
  /** Whether the harness has stopped or killed this process. */
  isExitRequested: boolean
}

interface Expectation {
  readonly endings: OwnEndings
  count: number
}

interface Ending {
  readonly code: number | null
  readonly signal: NodeJS.Signals | null
}

export class NodeProcess {
  readonly id: string
  readonly #options: NodeProcessOptions
  #incarnation: Incarnation | undefined
  /** The exits that active faults allow. They also apply after the node is restarted. */
  readonly #expectations = new Set<Expectation>()
  #isAbandoned = false
  #pauses = 0
  /** The pending work on the node or its files, for which the next start must wait. */
  #busy: Promise<unknown> = Promise.resolve()

  constructor(options: NodeProcessOptions) {
    this.id = options.id
    this.#options = options
  }

  /** Whether the process exists. A paused node counts as running. */
  get running(): boolean {
    return this.#incarnation !== undefined
  }

  get paused(): boolean {
    return this.#pauses > 0
  }

  /** The process, while the node runs. */
  get child(): ChildProcess | undefined {
    return this.#incarnation?.child
  }

  /**
   * Starts the node unless it is running, after any `whileDown` has finished. Resolves with true if it was started.
   */
  start(): Promise<boolean> {
    return this.#exclusive(async () => {
      if (this.#incarnation !== undefined || this.#isAbandoned) return false
      this.#spawn()
      return true
    })
  }

  /** Sends SIGKILL. Resolves when the process is gone, with true if it ran. */
  async kill(): Promise<boolean> {
    const gone = this.#kill()
    // The process holds its port and directory until it is gone, so the next start must wait.
    void this.#exclusive(() => gone)
    return gone
  }

  /**
   * Sends SIGTERM. Resolves when the process is gone, with true if it ran. A node that hangs is killed and counts as
   * crashed.
   */
  async stop(): Promise<boolean> {
    const incarnation = this.#incarnation
    if (incarnation === undefined) return false
    this.#note('asked by the harness to stop')
    incarnation.isExitRequested = true
    // On Windows, SIGTERM would kill the node. The message fails only if the node is ending already.
    if (process.platform === 'win32') incarnation.child.send('shutdown', () => {})
    else incarnation.child.kill('SIGTERM')
    if (!(await this.#endsWithin(incarnation, STOP_MS_MAX))) {
      this.#reportAnomaly('crashed', `did not stop within ${STOP_MS_MAX} ms of SIGTERM`, incarnation)
      return true
    }
    const ending = endingOf(incarnation.child)
    // SIGTERM: the process had not installed its signal handler yet. SIGKILL: another fault killed it.
    const isGraceful = ending.code === 0 || ending.signal === 'SIGTERM' || ending.signal === 'SIGKILL'
    if (isGraceful || this.#isExpected(incarnation, ending)) return true
    this.#reportAnomaly('crashed', `ended with ${textOf(ending)} after it was asked to stop`, incarnation)
    return true
  }

  /** Allows the node to exit in one of these ways, in this process and in later ones. */
  expectEnd(endings: OwnEndings): ExpectedEnd {
    const expectation = { endings, count: 0 }
    this.#expectations.add(expectation)
    this.#incarnation?.expectations.add(expectation)
    return {
      get count() {
        return expectation.count
      },
      over: () => {
        this.#expectations.delete(expectation)
        this.#incarnation?.expectations.delete(expectation)
      },
      overAfterThisProcess: () => void this.#expectations.delete(expectation),
    }
  }

  /** Requires the node to exit now. Resolves when it is gone. A node that keeps running is killed and reported. */
  async mustEnd(): Promise<void> {
    const { ownEndMs = OWN_END_MS_MAX } = this.#options
    const incarnation = this.#incarnation
    if (incarnation === undefined || (await this.#endsWithin(incarnation, ownEndMs))) return
    this.#reportAnomaly(
      'survived',
      `kept running for ${ownEndMs} ms after a write or a sync of its log had failed`,
      incarnation,
    )
  }

  /** Pauses are counted: the node runs again after as many calls of `resume`. A start ends all pauses. */
  pause(): void {
    if (this.#incarnation === undefined) return
    this.#pauses++
    this.#incarnation.child.kill('SIGSTOP')
  }

  resume(): void {
    if (this.#pauses === 0) return
    this.#pauses--
    if (this.#pauses === 0) this.#incarnation?.child.kill('SIGCONT')
  }

  /**
   * Kills the node if it runs, then works on its files. Starts wait until the work is done. Earlier queued work may
   * still start the node, so the kill happens only when this work begins.
   */
  whileDown<T>(work: (ran: boolean) => Promise<T>): Promise<T> {
    return this.#exclusive(async () => work(await this.#kill()))
  }

  /** The end of the node's output, which may include that of earlier processes. */
  tail(): string {
    return this.#output(0)
  }

  /** Kills the node at once and permanently, without waiting. */
  abandon(): void {
    this.#isAbandoned = true
    if (this.#incarnation === undefined) return
    this.#incarnation.isExitRequested = true
    this.#incarnation.child.kill('SIGKILL')
  }

  async #kill(): Promise<boolean> {
    const incarnation = this.#incarnation
    if (incarnation === undefined) return false
    this.#note('killed by the harness')
    this.#incarnation = undefined
    this.#pauses = 0
    incarnation.child.kill('SIGKILL')
    await exitOf(incarnation.child)
    // The process had already exited, and the exit event had not arrived yet.
    const { exitCode, signalCode } = incarnation.child
    if (exitCode !== null || (signalCode !== null && signalCode !== 'SIGKILL')) this.#checkExit(incarnation)
    return true
  }

  /**
   * Whether the process ends within this time. Otherwise it is killed. A paused process cannot end, so pauses do not
   * count.
   */
  async #endsWithin(incarnation: Incarnation, ms: number): Promise<boolean> {
    let leftMs = ms
    const clock = setInterval(() => {
      if (!this.paused) leftMs -= TICK_MS
      if (leftMs > 0) return
      incarnation.isExitRequested = true
      incarnation.child.kill('SIGKILL')
    }, TICK_MS)
    await exitOf(incarnation.child)
    clearInterval(clock)
    return leftMs > 0
  }

  #exclusive<T>(work: () => Promise<T>): Promise<T> {
    const done = this.#busy.then(work)
    this.#busy = done.catch(() => {})
    return done
  }

  #spawn(): void {
    const { bin, config, env, log, nodeArgs, runBy } = this.#options
    this.#options.onStart()
    const output = openSync(log, 'a')
    const command = [...dyingWithParent(), ...runBy, process.execPath, ...nodeArgs, bin, 'start', '--config', config]
    const [program, ...args] = command as [string, ...string[]]
    // A node exits when the IPC channel closes, unless it is paused. It has its own process group, so that Ctrl-C
    // reaches only the harness.
    const child = spawn(program, args, {
      stdio: ['ignore', output, output, 'ipc'],
      env: { ...process.env, MESHMQ_BOOTSTRAP_AT_ONCE: '1', ...env },
      detached: true,
      windowsHide: true,
    })
    closeSync(output)
    this.#note(`started by the harness as process ${child.pid}`)
    const incarnation = {
      child,
      logFrom: statSync(log).size,
      expectations: new Set(this.#expectations),
      isExitRequested: false,
    }
    this.#incarnation = incarnation
    this.#pauses = 0
    child.once('exit', () => this.#ended(incarnation))
    child.once('error', (error) => this.#ended(incarnation, `an error: ${error.message}`))
  }

  #ended(incarnation: Incarnation, error?: string): void {
    this.#options.onExit()
    // `kill` has already handled the exit of this process.
    if (this.#incarnation !== incarnation) return
    this.#incarnation = undefined
    this.#pauses = 0
    this.#checkExit(incarnation, error)
  }

  #checkExit(incarnation: Incarnation, how = textOf(endingOf(incarnation.child))): void {
    if (incarnation.isExitRequested || this.#isExpected(incarnation, endingOf(incarnation.child))) return
    this.#reportAnomaly('crashed', `ended by itself with ${how}`, incarnation)
  }

  /** Whether a fault explains this exit. For exit code 1, the error code that the node printed last decides. */
  #isExpected(incarnation: Incarnation, { code, signal }: Ending): boolean {
    const errorCode = [...this.#output(incarnation.logFrom).matchAll(/^meshmq: (\w+): /gm)].at(-1)?.[1]
    const fitting = [...incarnation.expectations].filter(({ endings: { codes, signals = [] } }) =>
      signal === null ? code === 1 && errorCode !== undefined && codes.includes(errorCode) : signals.includes(signal),
    )
    for (const expectation of fitting) expectation.count++
    return fitting.length > 0
  }

  #reportAnomaly(anomaly: ExitAnomaly, how: string, { logFrom }: Incarnation): void {
    const output = this.#output(logFrom)
    this.#note(how)
    this.#options.onAnomaly(anomaly, how, output)
  }

  /** Returns the node's log output from the byte offset `from` on, limited to the last `TAIL_BYTES`. */
  #output(from: number): string {
    const { log } = this.#options
    const { size } = statSync(log)
    const bytes = Buffer.alloc(Math.min(size - from, TAIL_BYTES))
    const file = openSync(log, 'r')
    try {
      readSync(file, bytes, 0, bytes.length, size - bytes.length)
    } finally {
      closeSync(file)
    }
    return bytes.toString()
  }

  #note(what: string): void {
    appendFileSync(this.#options.log, `--- ${new Date().toISOString()} ${this.id} ${what}\n`)
  }
}

async function exitOf(child: ChildProcess): Promise<void> {
  // A process without a pid never started.
  const isOver = child.exitCode !== null || child.signalCode !== null || child.pid === undefined
  if (!isOver) await once(child, 'exit')
}

function endingOf({ exitCode, signalCode }: ChildProcess): Ending {
  return { code: exitCode, signal: signalCode }
}

function textOf({ code, signal }: Ending): string {
  return signal ?? `exit code ${code}`
}

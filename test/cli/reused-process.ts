/**
 * Runs commands in child processes that the tests of a file share (command-runner.js). Starting Node and loading the
 * bundle takes about ten times the CPU time of a typical command.
 */
import { type ChildProcess, fork } from 'node:child_process'
import { once } from 'node:events'
import { text } from 'node:stream/consumers'
import { perFile } from '../support/per-file.ts'

export interface CliResult {
  readonly code: number | null
  readonly stdout: string
  readonly stderr: string
}

export interface CliCommand {
  readonly args: readonly string[]
  readonly environment: NodeJS.ProcessEnv
  readonly input: string | Uint8Array
  /** This stream claims to be a terminal with 80 columns. */
  readonly terminal: 'stdin' | 'stdout' | undefined
}

class Runner {
  isIdle = true
  readonly #child: ChildProcess
  /** Resolves when the process is gone, with the output that bypassed the commands' streams, such as an uncaught error. */
  readonly #ended: Promise<string>

  constructor(program: string) {
    this.#child = fork(new URL('./command-runner.js', import.meta.url), [program], {
      env: {},
      execArgv: [],
      serialization: 'advanced',
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
    })
    const output = [text(this.#child.stdout!), text(this.#child.stderr!)]
    this.#ended = once(this.#child, 'exit').then(async () => (await Promise.all(output)).join(''))
  }

  async run(command: CliCommand): Promise<CliResult> {
    this.isIdle = false
    this.#child.send(command)
    const outcome = await Promise.race([once(this.#child, 'message'), this.#ended])
    if (typeof outcome === 'string') throw new Error(`meshmq ${command.args.join(' ')} ended its process: ${outcome}`)
    this.isIdle = true
    return outcome[0]
  }

  /** Rejects if there was output that no test has seen. */
  async close(): Promise<void> {
    this.#child.kill('SIGKILL')
    const output = await this.#ended
    if (output !== '') throw new Error(`a process that ran commands has printed: ${output}`)
  }
}

const runners = perFile<Runner[]>(
  () => [],
  (all) => Promise.all(all.map((runner) => runner.close())),
)

/** Concurrent commands run in different processes. */
export function runInReusedProcess(program: string, command: CliCommand): Promise<CliResult> {
  if (!runners().some(({ isIdle }) => isIdle)) runners().push(new Runner(program))
  return runners()
    .find(({ isIdle }) => isIdle)!
    .run(command)
}

/** Runs the command line in child processes, from the bundle that global-setup.ts makes. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { inject } from 'vitest'
import { perFile } from '../support/per-file.ts'
import { type CliCommand, type CliResult, runInReusedProcess } from './reused-process.ts'

export type { CliResult }

const configHome = perFile(
  () => mkdtempSync(path.join(os.tmpdir(), 'meshmq-cli-')),
  (folder) => rmSync(folder, { recursive: true, force: true }),
)

/** The program to start with Node. */
export const program = inject('cliProgram')

function environmentWith(variables: Readonly<Record<string, string>> = {}): NodeJS.ProcessEnv {
  // XDG_CONFIG_HOME hides the developer's own saved contexts.
  const { HOME, MESHMQ_BOOTSTRAP_AT_ONCE, PATH } = process.env
  return { PATH, HOME, MESHMQ_BOOTSTRAP_AT_ONCE, XDG_CONFIG_HOME: configHome(), ...variables }
}

/** A command in a process of its own, as users run it. */
export class CliProcess {
  readonly child: ChildProcess
  stdout = ''
  stderr = ''

  constructor(args: readonly string[], environment: Readonly<Record<string, string>> = {}, file = program) {
    this.child = spawn(process.execPath, [file, ...args], {
      env: environmentWith(environment),
      stdio: ['pipe', 'pipe', 'pipe'],
    })
    this.child.stdout!.setEncoding('utf8').on('data', (text: string) => {
      this.stdout += text
    })
    this.child.stderr!.setEncoding('utf8').on('data', (text: string) => {
      this.stderr += text
    })
  }

  /** Resolves when standard output matches; rejects when the process ends before. */
  async printed(pattern: RegExp): Promise<RegExpExecArray> {
    for (;;) {
      const found = pattern.exec(this.stdout)
      if (found !== null) return found
      if (this.child.exitCode !== null || this.child.signalCode !== null) {
        throw new Error(`ended without printing ${pattern}: ${this.stdout}${this.stderr}`)
      }
      const listening = new AbortController()
      const { signal } = listening
      await Promise.race([once(this.child.stdout!, 'data', { signal }), once(this.child, 'close', { signal })])
      listening.abort()
    }
  }

  async ended(): Promise<CliResult> {
    if (this.child.exitCode === null && this.child.signalCode === null) await once(this.child, 'close')
    return { code: this.child.exitCode, stdout: this.stdout, stderr: this.stderr }
  }
}

interface RunOptions {
  readonly input?: string | Uint8Array
  readonly environment?: Readonly<Record<string, string>>
  readonly terminal?: CliCommand['terminal']
}

/** These commands start nodes, or end their process by themselves. */
const OWN_PROCESS_COMMANDS = ['start', 'dev', 'chaos', 'completion']

/**
 * Runs a command to its end. Most commands run in a process that is used again (reused-process.ts). With
 * `MESHMQ_RUNS=all`, as in `npm run check:full`, each has a process of its own.
 */
export function runCli(args: readonly string[], options: RunOptions = {}): Promise<CliResult> {
  // Node reads these variables only when it starts.
  const configuresNode = Object.keys(options.environment ?? {}).some((name) => /^(NODE_|TZ$|LANG$|LC_)/.test(name))
  if (configuresNode || OWN_PROCESS_COMMANDS.includes(args[0]!) || process.env.MESHMQ_RUNS === 'all') {
    return runCliInOwnProcess(args, options)
  }
  const environment = environmentWith(options.environment)
  return runInReusedProcess(program, { args, environment, input: options.input ?? '', terminal: options.terminal })
}

/** Runs a command to its end in a new process. For tests of the process itself: its start, its pipes and its end. */
export function runCliInOwnProcess(args: readonly string[], options: RunOptions = {}): Promise<CliResult> {
  const { input = '', environment, terminal } = options
  const NODE_OPTIONS = `--import=data:text/javascript,process.${terminal}.isTTY=true;process.${terminal}.columns=80`
  const process = new CliProcess(args, { ...(terminal && { NODE_OPTIONS }), ...environment })
  process.child.stdin!.end(input)
  return process.ended()
}

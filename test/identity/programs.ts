/** Starts the programs that `node scripts/install-programs.js identity` installs. */
import { type ChildProcess, spawn } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { hostname, tmpdir } from 'node:os'
import path from 'node:path'
import process from 'node:process'
import { eventually } from '../support/eventually.ts'
import { perFile } from '../support/per-file.ts'

const installed = (file: string) => path.resolve(import.meta.dirname, '../../node_modules/.cache', file)
export const KEYCLOAK = installed('keycloak-26.7.3/keycloak-26.7.3/bin/kc.sh')
export const OAUTH2_PROXY = installed('oauth2-proxy-7.15.1/bin/oauth2-proxy')
export const PYTHON = installed('identity-clients-2/bin/python')
export const KAFKA_JARS = installed('kafka-4.4.0/libs/*')
/** Keycloak needs minutes to start on a busy machine. */
export const HANG_MS = 300_000

const folder = perFile(
  () => mkdtempSync(path.join(tmpdir(), 'meshmq-identity-')),
  (made) => rmSync(made, { recursive: true, force: true }),
)

/** Returns the path of the file, which is removed when the test file ends. */
export function temporaryFile(name: string, text: string): string {
  const file = path.join(folder(), name)
  writeFileSync(file, text)
  return file
}

/** With a hosts file of its own, a JVM asks no name server. The other flags save CPU time in a short run. */
export function jvmFlags(): string[] {
  const hosts = temporaryFile('hosts', `127.0.0.1 localhost ${hostname()}\n`)
  return [`-Djdk.net.hosts.file=${hosts}`, '-XX:TieredStopAtLevel=1']
}

export class Program {
  stdout = ''
  stderr = ''
  readonly #child: ChildProcess
  readonly #closed: Promise<unknown>
  #hasEnded = false

  /** The program inherits only the PATH, and so no HTTP proxy. */
  constructor(file: string, args: readonly string[], environment: Readonly<Record<string, string>> = {}) {
    this.#child = spawn(file, args, { env: { PATH: process.env.PATH, ...environment } })
    this.#child.stdout!.on('data', (bytes) => (this.stdout += bytes))
    this.#child.stderr!.on('data', (bytes) => (this.stderr += bytes))
    this.#child.on('error', (error) => (this.stderr += error.message))
    this.#closed = new Promise((resolve) => this.#child.on('close', resolve)).then(() => (this.#hasEnded = true))
  }

  /** Waits for the condition. Fails with the program's output if the program ends first, or hangs. */
  async until(condition: () => boolean | Promise<boolean>): Promise<void> {
    const fail = (cause?: unknown) => {
      const output = `${this.stdout.slice(-3_000)}\n${this.stderr.slice(-3_000)}`
      throw new Error(`${this.#child.spawnfile} ${this.#hasEnded ? 'has ended' : 'hangs'}:\n${output}`, { cause })
    }
    await eventually(() => this.#hasEnded || condition(), { withinMs: HANG_MS, pollMs: 200 }).catch(fail)
    if (this.#hasEnded) fail()
  }

  /** Keycloak's script passes SIGTERM on to its JVM, which SIGKILL would leave running. */
  async close(): Promise<void> {
    this.#child.kill('SIGTERM')
    await this.#closed
  }
}

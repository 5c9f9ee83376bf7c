/** Shared by the checks of the manual: reads its code blocks, compiles them, and runs the processes that they need. */
import { spawn } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import process from 'node:process'
import { expect, root, succeed } from './run.js'

/** The packages that the manual's programs import, besides meshmq. */
const PACKAGES = ['zod', '@opentelemetry', '@types']
const WAIT_SECONDS_MAX = 60

/** Returns the code blocks of a page, each with the `heading` above it, its `language` and its `text`. */
export function readBlocks(page) {
  const markdown = readFileSync(path.join(root, page), 'utf8')
  const blocks = []
  let heading
  for (const [, title, language, text] of markdown.matchAll(/^#+ ([^\n]*)$|^```([^\n]*)\n(.*?)^```$/gms)) {
    if (title !== undefined) heading = title
    else blocks.push({ heading, language, text })
  }
  return blocks
}

/** Makes a temporary project in which this checkout is installed by a link. The caller removes the folder. */
export function makeProject() {
  const project = mkdtempSync(path.join(os.tmpdir(), 'meshmq-manual-'))
  const modules = path.join(project, 'node_modules')
  mkdirSync(path.join(modules, '.bin'), { recursive: true })
  writeFileSync(path.join(project, 'package.json'), '{ "private": true, "type": "module" }\n')
  symlinkSync(root, path.join(modules, 'meshmq'))
  for (const name of PACKAGES) symlinkSync(path.join(root, 'node_modules', name), path.join(modules, name))
  symlinkSync('../meshmq/dist/bin/meshmq.js', path.join(modules, '.bin/meshmq'))
  return project
}

/** Type-checks all TypeScript files of the project in one run of the compiler, and writes their JavaScript to out/. */
export async function compile(project) {
  // These two options reject what Node.js cannot run by itself.
  const forNode = { verbatimModuleSyntax: true, erasableSyntaxOnly: true }
  const checks = { strict: true, skipLibCheck: true, types: ['node'], ...forNode }
  const output = {
    module: 'nodenext',
    target: 'es2023',
    rootDir: '.',
    outDir: 'out',
    rewriteRelativeImportExtensions: true,
  }
  const config = { compilerOptions: { ...checks, ...output }, include: ['*.ts'] }
  writeFileSync(path.join(project, 'tsconfig.json'), JSON.stringify(config))
  await succeed(process.execPath, [path.join(root, 'node_modules/typescript-native/bin/tsc')], { cwd: project })
}

/** The value of MESHMQ_SERVERS for a cluster that `meshmq dev --port` has started. */
export function serversAt(port) {
  return [0, 1, 2].map((i) => `ws://127.0.0.1:${port + i}`).join(',')
}

const openTerminals = new Set()
// The terminals have their own process groups, so a signal to this script does not reach them.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(1))
process.on('exit', () => {
  for (const terminal of openTerminals) terminal.signal('SIGKILL')
})

/** A shell command that runs in the background, as in another terminal window. */
export class Terminal {
  /** Standard output and standard error so far. */
  printed = ''
  #command
  #child
  #hasEnded = false

  constructor(command, { cwd, env = {} }) {
    this.#command = command
    const options = { cwd, env: { ...process.env, NO_COLOR: '1', ...env }, stdio: ['ignore', 'pipe', 'pipe'] }
    this.#child = spawn('bash', ['-c', command], { ...options, detached: true })
    openTerminals.add(this)
    for (const stream of [this.#child.stdout, this.#child.stderr]) {
      stream.setEncoding('utf8').on('data', (text) => {
        this.printed += text
      })
    }
    /** Resolves with the exit code, or with null if a signal has ended the command. */
    this.ended = new Promise((resolve) => {
      this.#child.on('close', (code) => {
        this.#hasEnded = true
        openTerminals.delete(this)
        resolve(code)
      })
    })
  }

  /** Waits until the command has printed this text. */
  async waitFor(text) {
    const deadline = Date.now() + WAIT_SECONDS_MAX * 1000
    while (!this.printed.includes(text)) {
      const canStillPrint = !this.#hasEnded && Date.now() < deadline
      expect(canStillPrint, `${this.#command}\ndoes not print '${text}'\n${this.printed}`)
      await new Promise((resolve) => setTimeout(resolve, 20))
    }
  }

  /** Like Ctrl-C. */
  async stop() {
    this.signal('SIGINT')
    await this.ended
  }

  /** Sends a signal to all processes of the command. */
  signal(name) {
    try {
      if (!this.#hasEnded) process.kill(-this.#child.pid, name)
    } catch {
      // The last process has just ended.
    }
  }
}

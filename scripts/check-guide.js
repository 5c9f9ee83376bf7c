/**
 * Runs every example of docs/guide/ as a reader would. Each becomes its own file and runs against one cluster that
 * `meshmq dev` started. The first string of each console.log call must appear in the output.
 *
 * The language of a program's fence says how to run it: `js` in Node; `js browser` with the package's browser
 * build; `ts` in Node, after the compiler has checked its types.
 */
import { spawn } from 'node:child_process'
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import process from 'node:process'
import { expect, root, runChecks, succeed } from './run.js'

const PORT = 7241
const READY_SECONDS_MAX = 60
/** The first port of `meshmq dev`, as the examples have it. */
const GUIDE_PORT = 7101

const guide = path.join(root, 'docs/guide')
const programs = readdirSync(guide).sort().flatMap(readPrograms)
/** The folder for the cluster's data. The programs run in it. */
const scratch = mkdtempSync(path.join(os.tmpdir(), 'meshmq-guide-'))
const tool = (name) => path.join(root, 'node_modules', name)
const dev = ['dist/bin/meshmq.js', 'dev', '--port', String(PORT), '--data', path.join(scratch, 'cluster')]
const cluster = spawn(process.execPath, dev, { cwd: root, stdio: ['ignore', 'pipe', 'inherit'] })
const ended = new Promise((resolve) => cluster.on('close', resolve))

try {
  await runChecks([
    ['the cluster', ready],
    ['there are programs', () => expect(programs.length > 10, `docs/guide/ has ${programs.length} programs`)],
    ...programs.map((program) => [program.heading, () => runProgram(program)]),
  ])
} finally {
  cluster.kill('SIGTERM')
  await ended
  rmSync(scratch, { recursive: true, force: true })
}

function readPrograms(page) {
  const text = readFileSync(path.join(guide, page), 'utf8')
  const found = []
  let heading
  for (const [, title, language, program] of text.matchAll(/^#+ ([^\n]*)$|^```((?:js|ts)\b[^\n]*)\n(.*?)^```$/gms)) {
    if (title !== undefined) heading = `${page}: ${title}`
    else found.push({ heading, language, program })
  }
  return found
}

async function ready() {
  let printed = ''
  const isReady = new Promise((resolve) => {
    cluster.stdout.setEncoding('utf8').on('data', (text) => {
      printed += text
      if (printed.includes('Ctrl-C')) resolve(true)
    })
  })
  const late = new Promise((resolve) => setTimeout(resolve, READY_SECONDS_MAX * 1000, false).unref())
  expect(await Promise.race([isReady, late, ended.then(() => false)]), `the cluster is not ready\n${printed}`)
}

async function runProgram({ language, program }) {
  // The file is in the root, so that `meshmq` means this package, by its own `exports`.
  const file = path.join(root, `.guide-program.${language === 'ts' ? 'mts' : 'mjs'}`)
  writeFileSync(
    file,
    program.replaceAll(/(?<=127\.0\.0\.1:)710[1-3]/g, (port) => PORT + Number(port) - GUIDE_PORT),
  )
  try {
    if (language === 'ts') await checkTypes(file)
    const servers = [0, 1, 2].map((i) => `ws://127.0.0.1:${PORT + i}`).join(',')
    const options = { cwd: scratch, env: { MESHMQ_SERVERS: servers }, timeoutMs: 30_000 }
    const { stdout, stderr } = await succeed(process.execPath, [...flagsFor(language), file], options)
    expect(stderr === '', `unexpected output on standard error\n${stderr}`)
    for (const [, words] of program.matchAll(/console\.log\('([^']+)'/g)) {
      expect(stdout.includes(words), `it does not print '${words}'\n${stdout}`)
    }
    expect(stdout !== '', 'it prints nothing')
  } finally {
    rmSync(file, { force: true })
  }
}

function flagsFor(language) {
  if (language === 'ts') return [tool('tsx/dist/cli.mjs')]
  if (language === 'js') return []
  // Before version 22 Node has the browsers' WebSocket only behind a flag, and prints a warning.
  const socket = globalThis.WebSocket === undefined ? ['--experimental-websocket', '--no-warnings'] : []
  return ['--conditions', 'browser', ...socket]
}

function checkTypes(file) {
  const flags = [
    '--noEmit',
    '--strict',
    '--skipLibCheck',
    '--module',
    'nodenext',
    '--target',
    'es2023',
    '--types',
    'node',
  ]
  return succeed(process.execPath, [tool('typescript/bin/tsc'), ...flags, '--ignoreConfig', file])
}

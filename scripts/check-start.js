/**
 * Follows the first screen of the README: starts the cluster by `npm start`, compares the output with the one in the
 * README, runs the README's program and commands against the cluster, and stops it as Ctrl-C does. Then runs the
 * README's embedded node.
 *
 * The data is in a temporary folder, so that a cluster in data/ is not touched.
 */
import { spawn } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import process from 'node:process'
import { checkReadmeNode, checkReadmeProgram, readmeBlock } from './readme.js'
import { CheckFailed, expect, root, runChecks, succeed } from './run.js'

const READY_SECONDS_MAX = 60
const STOP_SECONDS_MAX = 15

const data = mkdtempSync(path.join(os.tmpdir(), 'meshmq-start-'))
/** The file is in the root, so that `meshmq` means this package, by its own `exports`. */
const program = path.join(root, '.readme-program.mjs')
const cli = path.join(root, 'dist/bin/meshmq.js')

// The cluster gets its own process group. Like Ctrl-C in a terminal, our signal then reaches all of its processes.
const cluster = spawn('npm', ['start', '--', '--data', data], {
  cwd: root,
  detached: true,
  stdio: ['ignore', 'pipe', 'inherit'],
})
const ended = new Promise((resolve) => cluster.on('close', (code, signal) => resolve(signal ?? code)))
let printed = ''
cluster.stdout.setEncoding('utf8').on('data', (text) => {
  printed += text
})
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) {
  process.on(signal, () => {
    cleanUp()
    process.exit(1)
  })
}

try {
  await runChecks([
    ['npm start', ready],
    ['the output is the one in the README', comparePrinted],
    ["the README's program", () => checkReadmeProgram(program, 'meshmq')],
    ["the README's commands", runCommands],
    ['Ctrl-C', interrupt],
    ["the README's embedded node", () => checkReadmeNode(program, data)],
  ])
} finally {
  cleanUp()
}

function cleanUp() {
  signalCluster('SIGKILL')
  rmSync(program, { force: true })
  rmSync(data, { recursive: true, force: true })
}

function signalCluster(signal) {
  try {
    process.kill(-cluster.pid, signal)
  } catch {
    // All processes of the group have ended.
  }
}

async function ready() {
  const deadline = Date.now() + READY_SECONDS_MAX * 1000
  while (!printed.includes('Ctrl-C')) {
    const state = await Promise.race([ended, new Promise((resolve) => setTimeout(resolve, 100, 'running'))])
    expect(state === 'running', `the cluster ended with ${state}\n${printed}`)
    expect(Date.now() < deadline, `not ready after ${READY_SECONDS_MAX} s\n${printed}`)
  }
}

/** Compares line by line, without the data's folder, the process ids and the leader, which may differ. */
function comparePrinted() {
  const normalise = (text) =>
    text
      .replaceAll(data, 'data/dev')
      .split('\n')
      .map((line) => line.replace(/ +leader$/, '').replace(/pid \d+/, 'pid'))
      .filter((line) => line !== '' && !line.startsWith('>'))
      .join('\n')
  const shown = normalise(readmeBlock(''))
  expect(normalise(printed) === shown, `the output is\n${normalise(printed)}\n\nthe README shows\n${shown}`)
}

/** Runs the commands with a responder and a consumer in the background, like a user with several terminals. */
async function runCommands() {
  const meshmq = (...args) => succeed(process.execPath, [cli, ...args], { timeoutMs: 20_000 })
  const consuming = meshmq('sub', 'orders.*', '--queue', 'billing', '--count', '1')
  await waitUntilBound(meshmq, 'billing')
  await meshmq('pub', 'orders.created', 'hello')
  const { stdout: consumed } = await consuming
  expect(consumed.includes('hello'), `sub prints\n${consumed}`)
  const replying = meshmq('reply', 'price.*', '42', '--count', '1')
  const { stdout: answer } = await requestUntilAnswered(meshmq)
  expect(answer.trim() === '42', `request prints\n${answer}`)
  await replying
  const queues = await meshmq('queue', 'ls', '--json')
  expect(
    JSON.parse(queues.stdout).some(({ queue }) => queue === 'billing'),
    `queue ls prints\n${queues.stdout}`,
  )
  await meshmq('queue', 'info', 'billing', '--json')
  const { members } = JSON.parse((await meshmq('cluster', 'status', '--json')).stdout)
  expect(members.length === 3, `cluster status shows ${members.length} members`)
}

/** Waits until the queue is bound, since a message that is published earlier would be discarded. */
async function waitUntilBound(meshmq, queue) {
  for (let attempt = 1; attempt <= 20; attempt++) {
    const { stdout } = await meshmq('queue', 'ls', '--json')
    if (JSON.parse(stdout).some((each) => each.queue === queue && each.bindings.length > 0)) return
  }
  throw new CheckFailed(`the queue '${queue}' does not exist or is not bound`)
}

/** Repeats the request until the responder has started. Before that, a request fails at once, as it should. */
async function requestUntilAnswered(meshmq) {
  for (let attempt = 1; ; attempt++) {
    try {
      return await meshmq('request', 'price.quote')
    } catch (error) {
      if (attempt === 20 || !error.message.includes('NoResponders')) throw error
    }
  }
}

async function interrupt() {
  signalCluster('SIGINT')
  const late = new Promise((resolve) => setTimeout(resolve, STOP_SECONDS_MAX * 1000, 'late').unref())
  const state = await Promise.race([ended, late])
  expect(state !== 'late', `still running ${STOP_SECONDS_MAX} s later`)
  expect(state === 0 || state === 130 || state === 'SIGINT', `the cluster ended with ${state}`)
}

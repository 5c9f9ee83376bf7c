/** Tests processes whose output cannot be written: a node continues, and a command that only prints fails. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, openSync, rmSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { isReady } from '../support/admin.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts, realDiskFolder } from '../support/place.ts'
import { program } from './run-cli.ts'

const sourceOf = (file: string) => fileURLToPath(new URL(`../../node/${file}`, import.meta.url))

let directory: string
let port: number
const running: ChildProcess[] = []

beforeEach(async () => {
  directory = realDiskFolder()
  port = (await freePorts(1))[0]!
})

afterEach(async () => {
  for (const child of running.splice(0)) {
    child.kill('SIGKILL')
    if (child.exitCode === null && child.signalCode === null) await once(child, 'exit')
  }
  rmSync(directory, { recursive: true, force: true })
})

function run(args: readonly string[], stdout: 'pipe' | number): { child: ChildProcess; stderr: () => string } {
  const child = spawn(process.execPath, args, { stdio: ['ignore', stdout, 'pipe'] })
  running.push(child)
  let text = ''
  child.stderr!.setEncoding('utf8').on('data', (more: string) => {
    text += more
  })
  return { child, stderr: () => text }
}

function startNode(stdout: 'pipe' | number, ...more: string[]) {
  const place = ['--listen', `127.0.0.1:${port}`, '--data', path.join(directory, 'n1')]
  const cluster = ['--cluster', `n1=ws://127.0.0.1:${port}`]
  return run([program, 'start', '--id', 'n1', ...place, ...cluster, ...more], stdout)
}

const serves = (stderr: () => string) =>
  eventually(() => isReady(`ws://127.0.0.1:${port}`), { withinMs: 30_000, what: `the node is ready: ${stderr()}` })

/** A file on a volume that is full. */
const fullVolume = () => openSync('/dev/full', 'w')

describe.runIf(process.platform === 'linux')('a node goes on without its log', () => {
  it.each([[[]], [['--json']]])('on a full volume, with %j', async (flags) => {
    const full = fullVolume()
    const { child, stderr } = startNode(full, ...flags)
    closeSync(full)
    await serves(stderr)
    child.kill('SIGTERM')
    expect(await once(child, 'close')).toEqual([0, null])
    expect(stderr()).toBe('meshmq: cannot write log lines to standard output (ENOSPC): dropping them\n')
  })

  it('when the reader of its pipe is gone', async () => {
    const { child, stderr } = startNode('pipe')
    child.stdout!.destroy()
    await serves(stderr)
    child.kill('SIGTERM')
    expect(await once(child, 'close')).toEqual([0, null])
    expect(stderr()).toMatch(/^meshmq: cannot write log lines to standard output \(EPIPE\)[^\n]*\n$/)
  })
})

it('a reader that does not read blocks nothing, and gets the last lines if it reads in time', async () => {
  const script = `
    const { standardLogger } = await import(${JSON.stringify(sourceOf('logging/standard-logger.ts'))})
    const logger = standardLogger('info', 'text')
    for (let i = 0; i < 300; i++) logger.info('x'.repeat(1000))
    process.stderr.write('all logged')
    logger.error('the last line')
    process.exit(3)`
  const { child, stderr } = run(['--input-type=module', '-e', script], 'pipe')
  await eventually(() => stderr() === 'all logged', { withinMs: 30_000, what: 'the process has logged everything' })
  let text = ''
  child.stdout!.setEncoding('utf8').on('data', (more: string) => {
    text += more
  })
  expect(await once(child, 'close')).toEqual([3, null])
  expect(text.split('\n')).toHaveLength(302)
  expect(text).toMatch(/ error the last line\n$/)
})

describe.runIf(process.platform === 'linux')('a command that only prints', () => {
  it('fails when its output cannot be written', async () => {
    const full = fullVolume()
    const { child, stderr } = run([program, '--version'], full)
    closeSync(full)
    expect(await once(child, 'close')).toEqual([1, null])
    expect(stderr()).toMatch(/^meshmq: ENOSPC: standard output cannot be written[^\n]*no space left[^\n]*\n$/)
  })

  it('succeeds when its reader closes the pipe', async () => {
    const { child, stderr } = run([program, '--help'], 'pipe')
    child.stdout!.destroy()
    expect(await once(child, 'close')).toEqual([0, null])
    expect(stderr()).toBe('')
  })
})

/** The features of the command line. Each call is a process, whose own time shows only in the elapsed time. */
import { equal, match } from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { promisify } from 'node:util'
import { readBuild } from '../build.ts'
import { beside, type Feature, fill, forEach, type Interface, rowsWith, TEXT } from './feature.ts'
import { calls } from './scope.ts'
import { openSdk } from './sdk.ts'

const MESSAGES = forEach(200, 20_000, 'messages')
const QUEUES = forEach(20, 2_000, 'queues')

const on = rowsWith(async (scope) => {
  const folder = mkdtempSync(path.join(tmpdir(), 'meshmq-features-'))
  scope.defer(() => rmSync(folder, { recursive: true }))
  const { program } = readBuild(scope.server.build)
  const run = async (...args: string[]) => {
    const command = [program, ...args, '--server', scope.address]
    return (await promisify(execFile)(process.execPath, command, { maxBuffer: 2 ** 28 })).stdout
  }
  return { ...(await openSdk(scope)), run, file: path.join(folder, 'file') }
})

const bodiesIn = (output: string) => output.split(TEXT).length - 1

const features: Feature[] = [
  [
    'pub --lines and sub',
    MESSAGES,
    on(async ({ newQueue, run, file, name, size }) => {
      const queue = await newQueue()
      writeFileSync(file, `${TEXT}\n`.repeat(size))
      return calls(1, async () => {
        await run('pub', name, '--lines', '--file', file)
        equal(bodiesIn(await run('sub', name, '--queue', queue.name, '--json', '--count', `${size}`)), size)
      })
    }),
  ],
  [
    'stream read',
    MESSAGES,
    on(async ({ newStream, run, size }) => {
      const stream = await newStream()
      await fill(size, () => stream.append('event', TEXT))
      return calls(1, async () => equal(bodiesIn(await run('stream', 'read', stream.name, '--json')), size))
    }),
  ],
  [
    'queue move',
    MESSAGES,
    on(async ({ newQueue, run, size }) => {
      const queues = [await newQueue({}, '0'), await newQueue({}, '1')]
      await fill(size, () => queues[0]!.send(TEXT))
      const move = (i: number) =>
        run('queue', 'move', queues[i % 2]!.name, queues[1 - (i % 2)]!.name, '--yes', '--json')
      return calls(1, async (i) => equal(JSON.parse(await move(i)).moved, size))
    }),
  ],
  [
    'find',
    beside(500, 50_000, 'messages'),
    on(async ({ newQueue, run, size }) => {
      const queue = await newQueue()
      const { id } = (await fill(size, () => queue.send(TEXT)))[Math.floor(size / 2)]!
      return calls(1, async () => match(await run('find', id), new RegExp(queue.name)))
    }),
  ],
  [
    'queue ls',
    QUEUES,
    on(async ({ newQueue, run, name, size }) => {
      await fill(size, (i) => newQueue({}, `${i}`))
      return calls(1, async () => equal(JSON.parse(await run('queue', 'ls', `${name}-*`, '--json')).length, size))
    }),
  ],
  [
    'definitions export and import',
    QUEUES,
    on(async ({ newQueue, run, file, name, size }) => {
      await fill(size, (i) => newQueue({}, `${i}`))
      return calls(1, async () => {
        const text = await run('definitions', 'export')
        match(text, new RegExp(`${name}-queue${size - 1}`))
        writeFileSync(file, text)
        await run('definitions', 'import', file)
      })
    }),
  ],
  [
    'backup',
    MESSAGES,
    on(async ({ newQueue, run, file, size }) => {
      const queue = await newQueue()
      await fill(size, () => queue.send(TEXT))
      return calls(1, async () =>
        equal(JSON.parse(await run('backup', file, '--force', '--json')).bytes, statSync(file).size),
      )
    }),
  ],
]

export const cli: Interface = { name: 'CLI', kind: 'jobs', features }

/**
 * How a node's process may end, and what is reported when it ends in another way or not at all. Small programs take the
 * place of the node.
 */
import { execFileSync } from 'node:child_process'
import { rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { NodeProcess } from '../../../jepsen-lite/cluster/node-process.ts'
import { eventually } from '../../support/eventually.ts'
import { realDiskFolder } from '../../support/place.ts'

const noSpace = { codes: ['NoSpace'] }
/** Keeps running, whatever signal comes. */
const stubborn = `process.on('SIGTERM', () => {}); setInterval(() => {}, 1_000)`

let folder: string
let node: NodeProcess
let anomalies: string[]

beforeEach(() => {
  folder = realDiskFolder()
  anomalies = []
  writeFileSync(path.join(folder, 'log'), '')
  node = new NodeProcess({
    id: 'n1',
    bin: path.join(folder, 'bin.mjs'),
    config: 'none',
    log: path.join(folder, 'log'),
    nodeArgs: [],
    env: {},
    runBy: [],
    ownEndMs: 300,
    onStart: () => {},
    onExit: () => {},
    onAnomaly: (anomaly, how) => anomalies.push(`${anomaly}: ${how}`),
  })
})

afterEach(() => {
  node.abandon()
  rmSync(folder, { recursive: true, force: true })
})

function becomes(program: string): void {
  writeFileSync(path.join(folder, 'bin.mjs'), program)
}

function saysAndEnds(lastLine: string, code: number): string {
  return `console.error(${JSON.stringify(lastLine)}); process.exitCode = ${code}`
}

async function startAndEnd(program: string): Promise<void> {
  becomes(program)
  await node.start()
  await eventually(() => !node.running, { what: 'it is gone' })
}

/** Resolves when the program runs. */
async function startStubborn(): Promise<void> {
  becomes(`${stubborn}; console.log('here')`)
  await node.start()
  await eventually(() => node.tail().includes('here'), { what: 'it is there' })
}

describe('an end that is expected', () => {
  it.each([
    ['with the expected code', saysAndEnds('meshmq: NoSpace: no space is left', 1), 1, []],
    [
      'with another code',
      saysAndEnds('meshmq: InvariantError: oh', 1),
      0,
      ['crashed: ended by itself with exit code 1'],
    ],
    [
      'with the expected code, but not as the last one',
      saysAndEnds('meshmq: NoSpace: x\nmeshmq: Oh: y', 1),
      0,
      ['crashed: ended by itself with exit code 1'],
    ],
    ['without a message', 'process.exitCode = 1', 0, ['crashed: ended by itself with exit code 1']],
    ['with another exit code', saysAndEnds('meshmq: NoSpace: x', 7), 0, ['crashed: ended by itself with exit code 7']],
    ['without an error', saysAndEnds('meshmq: NoSpace: x', 0), 0, ['crashed: ended by itself with exit code 0']],
    [
      'by a signal',
      `console.error('meshmq: NoSpace: x'); process.abort()`,
      0,
      ['crashed: ended by itself with SIGABRT'],
    ],
  ])('is only an exit %s', async (_, program, count, told) => {
    const expected = node.expectEnd(noSpace)
    await startAndEnd(program)
    expect([expected.count, anomalies]).toEqual([count, told])
  })

  it('may be a crash in native code', async () => {
    const expected = node.expectEnd({ codes: [], signals: ['SIGABRT'] })
    await startAndEnd('process.abort()')
    expect([expected.count, anomalies]).toEqual([1, []])
  })

  it('is recognized by the messages of the process that ends, not of an earlier one', async () => {
    const expected = node.expectEnd(noSpace)
    await startAndEnd(saysAndEnds('meshmq: NoSpace: no space is left', 1))
    await startAndEnd('process.exitCode = 1')
    expect([expected.count, anomalies]).toEqual([1, ['crashed: ended by itself with exit code 1']])
  })

  it('may also come when the node was asked to stop', async () => {
    const expected = node.expectEnd(noSpace)
    const fails = (code: string) =>
      `process.on('SIGTERM', () => { console.error('meshmq: ${code}: x'); process.exit(1) }); console.log('here'); setInterval(() => {}, 1_000)`
    for (const code of ['NoSpace', 'Other']) {
      becomes(fails(code))
      const before = node.tail()
      await node.start()
      await eventually(() => node.tail().slice(before.length).includes('here'), { what: 'it is there' })
      await node.stop()
    }
    expect([expected.count, anomalies]).toEqual([1, ['crashed: ended with exit code 1 after it was asked to stop']])
  })

  it('stays expected until it is over, or until the present process has ended', async () => {
    const ends = `process.on('message', () => {}); setTimeout(() => { ${saysAndEnds('meshmq: NoSpace: x', 1)}; process.disconnect() }, 150)`
    becomes(ends)
    const [first, second] = [node.expectEnd(noSpace), node.expectEnd(noSpace)]
    await node.start()
    first.over()
    second.overAfterThisProcess()
    await eventually(() => !node.running, { what: 'it is gone' })
    expect([first.count, second.count, anomalies]).toEqual([0, 1, []])
    await startAndEnd(ends)
    expect([second.count, anomalies]).toEqual([1, ['crashed: ended by itself with exit code 1']])
  })
})

it('reports a crash even if the node is killed before its exit event arrives', async () => {
  const told = path.join(folder, 'go')
  const look = `if (existsSync(${JSON.stringify(told)})) process.exit(3)`
  becomes(`import { existsSync } from 'node:fs'; console.log('here'); setInterval(() => { ${look} }, 5)`)
  await node.start()
  await eventually(() => node.tail().includes('here'), { what: 'it is there' })
  const { pid } = node.child!
  writeFileSync(told, '')
  // This process gets no events until the node is a zombie: it has ended, and its parent has not read its exit status.
  const isOver = () => execFileSync('ps', ['-o', 'stat=', '-p', String(pid)], { encoding: 'utf8' }).startsWith('Z')
  for (const beganMs = performance.now(); !isOver();) if (performance.now() - beganMs > 10_000) expect.unreachable()
  expect(await node.kill()).toBe(true)
  expect(anomalies).toEqual(['crashed: ended by itself with exit code 3'])
})

describe('a node that must end', () => {
  it('is reported and killed if it keeps running, and time in a pause does not count', async () => {
    await startStubborn()
    node.pause()
    const ended = node.mustEnd()
    await new Promise((resolve) => setTimeout(resolve, 700))
    expect([node.running, anomalies]).toEqual([true, []])
    node.resume()
    await ended
    expect(node.running).toBe(false)
    expect(anomalies).toEqual(['survived: kept running for 300 ms after a write or a sync of its log had failed'])
  })

  it('is not reported if it ends, or if another fault has killed it', async () => {
    await node.mustEnd()
    await startStubborn()
    const ended = node.mustEnd()
    await node.kill()
    await ended
    expect(anomalies).toEqual([])
  })
})

describe('work on the files of a node', () => {
  it('waits until the node is down, even if an earlier start was waiting', async () => {
    becomes(stubborn)
    const runs: boolean[] = []
    let started: Promise<boolean> | undefined
    let second: Promise<void> | undefined
    await node.whileDown(async () => {
      started = node.start()
      second = node.whileDown(async () => void runs.push(node.running))
    })
    expect(await started).toBe(true)
    await second
    expect(runs).toEqual([false])
  })
})

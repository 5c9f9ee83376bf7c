import { execFile } from 'node:child_process'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { promisify } from 'node:util'
import { describe, expect, inject, it, onTestFinished } from 'vitest'
import { BenchCluster } from '../../bench/brokers/cluster.ts'
import { PORTS } from '../../bench/brokers/programs.ts'
import { readBuild } from '../../bench/build.ts'
import { featuresOf } from '../../bench/report/results.ts'
import { groups } from '../../bench/report/rows.ts'
import { electionsOf } from '../../bench/workloads/sampling.ts'
import type { Row } from '../../bench/workloads/workload.ts'
import { freePortRow, realDiskFolder } from '../support/place.ts'

const root = path.resolve(import.meta.dirname, '../..')

/** A checkout whose package.json names the present sources, so that the tests need no `npm run build`. */
function checkout(version = '9.9.9', program = inject('cliProgram')): string {
  const folder = realDiskFolder()
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const manifest = { version, bin: { meshmq: program }, main: path.join(root, 'client/index.ts') }
  writeFileSync(path.join(folder, 'package.json'), JSON.stringify(manifest))
  return folder
}

/** Runs the benchmark with short runs. Rejects if it reports a problem. */
async function bench(...args: string[]): Promise<{ stdout: string; rows: Row[] }> {
  const folder = checkout()
  const json = path.join(folder, 'result.json')
  const place = [`--build=${folder}`, `--dir=${folder}`, `--json=${json}`, `--port=${await freePortRow(2 * PORTS)}`]
  const command = ['bench/main.ts', ...place, '--reps=1', '--warm-up=1', '--secs=1', ...args]
  const { stdout } = await promisify(execFile)(process.execPath, command, { cwd: root })
  return { stdout, rows: JSON.parse(readFileSync(json, 'utf8')).rows }
}

it('The workloads of streams append, replay, and measure a stream at two lengths', { timeout: 900_000 }, async () => {
  const { rows } = await bench('append,replay,long-stream', '--size=128', '--backlog=2000', '--window=100')
  expect(rows.map(({ name }) => name.split(' ')[0])).toEqual(['append', 'replay', 'long-stream', 'long-stream'])
  const [append, replay, short, long] = rows.map(({ runs }) => runs[0]!)
  for (const rate of [append!['msgs/s'], replay!['msgs/s'], long!['reader msgs/s']]) expect(rate).toBeGreaterThan(0)
  expect(long!['stream GB']! / short!['stream GB']!).toBeCloseTo(10)
})

it('features runs each row of each interface, and the report finds them', { timeout: 900_000 }, async () => {
  const { rows } = await bench('features', '--nodes=1', '--backlog=20', '--warm-up=0', '--secs=0')
  const found = groups.features.map((row) => Object.values(featuresOf(row, rows) ?? {}).length)
  expect(found).not.toContain(0)
  expect(found.reduce((sum, count) => sum + count)).toBe(rows.length)
  for (const { name, runs } of rows) expect(runs[0]!['large, elapsed µs'], name).toBeGreaterThan(0)
})

it('features compares the chosen rows on three nodes with another build', async () => {
  const other = checkout('8.8.8')
  const { rows } = await bench(
    'features',
    '--only=store.get',
    '--backlog=2000',
    '--secs=0.1',
    '--warm-up=0',
    `--peers=build:${other}`,
  )
  expect(rows.map(({ name }) => name)).toEqual(['features SDK: store.get, beside 1,000 or 2,000 keys'])
  const figures = rows[0]!.runs[0]!
  expect(figures['large / small']).toBeCloseTo(figures['large µs']! / figures['small µs']!)
  expect(figures[`large / ${other}`]).toBeGreaterThan(0)
})

it('With --redis, the workloads use the protocol of Redis', async () => {
  const { stdout } = await bench('publish,publish-consume', '--redis', '--size=128', '--messages=2000', '--window=100')
  const rows = stdout.matchAll(/^\| \*\*(\S+) .*\| meshmq by RESP \| [1-9]/gm)
  expect(Array.from(rows, ([, workload]) => workload)).toEqual(['publish', 'publish-consume'])
})

it('publishers has many clients, and cold-publish a fixed number of messages', async () => {
  const { rows } = await bench('publishers,cold-publish', '--size=128', '--messages=50')
  expect(rows.map(({ name }) => name)).toEqual([
    'cold-publish 128 B, the first 50, meshmq',
    'publishers 128 B, 64 in flight',
  ])
  for (const { runs } of rows) expect(runs[0]!['msgs/s']).toBeGreaterThan(0)
})

it('partitions measures records, a restart and the idle node', async () => {
  const { rows } = await bench('partitions', '--topics=2x600', '--messages=20', '--run-mib=1')
  expect(rows.map(({ name }) => name)).toEqual(['partitions, 2 × 600'])
  for (const name of ['without session µs', 'start s', 'open files']) expect(rows[0]!.runs[0]![name]).toBeGreaterThan(0)
})

it('redis and sqs compare the chosen loads with another build, and count log entries', async () => {
  const other = `build:${checkout('8.8.8')}`
  const only = '--only=INCR,transactions,GET,singly with 64,empty queue'
  const { rows } = await bench('redis,sqs', '--size=128', '--messages=200', only, `--peers=${other}`)
  const figures = new Map(rows.map(({ name, runs }) => [name, runs[0]!]))
  const writes = [
    ...['one node', 'three nodes'].map((where) => `redis shared INCR, ${where}`),
    'redis 100 transactions in flight, one connection',
    ...['send', 'receive', 'delete'].map((phase) => `sqs 128 B, singly with 64 in flight, ${phase}`),
  ]
  for (const name of [...writes, 'sqs empty queue with 64 in flight, receive']) {
    const [own, peer] = [figures.get(`${name}: meshmq`)!, figures.get(`${name}: ${other}`)!]
    expect(peer['meshmq is'], name).toBeCloseTo(own['per second']! / peer['per second']!)
    if (writes.includes(name)) expect(own['log entries'], name).toBeGreaterThan(0)
  }
  for (const connections of ['one connection', '50 connections'])
    expect(figures.get(`redis GET, 128 B, ${connections} at a follower: meshmq`)!['p50 ms']).toBeGreaterThan(0)
  expect(rows.filter(({ name }) => name.includes('SET'))).toEqual([])
})

it('jobs measures plain jobs, jobs with results and trees', async () => {
  const { rows } = await bench('jobs', '--size=128', '--messages=200')
  for (const load of ['plain', 'with results', 'trees of 100']) {
    const row = rows.find(({ name }) => name === `jobs ${load}, 128 B: meshmq`)
    expect(row!.runs[0]!['log entries'], load).toBeGreaterThan(0)
  }
})

it('frameworks runs BullMQ on the Redis port', async () => {
  const { rows } = await bench('frameworks', '--size=128', '--messages=100', '--only=BullMQ with results')
  expect(rows[0]!.name).toBe('frameworks BullMQ with results, 128 B: meshmq')
  expect(rows[0]!.runs[0]!['log entries']).toBeGreaterThan(0)
})

it('large-scripts measures one call of BullMQ for many jobs', async () => {
  const { rows } = await bench('large-scripts', '--messages=100')
  for (const load of ['removeOnComplete', 'flow', 'getDelayed']) {
    const row = rows.find(({ name }) => name === `large-scripts ${load}, 100 jobs: meshmq`)
    expect(row!.runs[0]!['per second'], load).toBeGreaterThan(0)
  }
})

it('start kills a node under the load of BullMQ, and times its start', async () => {
  const { rows } = await bench('start', '--backlog=300')
  expect(rows.map(({ name }) => name)).toEqual(['start, 300 jobs'])
  expect(rows[0]!.runs[0]!['start ms']).toBeGreaterThan(rows[0]!.runs[0]!['replay ms']!)
})

describe('mixed-sizes', () => {
  it('measures small publishes alone, and beside a client with large messages', async () => {
    const { rows } = await bench('mixed-sizes', '--size=128', '--rate=200', '--large=65536', '--window=2')
    expect(rows.map(({ name }) => name)).toEqual([
      'mixed-sizes 128 B at 200/s, alone',
      'mixed-sizes 128 B at 200/s, beside 65536 B, 2 in flight',
    ])
    const [alone, beside] = rows.map(({ runs }) => runs[0]!)
    expect([alone!['large MB/s'], alone!.elections, beside!.elections]).toEqual([null, 0, 0])
    for (const figure of ['confirmed/s', 'p99 ms', 'large MB/s']) expect(beside![figure], figure).toBeGreaterThan(0)
  })

  it('counts the election after the loss of the leader', async () => {
    const directory = checkout()
    const options = { build: directory, directory, port: await freePortRow(PORTS), on: 'leader', profile: [] } as const
    const cluster = await BenchCluster.start(options)
    onTestFinished(() => cluster.stop())
    const leader = await cluster.leader()
    await cluster.kill(leader)
    await expect(electionsOf(cluster)).rejects.toThrow(`n${leader + 1} does not respond`)
    await cluster.leader()
    cluster.startNode(leader)
    await cluster.ready()
    // The restart has reset the counter of the node that won the first election.
    expect(await electionsOf(cluster)).toBeGreaterThan(0)
  })
})

it('memory keeps the backlog of a load without a consumer, and has none with one', async () => {
  const { rows } = await bench('memory', '--size=65536', '--run-mib=64', '--window=16', '--idle=0', '--secs=3600')
  const runs = rows.map(({ runs }) => runs[0]!)
  expect(runs.map((run) => run['left in the queue'])).toEqual([1024, 0])
  for (const run of runs) {
    expect(run['peak MB']).toBeGreaterThan(run['fresh MB']!)
    expect(run['above fresh MB']).toBeCloseTo(run['after 0 s MB']! - run['fresh MB']!)
  }
})

describe('other builds', () => {
  it('run as peers, as the floor does', async () => {
    const other = `build:${checkout('8.8.8')}`
    const { stdout, rows } = await bench(
      'publish',
      '--size=65536',
      '--run-mib=4',
      '--window=4',
      `--peers=floor,${other}`,
    )
    expect(rows.map(({ name }) => name.split(', ').at(-1))).toEqual(['meshmq', 'floor', other])
    for (const { runs } of rows) expect(runs[0]!['MB/s']).toBeCloseTo(runs[0]!['msgs/s']! * 0.065536)
    expect(stdout).toContain('- meshmq 9.9.9: ')
    expect(stdout).toContain(`- ${other} 8.8.8: `)
  })

  it('are refused unless they are built checkouts', () => {
    expect(() => readBuild(import.meta.dirname)).toThrow('is not a checkout of meshmq')
    expect(() => readBuild(checkout('1.0.0', 'dist/meshmq.js'))).toThrow("run 'npm run build' first")
  })
})

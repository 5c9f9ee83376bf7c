/** Tests `meshmq start` as an operator runs it: one node, with options from a file, the environment and flags. */
import { execFileSync } from 'node:child_process'
import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { open } from 'node:fs/promises'
import path from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { connect } from '../../client/index.ts'
import { isTestedNode } from '../../node/cli/process/heap-headroom.ts'
import { get, HTTP_POLL_MS, isReady } from '../support/admin.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts, realDiskFolder } from '../support/place.ts'
import { CliProcess, runCli } from './run-cli.ts'

let directory: string
let port: number
let url: string
const running: CliProcess[] = []

beforeEach(async () => {
  directory = realDiskFolder()
  port = (await freePorts(1))[0]!
  url = `ws://127.0.0.1:${port}`
})

afterEach(async () => {
  for (const process of running) process.child.kill('SIGKILL')
  await Promise.all(running.splice(0).map((process) => process.ended()))
  rmSync(directory, { recursive: true, force: true })
})

function nodeArgs(...more: string[]): string[] {
  const place = ['--listen', `127.0.0.1:${port}`, '--data', path.join(directory, 'n1')]
  return ['start', '--id', 'n1', ...place, '--cluster', `n1=${url}`, ...more]
}

async function startReady(args: readonly string[], environment: Record<string, string> = {}): Promise<CliProcess> {
  const node = new CliProcess(args, environment)
  running.push(node)
  await eventually(() => isReady(url), {
    withinMs: 30_000,
    pollMs: HTTP_POLL_MS,
    what: `the node is ready: ${node.stderr}`,
  })
  return node
}

it.each(['SIGTERM', 'SIGINT', 'SIGHUP'] as const)(
  '%s stops a node gracefully: exit code 0, nothing on standard error',
  async (signal) => {
    const node = await startReady(nodeArgs())
    node.child.kill(signal)
    const { code, stderr } = await node.ended()
    expect([code, stderr]).toEqual([0, ''])
  },
)

const setsHeapFlag = isTestedNode()

it.runIf(setsHeapFlag)('collects its whole heap only a few times while 300 MB of messages pass', async () => {
  const watcher = path.join(directory, 'watcher.cjs')
  writeFileSync(watcher, "require('node:v8').setFlagsFromString('--trace-gc')")
  const node = await startReady(nodeArgs(), { NODE_OPTIONS: `--require ${JSON.stringify(watcher)}` })
  const client = await connect(url)
  const body = new Uint8Array(100_000)
  const queue = client.queue('jobs')
  await queue.declare()
  for (let round = 0; round < 300; round++) {
    await Promise.all(Array.from({ length: 10 }, () => queue.send(body)))
    // The consumer lags, so the entries stay in the cache until they are in the old generation.
    if (round >= 15) for (const message of await queue.receive({ max: 10 })) message.ack()
  }
  await client.close()
  node.child.kill('SIGTERM')
  const collections = (await node.ended()).stdout.match(/Mark-Compact/g)!.length
  // The node collects about 15 times. With V8's own setting it collects about 37 times.
  expect(collections).toBeLessThan(25)
})

it('counts two signals that come together as one request', async () => {
  const node = await startReady(nodeArgs())
  node.child.kill('SIGINT')
  node.child.kill('SIGTERM')
  const { code, stdout } = await node.ended()
  expect(code).toBe(0)
  expect(stdout).toContain('the node was asked to stop, and stops gracefully')
})

it('stops without having started when the signal comes while the program loads', async () => {
  const args = [...nodeArgs(), '--config', path.join(directory, 'config')]
  execFileSync('mkfifo', [args.at(-1)!])
  const node = new CliProcess(args)
  running.push(node)
  // The program waits for its configuration, so its handlers are installed once the file has a reader.
  const config = await open(args.at(-1)!, 'w')
  node.child.kill('SIGTERM')
  await config.writeFile('{}')
  await config.close()
  const { code, stdout, stderr } = await node.ended()
  expect([code, stdout, stderr]).toEqual([0, '', ''])
  expect(existsSync(path.join(directory, 'n1'))).toBe(false)
})

it('reads options from a file and secrets from the environment, and flags take precedence', async () => {
  const config = path.join(directory, 'n1.json')
  const inFile = {
    id: 'n1',
    listen: '127.0.0.1:1',
    dataDir: path.join(directory, 'n1'),
    cluster: { n1: url },
    logger: 'info',
  }
  writeFileSync(config, JSON.stringify({ ...inFile, clusterName: 'from-file' }))
  const environment = { MESHMQ_TOKENS: 't1,t2', MESHMQ_SECRET: 's3cret' }
  const node = await startReady(['start', '--config', config, '--listen', `127.0.0.1:${port}`, '--json'], environment)

  expect((await get(url, '/status')).status).toBe(401)
  const status = await (await get(url, '/status', { authorization: 'Bearer t2' })).json()
  expect(status).toMatchObject({ node: 'n1', clusterName: 'from-file', role: 'leader' })
  const lines = node.stdout.trim().split('\n')
  expect(lines.map((line) => JSON.parse(line))).toContainEqual(expect.objectContaining({ level: 30 }))
})

it('requires a token from clients once it has tokens', async () => {
  await startReady(nodeArgs('--token', 't1'))
  const refused = await runCli(['pub', 'a.b', 'x', '--server', url])
  expect(refused.code).toBe(1)
  expect(refused.stderr).toMatch(/^meshmq: Unauthorized: [^\n]+\n$/)
  expect((await runCli(['pub', 'a.b', 'x', '--no-require-queue', '--server', url, '--token', 't1'])).code).toBe(0)
  expect(
    (
      await runCli(['pub', 'a.b', 'x', '--no-require-queue'], {
        environment: { MESHMQ_SERVERS: url, MESHMQ_TOKEN: 't1' },
      })
    ).code,
  ).toBe(0)
  const status = await runCli(['cluster', 'status', '--server', url, '--token', 't1'])
  expect(status.stdout).toMatch(/^n1 +leader /m)
})

describe('a node that cannot start prints the reason on one line, with exit code 1, or 2 for invalid options', () => {
  it.each([
    ['no id', 2, (args: string[]) => ['start', ...args.slice(3)], /Validation: start needs --id, or a --config/],
    [
      'a port that strangers can reach',
      2,
      (args: string[]) => [...args, '--listen', '0.0.0.0:0'],
      /Validation: secret: must be given/,
    ],
    ['a missing secret file', 1, (args: string[]) => [...args, '--secret-file', '/nowhere'], /ENOENT: /],
  ])('%s', async (_, exitCode, change, message) => {
    const { code, stdout, stderr } = await runCli(change(nodeArgs()))
    expect([code, stdout]).toEqual([exitCode, ''])
    expect(stderr).toMatch(/^meshmq: [^\n]+\n$/)
    expect(stderr).toMatch(message)
  })

  it('a port in use', async () => {
    await startReady(nodeArgs())
    const { code, stderr } = await runCli(nodeArgs('--data', path.join(directory, 'other')))
    expect(code).toBe(1)
    const address = `127.0.0.1:${port}`
    expect(stderr).toMatch(
      new RegExp(`^meshmq: Precondition: ${address} is in use: because [^\\n]*EADDRINUSE[^\\n]*\n$`),
    )
  })

  it('a directory in use', async () => {
    await startReady(nodeArgs())
    const [other] = await freePorts(1)
    const { code, stderr } = await runCli(nodeArgs('--listen', `127.0.0.1:${other}`))
    expect(code).toBe(1)
    expect(stderr).toMatch(/^meshmq: [^\n]+\n$/)
    expect(stderr).toContain(path.join(directory, 'n1'))
  })
})

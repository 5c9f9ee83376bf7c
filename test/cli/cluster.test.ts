/** Tests `meshmq cluster` where it is needed most: when members were removed, are lost, or lag behind. */
import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { type AddressInfo, connect, createServer } from 'node:net'
import path from 'node:path'
import { pipeline } from 'node:stream'
import { afterEach, describe, expect, it } from 'vitest'
import type { NodeOptions, NodeStatus } from '../../node/index.ts'
import { Node } from '../../node/server.ts'
import { agreedLeader, get, isReady, statusOf } from '../support/admin.ts'
import { eventually } from '../support/eventually.ts'
import { freePorts, realDiskFolder, SMALL_SEGMENT_BYTES } from '../support/place.ts'
import { CliProcess, runCli } from './run-cli.ts'

const open: (() => Promise<unknown>)[] = []

afterEach(async () => {
  for (const close of open.splice(0).reverse()) await close()
})

/** Short election timeouts, so that a failover takes little time. */
const quick = { heartbeatMs: 30, electionTimeoutMs: 200, logger: false } as const

interface Setup {
  readonly urls: Readonly<Record<string, string>>
  readonly directory: string
}

async function prepare(ids: readonly string[]): Promise<Setup> {
  const directory = realDiskFolder()
  open.push(async () => rmSync(directory, { recursive: true, force: true }))
  const ports = await freePorts(ids.length)
  return { directory, urls: Object.fromEntries(ids.map((id, i) => [id, `ws://127.0.0.1:${ports[i]}`])) }
}

/** Starts a node. Returns a function that stops it. */
async function start({ urls, directory }: Setup, id: string, options: Partial<NodeOptions> = {}) {
  const place = { id, listen: new URL(urls[id]!).host, dataDir: path.join(directory, id), cluster: urls }
  // As with `meshmq start`, a removed node keeps running.
  const node = await Node.start(
    { ...quick, segmentBytes: SMALL_SEGMENT_BYTES, ...place, ...options },
    { outlivesRemoval: true },
  )
  node.failed.catch(() => {})
  let stopped: Promise<void> | undefined
  const stop = () => {
    stopped ??= node.stop()
    return stopped
  }
  open.push(stop)
  return stop
}

async function startAll(ids: readonly string[], options: Partial<NodeOptions> = {}) {
  const place = await prepare(ids)
  const stops = await Promise.all(ids.map((id) => start(place, id, options)))
  const urls = Object.values(place.urls)
  await eventually(async () => (await Promise.all(urls.map(isReady))).every(Boolean))
  return { place, urls: place.urls, stopOf: (id: string) => stops[ids.indexOf(id)]!() }
}

function cluster(servers: readonly string[], ...args: string[]) {
  return runCli(['cluster', ...args], { environment: { MESHMQ_SERVERS: servers.join(',') } })
}

async function statusWithToken(url: string): Promise<NodeStatus> {
  const response = await get(url, '/status', { authorization: 'Bearer t1' })
  return (await response.json()) as NodeStatus
}

/** A server that takes connections and never answers, like a process that hangs. */
async function hungServer(): Promise<string> {
  const [port] = await freePorts(1)
  const server = createServer(() => {}).listen(port, '127.0.0.1')
  await once(server, 'listening')
  open.push(async () => server.close())
  return `ws://127.0.0.1:${port}`
}

/** A balancer that leads the connections of each command to `urls` in turn, and the later ones to the last of them. */
async function behindBalancer(urls: readonly string[], ...args: string[]) {
  let connections = 0
  const balancer = createServer((socket) => {
    const { port } = new URL(urls[connections++] ?? urls.at(-1)!)
    pipeline(socket, connect(Number(port), '127.0.0.1'), socket, () => {})
  }).listen(0, '127.0.0.1')
  await once(balancer, 'listening')
  open.push(async () => balancer.close())
  return runCli([...args, '-s', `ws://127.0.0.1:${(balancer.address() as AddressInfo).port}`])
}

describe('behind one address', () => {
  it('a command dials again after a node that hangs or has not joined', async () => {
    const { urls } = await startAll(['n1'])
    const added = await prepare(['n2'])
    await start(added, 'n2', { join: [await hungServer()] })
    const servers = [await hungServer(), added.urls.n2!, urls.n1!]
    const commands = ['check quorum', 'cluster status', 'cluster upgrade', 'queue ls']
    const results = await Promise.all(commands.map((command) => behindBalancer(servers, ...command.split(' '))))
    expect(results).toMatchObject(commands.map(() => ({ code: 0, stderr: '' })))
  })
})

describe('a change of the members', () => {
  it('adds a node at an address that no member knows, and names a wrong address', async () => {
    const { urls } = await startAll(['n1', 'n2'])
    await agreedLeader(Object.values(urls))
    const added = await prepare(['n3'])
    await start(added, 'n3', { cluster: { ...urls, ...added.urls } })
    const add = (...args: string[]) => cluster(Object.values(urls), 'add', ...args)
    expect((await add('n3', 'http://127.0.0.1:1')).stderr).toContain('url: must be ws://host:port')
    expect((await add('n4', added.urls.n3!)).stderr).toContain("is 'n3', and not 'n4'")
    expect(await add('n3', added.urls.n3!, '--promote')).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('voters    n1 n2 n3\n'),
    })
    expect((await cluster([urls.n1!], 'status')).stdout).toContain(added.urls.n3)
  })

  it('skips a removed node and one that hangs, and uses a node that knows the leader', async () => {
    const { urls } = await startAll(['n1', 'n2', 'n3'])
    const removed = await agreedLeader(Object.values(urls))
    expect(await cluster(Object.values(urls), 'remove', removed)).toMatchObject({ code: 0, stderr: '' })
    await eventually(async () => (await statusOf(urls[removed]!)).leader === undefined)
    const rest = Object.keys(urls).filter((id) => id !== removed)
    const leader = await agreedLeader(rest.map((id) => urls[id]!))
    const next = rest.find((id) => id !== leader)!
    const servers = [await hungServer(), urls[removed]!, urls[leader]!]
    expect(await cluster(servers, 'transfer-leader', next)).toMatchObject({
      code: 0,
      stdout: expect.stringContaining(`leader    ${next}\n`),
      stderr: '',
    })
    const alone = await cluster([urls[removed]!], 'transfer-leader', '--timeout', '1')
    expect(alone).toEqual({ code: 1, stdout: '', stderr: 'meshmq: NoQuorum: no leader is known\n' })
  })

  it('waits while there is no leader, also through a failed probe, and is made when there is one', async () => {
    // A leader refuses the removal if n2 was silent for an election timeout, so that must outlast a busy machine.
    const patient = { electionTimeoutMs: 2_000 }
    const { place, urls, stopOf } = await startAll(['n1', 'n2', 'n3'], patient)
    await stopOf('n1')
    await stopOf('n2')
    await eventually(async () => (await statusOf(urls.n3!)).leader === undefined)
    // Each attempt has a probe and a request. So at the third connection, n3 has answered that it knows no leader.
    const [port] = await freePorts(1)
    let connections = 0
    const proxy = createServer((socket) => {
      if (++connections === 3) socket.destroy()
      else pipeline(socket, connect(Number(new URL(urls.n3!).port), '127.0.0.1'), socket, () => {})
    }).listen(port, '127.0.0.1')
    open.push(async () => proxy.close())
    const waiting = new CliProcess(['cluster', 'remove', 'n1', '--server', `ws://127.0.0.1:${port}`])
    while (connections < 3) await once(proxy, 'connection')
    await start(place, 'n2', patient)
    expect(await waiting.ended()).toMatchObject({
      code: 0,
      stderr: '',
      stdout: expect.stringContaining('voters    n2 n3\n'),
    })
  })

  it('that runs out of time while a node catches up can be continued by the same command', async () => {
    const place = await prepare(['n1', 'n2', 'n4'])
    const { urls } = place
    const founders = { n1: urls.n1!, n2: urls.n2! }
    const first = await Promise.all(['n1', 'n2'].map((id) => start(place, id, { cluster: founders })))
    await eventually(async () => (await Promise.all(Object.values(founders).map(isReady))).every(Boolean))
    await Promise.all(first.map((stop) => stop()))
    await Promise.all(['n1', 'n2'].map((id) => start(place, id)))
    const members = Object.entries(urls).map(([id, url]) => `${id}=${url}`)
    const data = path.join(place.directory, 'n4')
    const where = ['--listen', new URL(urls.n4!).host, '--data', data, '--cluster', members.join(',')]
    const added = new CliProcess(['start', '--id', 'n4', ...where])
    open.push(async () => {
      added.child.kill('SIGKILL')
      await added.ended()
    })
    const linked = async () => {
      const leads = await agreedLeader(Object.values(founders))
      return (await statusOf(urls[leads]!)).members.find(({ id }) => id === 'n4')?.connected
    }
    await eventually(linked)

    // Its link is open, but nothing that is sent arrives.
    added.child.kill('SIGSTOP')
    const late = await cluster(Object.values(founders), 'add', 'n4', '--promote', '--timeout', '3')
    expect([late.code, late.stdout]).toEqual([1, ''])
    expect(late.stderr).toMatch(/^meshmq: Timeout: 'n4' has not caught up with the log yet: [^\n]+\n$/)
    added.child.kill('SIGCONT')
    await eventually(linked)
    expect(await cluster(Object.values(founders), 'add', 'n4', '--promote')).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/^voters {4}n1 n2 n4\nlearners {2}-$/m),
    })
  })
})

describe('the status', () => {
  it('of a cluster that has not bootstrapped names the missing members, since a majority is not enough', async () => {
    const place = await prepare(['n1', 'n2', 'n3'])
    for (const id of ['n1', 'n2']) await start(place, id)
    const status = await cluster([place.urls.n1!], 'status')
    expect(status.code).toBe(1)
    expect(status.stdout).toMatch(/^cluster meshmq \(not founded yet\), no leader, term 0\n/)
    expect(status.stdout).not.toContain('cluster upgrade')
    const why = 'the cluster is not founded yet: that needs all of n1, n2, n3; n3 does not answer'
    expect(status.stderr).toBe(`meshmq: NoQuorum: no leader is known: ${why}\n`)
  })

  it('of founders that have lost their disks names the survivor, which counts none of them as a voter', async () => {
    const { place, urls, stopOf } = await startAll(['n1', 'n2'])
    const added = await prepare(['n3'])
    await start(added, 'n3', { join: [urls.n1!], voter: false })
    await eventually(() => isReady(added.urls.n3!))
    await Promise.all(['n1', 'n2'].map(stopOf))
    for (const id of ['n1', 'n2']) {
      rmSync(path.join(place.directory, id), { recursive: true })
      await start(place, id)
      await eventually(async () => (await statusOf(urls[id]!)).alarms.join().includes('knows of a cluster'))
    }
    await eventually(async () => (await statusOf(added.urls.n3!)).alarms.join().includes('n1, n2 came back'))
    const { stdout, stderr } = await cluster([urls.n1!], 'status')
    expect.soft(stdout + stderr).not.toContain('not founded')
    expect.soft(stderr).toContain("n3 has that cluster's data")
    expect.soft((await cluster([added.urls.n3!], 'status')).stderr).toContain('n1, n2 came back')
    expect(await runCli(['check', 'quorum', '-s', added.urls.n3!])).toMatchObject({
      code: 2,
      stdout: expect.stringMatching(/0 of 2 voters run.*n1, n2 came back/),
    })
  })

  it('of a sole founder warns while a member of another cluster of its name dials it', async () => {
    const { place, urls, stopOf } = await startAll(['n1', 'n2'])
    await Promise.all(['n1', 'n2'].map(stopOf))
    rmSync(path.join(place.directory, 'n1'), { recursive: true })
    await start(place, 'n1', { cluster: { n1: urls.n1! } })
    await eventually(() => isReady(urls.n1!))
    const stop = await start(place, 'n2')
    const warns = async () => (await (await get(urls.n1!, '/readyz')).text()).includes('another cluster')
    await eventually(warns)
    expect(await runCli(['check', 'health', '-s', urls.n1!])).toMatchObject({
      code: 1,
      stdout: expect.stringContaining('n1: a node of another cluster of this name dials this one: n2'),
    })
    await stop()
    await eventually(async () => !(await warns()))
  })

  it('of a cluster whose member lists differ names the deviating members, since it never bootstraps', async () => {
    const place = await prepare(['n1', 'n2', 'n3'])
    const { n1, n2 } = place.urls
    await start(place, 'n1')
    await start(place, 'n2', { cluster: { n1: n1!, n2: n2! } })
    await start(place, 'n3')
    const status = await cluster([n1!], 'status')
    const why = 'the cluster is not founded yet: that needs all of n1, n2, n3; n2 was started with another list: n1, n2'
    expect(status).toMatchObject({ code: 1, stderr: `meshmq: NoQuorum: no leader is known: ${why}\n` })
  })

  it('of a cluster without a leader shows the status of each node, names the unreachable ones, and fails', async () => {
    const { urls, stopOf } = await startAll(['n1', 'n2', 'n3'], { tokens: ['t1'] })
    const [unused] = await freePorts(1)
    const servers = [`ws://127.0.0.1:${unused}`, ...Object.values(urls)]
    expect(await cluster(servers, 'status', '--token', 't1')).toMatchObject({ code: 0, stderr: '' })
    await stopOf('n1')
    await stopOf('n2')
    await eventually(async () => (await statusWithToken(urls.n3!)).leader === undefined)

    const table = await cluster(servers, 'status', '--token', 't1')
    expect(table.code).toBe(1)
    expect(table.stderr).toMatch(/^meshmq: NoQuorum: no leader is known: [^\n]+\n$/)
    expect(table.stdout).toMatch(/^cluster meshmq \(\S+\), no leader, term \d+\n/)
    expect(table.stdout).toMatch(/^n3 +(follower|preCandidate|candidate) +voter +\d+ /m)
    for (const id of ['n1', 'n2'])
      expect(table.stdout).toMatch(new RegExp(`^${id} +(down|unreachable) +voter +- `, 'm'))
    expect(table.stdout).toMatch(new RegExp(`^${servers[0]}: no answer$`, 'm'))

    const json = await cluster(servers, 'status', '--token', 't1', '--json')
    expect([json.code, json.stderr]).toEqual([1, table.stderr])
    const printed = JSON.parse(json.stdout)
    expect(printed.leader).toBeUndefined()
    expect(printed.members.map((member: { status?: object }) => member.status !== undefined)).toEqual([
      false,
      false,
      true,
    ])
    expect(printed.unanswered.map(({ server }: { server: string }) => server)).toEqual(servers.slice(0, 3))

    const stranger = await cluster(servers, 'status', '--token', 'wrong')
    expect([stranger.code, stranger.stdout]).toEqual([1, ''])
    expect(stranger.stderr).toMatch(/^meshmq: Unauthorized: [^\n]+\n$/)
  })

  it('is that of a node that knows the leader, even if a removed node is listed first', async () => {
    const { urls } = await startAll(['n1', 'n2', 'n3'])
    const removed = await agreedLeader(Object.values(urls))
    expect(await cluster(Object.values(urls), 'remove', removed, '--accept-loss')).toMatchObject({ code: 0 })
    await eventually(async () => (await statusOf(urls[removed]!)).leader === undefined)
    const { code, stdout } = await cluster([urls[removed]!], 'status', '--json')
    expect(code).toBe(0)
    expect(JSON.parse(stdout)).toMatchObject({ role: 'leader', member: 'voter' })
  })
})

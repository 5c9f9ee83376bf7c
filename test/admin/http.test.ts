import { readFileSync } from 'node:fs'
import { createServer, request, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterEach, describe, expect, it } from 'vitest'
import {
  type AdminOptions,
  type AdminSource,
  createAdminHandler,
  NodeMetrics,
  type NodeStatus,
} from '../../node/admin/index.ts'
import { QUEUE_SERIES_MAX } from '../../node/admin/metrics/queue.ts'
import type { ProbeResult, QueueMetrics } from '../../node/admin/source.ts'
import { Access } from '../../node/auth/access.ts'
import { eventually } from '../support/eventually.ts'

const status: NodeStatus = {
  node: 'n1',
  failingScripts: [],
  memory: { alarm: 'none', raisedBy: [] },
  adapters: {},
  version: '1.2.3',
  clusterName: 'meshmq',
  clusterId: 'c-1',
  incarnation: 'i-1',
  bootId: 4,
  role: 'leader',
  term: 3,
  leader: 'n1',
  commitIndex: 12,
  appliedIndex: 11,
  lastIndex: 13,
  firstIndex: 5,
  checkpointIndex: 9,
  member: 'voter',
  doubt: 0,
  missingBodies: 0,
  diskFull: false,
  alarms: [],
  machineTimeMs: 9_000,
  machine: { version: 4, known: 4, waitsFor: [] },
  members: [{ id: 'n1', url: 'ws://127.0.0.1:7101', connected: true, down: false, role: 'voter' }],
  sessions: 2,
  queues: 1,
}

const noQueue = {
  ready: 0,
  unsettled: 0,
  delayed: 0,
  consumers: 0,
  isPaused: false,
  published: 0,
  delivered: 0,
  redelivered: 0,
  settled: 0,
  deadLetters: 0,
  deadLettered: 0,
}

class HandMadeSource implements AdminSource {
  queues: QueueMetrics[] = [
    {
      name: 'billing',
      ready: 5,
      unsettled: 2,
      delayed: 3,
      consumers: 1,
      isPaused: true,
      published: 40,
      delivered: 33,
      redelivered: 2,
      settled: 30,
      deadLetters: 4,
      deadLettered: 6,
    },
  ]
  well: ProbeResult = { ok: true }
  serving: ProbeResult = { ok: true }
  hashesTaken = 0
  isRestored = true

  healthy() {
    return this.well
  }

  knowsUsers() {
    return this.ready()
  }

  ready() {
    return this.serving
  }

  status() {
    return status
  }

  snapshotForHash = async () => this.hash();

  *hash(): Generator<undefined, string> {
    this.hashesTaken += 1
    yield
    return 'abc'
  }

  metrics() {
    const raft = {
      group: 0,
      incarnation: 1,
      term: 3,
      commitIndex: 12,
      appliedIndex: 11,
      isLeader: true,
      electionsTotal: 2,
      isVoter: true,
      firstIndex: 5,
      checkpointIndex: 9,
      doubt: 0,
      spareVoters: 1,
      peers: [{ id: 'n2', lagEntries: 3 }],
    }
    const storage = {
      segments: 2,
      checkpointBytes: 1_000,
      checkpointsTotal: 4,
      installsTotal: 1,
      missingBodies: 0,
      streamPages: { missing: 0, lost: 0, repaired: 0 },
      cleaner: { passes: 0, uncleanable: 0 },
      repairedBodiesTotal: 6,
      journal: { bytes: 8_192, ageMs: 90_000, lostBlocksTotal: 2, skippedIdsTotal: 3 },
      diskFreeBytes: 5_000,
      diskFull: false,
    }
    const totals = {
      published: 100,
      routedCopies: 150,
      unroutable: 1,
      delivered: 90,
      redelivered: 4,
      acked: 80,
      released: 3,
      rejected: 2,
      failed: 9,
      redriven: 5,
      duplicates: 7,
      moved: 12,
      failedOften: 8,
      expired: 0,
      returned: 0,
      dropped: 0,
      joined: 0,
      died: 0,
    }
    const state = this.isRestored ? { queues: this.queues, agesOf: async () => [90_000], totals } : undefined
    const traffic = {
      received: 21,
      confirmed: 17,
      refused: new Map([
        ['Unroutable', 3],
        ['NotFound', 1],
      ]),
      deadLettered: new Map([['expired', 11]]),
      customers: { deadLettersDeleted: 12, slowConsumersEnded: 13 },
      clients: { serving: 4, joining: 2, slow: 1 },
      sendBudget: { bytes: 0, bytesMax: 2 ** 27, dropped: 0 },
    }
    return { raft: [raft], storage, state, traffic, connections: 7, failedLogins: 3, warnings: 2, clockAheadMs: -500 }
  }
}

const servers: Server[] = []
afterEach(async () => {
  for (const server of servers.splice(0)) await new Promise((resolve) => server.close(resolve))
})

async function serve(source: AdminSource, options?: AdminOptions) {
  const server = createServer(createAdminHandler(source, options))
  servers.push(server)
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
  const { port } = server.address() as AddressInfo
  const ask = (path: string, init: { method?: string; headers?: Record<string, string> } = {}) =>
    new Promise<{ status: number; headers: NodeJS.Dict<string | string[]>; body: string }>((resolve, reject) => {
      const outgoing = request({ host: '127.0.0.1', port, path, agent: false, ...init }, async (response) => {
        const chunks: Buffer[] = []
        for await (const chunk of response) chunks.push(chunk)
        resolve({ status: response.statusCode ?? 0, headers: response.headers, body: Buffer.concat(chunks).toString() })
      })
      outgoing.on('error', reject).end()
    })
  return ask
}

describe('the probes', () => {
  it('return 200 while the node is healthy', async () => {
    const ask = await serve(new HandMadeSource())
    for (const path of ['/livez', '/healthz', '/readyz']) {
      const answer = await ask(path)
      expect([path, answer.status, JSON.parse(answer.body)]).toEqual([path, 200, { status: 'ok' }])
    }
  })

  it('return 503 with the reason, independently of each other', async () => {
    const source = new HandMadeSource()
    source.serving = { ok: false, reason: 'no leader is known' }
    const ask = await serve(source)
    expect((await ask('/healthz')).status).toBe(200)
    const ready = await ask('/readyz')
    expect(ready.status).toBe(503)
    expect(JSON.parse(ready.body)).toEqual({ status: 'unavailable', reason: 'no leader is known' })

    source.well = { ok: false, reason: 'stopping' }
    expect((await ask('/healthz')).status).toBe(503)
    expect((await ask('/livez')).status).toBe(200)
  })

  it('include warnings whether or not the node is ready', async () => {
    const source = new HandMadeSource()
    const ask = await serve(source)
    source.serving = { ok: true, warnings: ['in doubt'] }
    const ready = await ask('/readyz')
    expect([ready.status, JSON.parse(ready.body)]).toEqual([200, { status: 'ok', warnings: ['in doubt'] }])
    source.serving = { ok: false, reason: 'removed', warnings: ['in doubt'] }
    expect(JSON.parse((await ask('/readyz')).body)).toEqual({
      status: 'unavailable',
      reason: 'removed',
      warnings: ['in doubt'],
    })
  })

  it('respond to HEAD without a body', async () => {
    const answer = await (await serve(new HandMadeSource()))('/readyz', { method: 'HEAD' })
    expect([answer.status, answer.body]).toEqual([200, ''])
  })
})

describe('the spelling of a path', () => {
  const spellings = (path: string) => [
    path,
    `${path}/`,
    `/${path}`,
    `${path}?verbose=1`,
    `http://any.host${path}`,
    `HTTP://any.host:7101${path}/?a`,
  ]

  it.each(['/livez', '/healthz', '/readyz', '/status', '/metrics'])('does not matter for %s', async (path) => {
    const ask = await serve(new HandMadeSource())
    for (const spelling of spellings(path)) expect([spelling, (await ask(spelling)).status]).toEqual([spelling, 200])
  })

  it('opens no path that needs a token', async () => {
    const ask = await serve(new HandMadeSource(), { access: new Access(['t1']) })
    for (const spelling of spellings('/status'))
      expect([spelling, (await ask(spelling)).status]).toEqual([spelling, 401])
  })
})

describe('the page at /', () => {
  const browser = { accept: 'text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8' }

  it('names node and version, and links to the other paths, as HTML without scripts', async () => {
    const { status, headers, body } = await (await serve(new HandMadeSource()))('/', { headers: browser })
    expect([status, headers['content-type'], headers.vary]).toEqual([200, 'text/html; charset=utf-8', 'Accept'])
    expect(headers['content-security-policy']).toMatch(/^default-src 'none'; style-src 'sha256-[^']+';/)
    expect(body).toContain('<h1>meshmq 1.2.3, node n1</h1>')
    expect(body).toContain('<a href="/status">')
    expect(body).toContain('<a href="/metrics">')
    expect(body).toContain('README.md')
  })

  it.each([undefined, '*/*', 'application/json', 'text/html;q=0, text/plain'])(
    'is text for Accept: %s',
    async (accept) => {
      const answer = await (await serve(new HandMadeSource()))('/', accept === undefined ? {} : { headers: { accept } })
      expect(answer.headers['content-type']).toBe('text/plain; charset=utf-8')
      expect(answer.body).toMatch(/^meshmq 1\.2\.3, node n1\n/)
      expect(answer.body).toContain('/status ')
      expect(answer.body).not.toContain('<')
    },
  )

  it('hides node and version where a token is required and missing', async () => {
    const ask = await serve(new HandMadeSource(), { access: new Access(['t1']) })
    const hidden = await ask('/', { headers: browser })
    expect(hidden.status).toBe(200)
    expect(hidden.body).not.toMatch(/1\.2\.3|n1/)
    expect((await ask('/', { headers: { authorization: 'Bearer t1' } })).body).toContain('node n1')
  })
})

describe('/status', () => {
  it('is the node status as JSON', async () => {
    const answer = await (await serve(new HandMadeSource()))('/status?stateHash=0')
    expect(answer.headers['content-type']).toBe('application/json; charset=utf-8')
    expect(answer.headers['cache-control']).toBe('no-store')
    expect(JSON.parse(answer.body)).toEqual(status)
  })

  it('hashes the state unless stateHash=0 is given', async () => {
    const source = new HandMadeSource()
    const ask = await serve(source)
    expect(JSON.parse((await ask('/status?stateHash=0')).body)).toEqual(status)
    expect(source.hashesTaken).toBe(0)
    expect(JSON.parse((await ask('/status')).body)).toEqual({ ...status, stateHash: 'abc' })
    expect(source.hashesTaken).toBe(1)
  })
})

describe('/metrics', () => {
  it('reports Raft, queues, totals, connections and the process', async () => {
    const answer = await (await serve(new HandMadeSource()))('/metrics')
    expect(answer.headers['content-type']).toBe('text/plain; version=0.0.4; charset=utf-8')
    const lines = answer.body.split('\n')
    for (const line of [
      'meshmq_raft_term{group="0",incarnation="1"} 3',
      'meshmq_raft_commit_index{group="0",incarnation="1"} 12',
      'meshmq_raft_applied_index{group="0",incarnation="1"} 11',
      'meshmq_raft_is_leader{group="0",incarnation="1"} 1',
      'meshmq_raft_elections_total{group="0",incarnation="1"} 2',
      'meshmq_queue_messages_ready{queue="billing"} 5',
      'meshmq_queue_messages_unsettled{queue="billing"} 2',
      'meshmq_queue_messages_delayed{queue="billing"} 3',
      'meshmq_messages_delayed 3',
      'meshmq_queue_messages_unacked{queue="billing"} 2',
      'meshmq_queue_messages_published_total{queue="billing"} 40',
      'meshmq_queue_messages_delivered_total{queue="billing"} 33',
      'meshmq_queue_messages_redelivered_total{queue="billing"} 2',
      'meshmq_queue_messages_settled_total{queue="billing"} 30',
      'meshmq_queue_oldest_message_age_seconds{queue="billing"} 90',
      'meshmq_queue_consumers{queue="billing"} 1',
      'meshmq_queue_paused{queue="billing"} 1',
      'meshmq_messages_published_total 100',
      'meshmq_messages_routed_total 150',
      'meshmq_messages_unroutable_total 1',
      'meshmq_messages_delivered_total 90',
      'meshmq_messages_redelivered_total 4',
      'meshmq_messages_acknowledged_total 80',
      'meshmq_messages_released_total 3',
      'meshmq_messages_rejected_total 2',
      'meshmq_messages_failed_total 9',
      'meshmq_messages_failed_often_total 8',
      'meshmq_customer_dead_letters_deleted_total 12',
      'meshmq_customer_sessions_ended_total 13',
      'meshmq_messages_redriven_total 5',
      'meshmq_queue_dead_lettered_total{queue="billing"} 6',
      'meshmq_dead_letters 4',
      'meshmq_raft_is_voter{group="0",incarnation="1"} 1',
      'meshmq_raft_first_index{group="0",incarnation="1"} 5',
      'meshmq_raft_checkpoint_index{group="0",incarnation="1"} 9',
      'meshmq_raft_in_doubt{group="0",incarnation="1"} 0',
      'meshmq_raft_peer_lag_entries{group="0",incarnation="1",peer="n2"} 3',
      'meshmq_wal_segments 2',
      'meshmq_checkpoint_bytes 1000',
      'meshmq_checkpoints_total 4',
      'meshmq_installs_total 1',
      'meshmq_bodies_missing 0',
      'meshmq_bodies_repaired_total 6',
      'meshmq_journal_bytes 8192',
      'meshmq_journal_age_seconds 90',
      'meshmq_journal_blocks_lost_total 2',
      'meshmq_journal_ids_skipped_total 3',
      'meshmq_disk_free_bytes 5000',
      'meshmq_disk_full 0',
      'meshmq_connections 7',
      'meshmq_warnings 2',
      'meshmq_client_connections{state="serving"} 4',
      'meshmq_client_connections{state="joining"} 2',
      'meshmq_client_connections{state="slow"} 1',
      'meshmq_messages_received_total 21',
      'meshmq_messages_confirmed_total 17',
      'meshmq_messages_refused_total{code="NotFound"} 1',
      'meshmq_messages_refused_total{code="QueueFull"} 0',
      'meshmq_messages_unroutable_returned_total 3',
      'meshmq_messages_unroutable_dropped_total 1',
      'meshmq_messages_dead_lettered_total{reason="expired"} 11',
      'meshmq_messages_dead_lettered_total{reason="failed"} 0',
      'meshmq_queues 1',
      'meshmq_queues_paused 1',
      'meshmq_clock_ahead_seconds -0.5',
    ]) {
      expect(lines).toContain(line)
    }
    expect(answer.body).toMatch(/^process_resident_memory_bytes \d+$/m)
  })

  it('has no metric that is missing in the reference of metrics', async () => {
    const { body } = await (await serve(new HandMadeSource()))('/metrics')
    const names = [...body.matchAll(/^# TYPE (meshmq_\w+)/gm)].map(([, name]) => name!)
    expect(names).toContain('meshmq_queues')
    const page = readFileSync(new URL('../../docs/reference/metrics.md', import.meta.url), 'utf8')
    const spelt = page.replaceAll(/(meshmq_\w*)\{([\w,]+)\}(\w*)/g, (_, before: string, parts: string, after: string) =>
      parts
        .split(',')
        .map((part) => before + part + after)
        .join(' '),
    )
    expect(names.filter((name) => !new RegExp(`\\b${name}\\b`).test(spelt))).toEqual([])
  })

  it('omits the metrics of the replicated state until the node has restored that state', async () => {
    const source = new HandMadeSource()
    source.isRestored = false
    const ask = await serve(source)
    const { status, body } = await ask('/metrics')
    expect(status).toBe(200)
    expect(body).toContain('meshmq_raft_is_leader')
    expect(body).not.toMatch(/^meshmq_(queue|messages_(published|routed|delivered|acknowledged))/m)
    source.isRestored = true
    expect((await ask('/metrics')).body).toContain('meshmq_messages_published_total 100')
  })

  it('has no series for a deleted queue', async () => {
    const source = new HandMadeSource()
    const ask = await serve(source)
    await ask('/metrics')
    source.queues = []
    expect((await ask('/metrics')).body).not.toContain('billing')
  })

  it('keeps counting syncs from scrape to scrape', async () => {
    const metrics = new NodeMetrics()
    const ask = await serve(new HandMadeSource(), { metrics })
    metrics.observeSync(0.0002)
    await ask('/metrics')
    metrics.observeSync(0.3)
    const { body } = await ask('/metrics')
    expect(body).toContain('meshmq_wal_sync_duration_seconds_bucket{le="0.00025"} 1')
    expect(body).toContain('meshmq_wal_sync_duration_seconds_bucket{le="0.5"} 2')
    expect(body).toContain('meshmq_wal_sync_duration_seconds_count 2')
  })

  it('reports the longest stall of the event loop since the last scrape, from the first scrape to stop', async () => {
    const metrics = new NodeMetrics()
    const ask = await serve(new HandMadeSource(), { metrics })
    const stall = async () =>
      Number(/^meshmq_event_loop_stall_max_seconds (\S+)$/m.exec((await ask('/metrics')).body)?.[1])
    const stallFor = async (ms: number) => {
      // This is longer than the unmonitored start of a measurement window.
      await new Promise((resolve) => setTimeout(resolve, 20))
      const startedAt = performance.now()
      while (performance.now() - startedAt < ms);
    }
    await stallFor(100)
    expect(await stall()).toBe(0)
    metrics.start()
    await stallFor(100)
    expect(await stall()).toBe(0)
    await stallFor(100)
    expect(await stall()).toBeGreaterThanOrEqual(0.08)
    // The next scrape covers only the time since then: the stall is shorter, unless the machine itself stalls.
    await eventually(async () => (await stall()) < 0.05)
    metrics.stop()
    await stall()
    await stallFor(100)
    expect(await stall()).toBe(0)
  })

  it('gives series only to the deepest queues, and sums all', async () => {
    const source = new HandMadeSource()
    const count = 2 * QUEUE_SERIES_MAX + 500
    source.queues = Array.from({ length: count }, (_, i) => ({ ...noQueue, name: `q${i}`, ready: i }))
    const { body } = await (await serve(source))('/metrics')
    expect(body.match(/^meshmq_queue_messages_ready\{queue=/gm)).toHaveLength(QUEUE_SERIES_MAX)
    expect(body).toContain(`meshmq_queue_messages_ready{queue="q${count - 1}"} ${count - 1}\n`)
    expect(body).toContain(`{queue="q${count - QUEUE_SERIES_MAX}"}`)
    expect(body).not.toContain(`{queue="q${count - QUEUE_SERIES_MAX - 1}"}`)
    expect(body).toContain(`meshmq_queues_without_series ${count - QUEUE_SERIES_MAX}\n`)
    const others = count - QUEUE_SERIES_MAX
    expect(body).toContain(`meshmq_queue_messages_ready{others="true"} ${(others * (others - 1)) / 2}\n`)
    expect(body).not.toMatch(/_total\{others/)
    expect(body).toContain(`meshmq_messages_ready ${(count * (count - 1)) / 2}\n`)
  })

  it('yields to other work, however many queues there are', async () => {
    let read = 0
    let mostInTurn = 0
    const source = new HandMadeSource()
    source.queues = {
      *[Symbol.iterator]() {
        for (let i = 0; i < 20_000; i++) {
          mostInTurn = Math.max(mostInTurn, ++read)
          yield { ...noQueue, name: `q${i}` }
        }
      },
    } as never
    let isDone = false
    const turn = () => {
      read = 0
      if (!isDone) setImmediate(turn)
    }
    turn()
    expect(await new NodeMetrics().render(source.metrics())).toContain('meshmq_queues 20000\n')
    isDone = true
    expect(mostInTurn).toBeLessThan(2_500)
  })

  it('escapes a queue name that holds quotes', async () => {
    const source = new HandMadeSource()
    source.queues = [{ ...noQueue, name: 'a"b\\c', ready: 1 }]
    expect((await (await serve(source))('/metrics')).body).toContain(
      'meshmq_queue_messages_ready{queue="a\\"b\\\\c"} 1',
    )
  })

  it('keeps two nodes of one process apart', async () => {
    const first = new NodeMetrics()
    first.observeSync(0.1)
    const ask = await serve(new HandMadeSource(), { metrics: new NodeMetrics() })
    expect((await ask('/metrics')).body).toContain('meshmq_wal_sync_duration_seconds_count 0')
  })
})

describe('a cluster with tokens', () => {
  it('shows status and metrics only to clients that have one', async () => {
    const ask = await serve(new HandMadeSource(), { access: new Access(['t1', 't2']) })
    for (const path of ['/status', '/metrics']) {
      for (const headers of [undefined, { authorization: 'Bearer t3' }, { authorization: 'Basic t1' }]) {
        const answer = await ask(path, headers && { headers })
        expect(answer.status).toBe(401)
        expect(JSON.parse(answer.body).error.code).toBe('Unauthorized')
      }
      expect((await ask(path, { headers: { authorization: 'Bearer t2' } })).status).toBe(200)
    }
  })

  it('leaves the probes open', async () => {
    const ask = await serve(new HandMadeSource(), { access: new Access(['t1']) })
    for (const path of ['/livez', '/healthz', '/readyz']) expect((await ask(path)).status).toBe(200)
  })
})

describe('anything else', () => {
  it.each(['/nothing', '/status/x', '//nothing', '/constructor', '/__proto__', '/readyz%2f', 'ftp://host/livez'])(
    '%s is not found',
    async (path) => {
      const answer = await (await serve(new HandMadeSource()))(path)
      expect(answer.status).toBe(404)
      expect(JSON.parse(answer.body).error.code).toBe('NotFound')
    },
  )

  it.each(['POST', 'PUT', 'DELETE'])('%s is not allowed', async (method) => {
    const answer = await (await serve(new HandMadeSource()))('/status', { method })
    expect(answer.status).toBe(405)
    expect(answer.headers.allow).toBe('GET, HEAD')
    expect(JSON.parse(answer.body).error.code).toBe('Validation')
  })

  it('OPTIONS lists the methods of a path, and of the server', async () => {
    const ask = await serve(new HandMadeSource(), { access: new Access(['t1']) })
    const allowed = async (path: string) => {
      const { status, headers } = await ask(path, { method: 'OPTIONS' })
      return [status, headers.allow]
    }
    expect(await allowed('/status')).toEqual([204, 'GET, HEAD'])
    expect(await allowed('*')).toEqual([204, 'GET, HEAD, POST'])
    expect(await allowed('/nothing')).toEqual([404, undefined])
  })
})

/** Tests the command line against the cluster that it starts itself: what a newcomer does in the first five minutes. */
import { rmSync } from 'node:fs'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { type Client, connect, type QueueStats } from '../../client/index.ts'
import { eventually } from '../support/eventually.ts'
import { freePortRow, freePorts, realDiskFolder } from '../support/place.ts'
import { CliProcess, runCli, runCliInOwnProcess } from './run-cli.ts'

const NODES = 3
let data: string
let port: number
let dev: CliProcess
let environment: Record<string, string>
/** Checks the effects of the commands. */
let client: Client
const running: CliProcess[] = []

function start(args: readonly string[]): CliProcess {
  const process = new CliProcess(args, environment)
  running.push(process)
  return process
}

function mesh(...args: string[]) {
  return runCli(args, { environment })
}

beforeAll(async () => {
  data = realDiskFolder()
  port = await freePortRow(NODES)
  const servers = Array.from({ length: NODES }, (_, i) => `ws://127.0.0.1:${port + i}`)
  environment = { MESHMQ_SERVERS: servers.join(',') }
  dev = start(['dev', '--port', String(port), '--data', data])
  await dev.printed(/Ctrl-C stops it\./)
  client = await connect({ servers })
})

afterAll(async () => {
  await client.close()
  for (const process of running.toReversed()) process.child.kill('SIGTERM')
  await Promise.all(running.map((process) => process.ended()))
  rmSync(data, { recursive: true, force: true })
})

/** Resolves when the queue has a consumer. From then on messages are stored for it. */
async function consumed(queue: string): Promise<void> {
  await eventually(async () => (await statsOf(queue)).consumers === 1, { what: `${queue} has a consumer` })
}

function statsOf(queue: string): Promise<QueueStats> {
  return client.queue(queue).stats({ consistent: true })
}

/** Makes a queue that is bound and empty. */
async function emptyQueue(name: string, pattern: string): Promise<void> {
  await client.queue(name).declare()
  await client.queue(name).bind(pattern)
}

/** Process ids of the nodes of the current dev. */
function nodePids(): number[] {
  return [...dev.stdout.matchAll(/pid (\d+)/g)].map(([, pid]) => Number(pid))
}

function isRunning(pid: number): boolean {
  try {
    process.kill(pid, 0)
    return true
  } catch {
    return false
  }
}

describe('meshmq dev', () => {
  it('names the nodes, the leader, the data directory and what to try next', () => {
    expect(dev.stdout).toContain(`3 nodes are ready, data in ${data}`)
    for (let i = 0; i < NODES; i++) expect(dev.stdout).toContain(`n${i + 1}  ws://127.0.0.1:${port + i}  pid `)
    expect(dev.stdout.match(/ {2}leader$/gm)).toHaveLength(1)
    expect(dev.stdout).toContain(`  meshmq cluster status --server ws://127.0.0.1:${port}`)
  })

  it('shows commands with npx if npm has started it, because another terminal does not know the command meshmq', async () => {
    const own = realDiskFolder()
    const [first] = await freePorts(1)
    const args = ['dev', '--nodes', '1', '--port', String(first), '--data', own]
    const process = new CliProcess(args, { npm_execpath: '/usr/lib/node_modules/npm/bin/npm-cli.js' })
    try {
      await process.printed(/Ctrl-C stops it\./)
      expect(process.stdout).toContain(`\n  npx meshmq cluster status --server ws://127.0.0.1:${first}\n`)
    } finally {
      process.child.kill('SIGTERM')
      await process.ended()
      rmSync(own, { recursive: true, force: true })
    }
  })
})

describe('meshmq pub and sub', () => {
  it('carry a message to subscribers, as text and as JSON', async () => {
    const text = start(['sub', 'greetings.*', '--queue', 'greeted', '--count', '1'])
    const json = start(['sub', 'greetings.#', '--queue', 'greeted-json', '--count', '1', '--json'])
    await consumed('greeted')
    await consumed('greeted-json')
    const options = ['--json-body', '--header', 'tenant=acme', '--key', 'acme', '--priority', '9']
    const published = await start(['pub', 'greetings.world', '{"hello":"you"}', ...options]).ended()
    expect([published.code, published.stderr]).toEqual([0, ''])
    expect(published.stdout).toMatch(/^published \S+\n$/)

    expect(await text.ended()).toEqual({ code: 0, stdout: 'greetings.world {"hello":"you"}\n', stderr: '' })
    const received = await json.ended()
    expect(received.code).toBe(0)
    expect(JSON.parse(received.stdout)).toMatchObject({
      id: published.stdout.trim().split(' ')[1],
      topic: 'greetings.world',
      attempt: 1,
      headers: { tenant: 'acme' },
      key: 'acme',
      priority: 9,
      body: { hello: 'you' },
    })
  })

  it('acknowledge exactly what was printed', async () => {
    await emptyQueue('work', 'work.#')
    expect((await mesh('pub', 'work.item', 'x', '--count', '5')).stdout).toBe('published 5 messages\n')
    const two = await mesh('sub', 'work.#', '--queue', 'work', '--count', '2')
    expect(two).toEqual({ code: 0, stdout: 'work.item x\nwork.item x\n', stderr: '' })
    expect(await statsOf('work')).toMatchObject({ ready: 3, unsettled: 0, consumers: 0 })
    expect((await mesh('sub', 'work.#', '--queue', 'work', '--count', '3')).stdout).toBe('work.item x\n'.repeat(3))
    expect(await statsOf('work')).toMatchObject({ ready: 0, unsettled: 0 })
  })

  it('receive messages of a queue once, and requeue those that are not acknowledged', async () => {
    await emptyQueue('asked', 'asked.#')
    const nothing = "meshmq: the queue 'asked' has no message to deliver\n"
    expect(await mesh('queue', 'receive', 'asked')).toEqual({ code: 0, stdout: '', stderr: nothing })
    expect(await mesh('queue', 'receive', 'asked', '--json')).toEqual({ code: 0, stdout: '', stderr: '' })
    await mesh('pub', 'asked.item', 'x', '--count', '3')
    const seen = await mesh('queue', 'receive', 'asked', '--max', '2')
    expect(seen).toEqual({ code: 0, stdout: 'asked.item x\n'.repeat(2), stderr: '' })
    expect(await statsOf('asked')).toMatchObject({ ready: 3, unsettled: 0 })
    const taken = await mesh('queue', 'receive', 'asked', '--max', '5', '--wait', '1000', '--ack', '--json')
    const lines = taken.stdout.trim().split('\n')
    expect(lines.map((line) => JSON.parse(line).attempt)).toEqual([2, 2, 1])
    expect(await statsOf('asked')).toMatchObject({ ready: 0, unsettled: 0 })
    expect((await mesh('queue', 'receive', 'nowhere')).code).not.toBe(0)
  })

  it('put messages into one queue without a binding', async () => {
    const missing = await mesh('queue', 'send', 'unbound', 'x')
    expect(missing).toMatchObject({ code: 1, stderr: expect.stringContaining("there is no queue 'unbound'") })
    await mesh('queue', 'declare', 'unbound')
    expect(await mesh('queue', 'send', 'unbound', 'hello')).toMatchObject({ code: 0, stderr: '' })
    expect((await mesh('queue', 'receive', 'unbound', '--ack')).stdout).toBe('unbound hello\n')
  })

  it('fail if no queue gets a message, except with --no-require-queue', async () => {
    for (const flags of [[], ['--json'], ['--require-queue']]) {
      const stderr = expect.stringMatching(/Unroutable: no queue is bound to 'nobody.listens'.*--no-require-queue/)
      expect(await mesh('pub', 'nobody.listens', 'x', ...flags)).toMatchObject({ code: 1, stderr })
    }
    expect(await mesh('pub', 'nobody.listens', 'x', '--no-require-queue')).toMatchObject({ code: 0, stderr: '' })
  })

  it('purge a queue only with a confirmation', async () => {
    await mesh('queue', 'declare', 'full')
    await mesh('queue', 'send', 'full', 'x', '--count', '3')
    expect(await mesh('queue', 'purge', 'full')).toMatchObject({ code: 2, stderr: expect.stringContaining('--yes') })
    expect(await statsOf('full')).toMatchObject({ ready: 3 })
    const { stdout } = await mesh('queue', 'purge', 'full', '--yes')
    expect(stdout).toBe('deleted 3 waiting and 0 delayed messages\n')
    expect(await statsOf('full')).toMatchObject({ ready: 0 })
  })

  it('show dead letters with their errors, and redrive them', async () => {
    await mesh('queue', 'declare', 'mails', 'maxAttempts=1', 'retry=10,2')
    await mesh('queue', 'send', 'mails', 'x', '--count', '3')
    expect((await mesh('queue', 'info', 'mails')).stdout).toMatch(/^retry +10,2,3600000$/m)
    const [first, ...others] = await client.queue('mails').receive({ max: 3, waitMs: 5_000 })
    await first!.nack({ error: 'no mail\nserver' })
    await Promise.all(others.map((message) => message.reject()))

    expect((await mesh('dlq', 'ls')).stdout).toBe(
      'ORIGIN  REASON    MESSAGES  QUEUE\nmails   rejected  2         meshmq.dead-letters\nmails   failed    1         meshmq.dead-letters\n',
    )
    const shown = await mesh('dlq', 'show', '--reason', 'failed')
    expect(shown.stdout).toMatch(/^mails x\n {2}\S+Z failed in 'mails', delivered once: no mail server\n$/)
    const json = (await mesh('dlq', 'show', '--origin', 'mails', '--json')).stdout.trim().split('\n')
    expect(json.map((line) => JSON.parse(line).deadLetters[0].reason).sort()).toEqual([
      'failed',
      'rejected',
      'rejected',
    ])
    expect(await mesh('dlq', 'redrive')).toMatchObject({ code: 2, stderr: expect.stringContaining('--yes') })
    expect(await mesh('dlq', 'redrive', '--reason', 'rejected', '--yes', '--json')).toEqual({
      code: 0,
      stdout: '{"moved":2}\n',
      stderr: '',
    })
    expect((await mesh('dlq', 'redrive', '--yes', '--rate', '100')).stdout).toBe('moved 1 message\n')
    expect((await mesh('dlq', 'ls')).stdout).toBe('no dead letters\n')
    expect(await statsOf('mails')).toMatchObject({ ready: 3 })
    await mesh('queue', 'declare', 'mails', 'retry=null')
    expect(await statsOf('mails')).not.toHaveProperty('retry')
  })

  it('override the settings that applications declare', async () => {
    await mesh('queue', 'declare', 'slow.jobs', 'visibilityTimeoutMs=5000')
    expect(await mesh('queue', 'set', 'slow.*', 'visibilityTimeoutMs=60000')).toEqual({
      code: 0,
      stdout: '',
      stderr: '',
    })
    expect(await statsOf('slow.jobs')).toMatchObject({ visibilityTimeoutMs: 60_000 })
    expect((await mesh('queue', 'settings')).stdout).toMatch(/^slow\.\* +visibilityTimeoutMs=60000$/m)
    const early = await mesh('queue', 'set', 'slow.later', 'visibilityTimeoutMs=1000')
    expect(early.stderr).toContain("there is no queue 'slow.later' yet")
    for (const name of ['slow.*', 'slow.later']) await mesh('queue', 'unset', name)
    expect(await statsOf('slow.jobs')).toMatchObject({ visibilityTimeoutMs: 5_000 })
    expect((await mesh('queue', 'settings')).stdout).toBe('no settings\n')
  })

  it('store every one of many messages', async () => {
    await emptyQueue('many', 'many')
    const published = await mesh('pub', 'many', 'x', '--count', '5000', '--json')
    expect(JSON.parse(published.stdout)).toMatchObject({ published: 5_000, lastId: expect.any(String) })
    expect(await statsOf('many')).toMatchObject({ ready: 5_000 })
  })

  it('take the body from standard input as it is', async () => {
    const subscriber = start(['sub', 'stdin.test', '--count', '1', '--queue', 'stdin'])
    await consumed('stdin')
    expect((await runCliInOwnProcess(['pub', 'stdin.test', '-'], { input: 'two\nlines', environment })).code).toBe(0)
    expect((await subscriber.ended()).stdout).toBe('stdin.test two\nlines\n')
  })

  it('end quietly when the reader closes the pipe', async () => {
    const subscriber = start(['sub', 'pipe.test', '--queue', 'pipe'])
    await consumed('pipe')
    subscriber.child.stdout!.destroy()
    await mesh('pub', 'pipe.test', 'x', '--count', '100')
    expect(await subscriber.ended()).toEqual({ code: 0, stdout: '', stderr: '' })
    // The messages are requeued at once: no lease has to expire first.
    expect(await statsOf('pipe')).toMatchObject({ ready: 100, unsettled: 0, consumers: 0 })
  })

  it('carry a file that is no text, byte by byte', async () => {
    await emptyQueue('files', 'files')
    const image = Uint8Array.from({ length: 1_000 }, (_, i) => (i * 7) % 256)
    expect((await runCliInOwnProcess(['pub', 'files', '-'], { input: image, environment })).code).toBe(0)
    const [message] = await client.queue('files').receive()
    expect(Uint8Array.from(message!.body)).toEqual(image)
    await message!.nack()
    expect((await mesh('queue', 'receive', 'files')).stdout).toMatch(/^files \{"type":"Buffer","data":\[0,7,14/)
  })

  it('make each line a message, and name the line that is wrong', async () => {
    await emptyQueue('lines', 'lines')
    const input = '{"n":1}\r\n\n{"n":2}\nnope\n{"n":3}'
    const { code, stderr } = await runCliInOwnProcess(['pub', 'lines', '--lines', '-j'], { input, environment })
    expect(code).toBe(2)
    expect(stderr).toMatch(/standard input, line 4 is not valid JSON: .*; 2 messages were published before\n$/)
    const messages = await client.queue('lines').receive({ max: 10 })
    expect(messages.map(({ body }) => body)).toEqual([{ n: 1 }, { n: 2 }])
    await Promise.all(messages.map((message) => message.ack()))
  })

  it('refuse a pattern as a topic', async () => {
    const { code, stderr } = await mesh('pub', 'orders.*', 'x')
    expect(code).toBe(2)
    expect(stderr).toMatch(/^meshmq: Validation: [^\n]+\n$/)
  })
})

describe('meshmq request and reply', () => {
  it('fail at once without a responder', async () => {
    const { code, stdout, stderr } = await mesh('request', 'nobody.there', 'x')
    expect([code, stdout]).toEqual([1, ''])
    expect(stderr).toMatch(/^meshmq: NoResponders: [^\n]+\n$/)
  })

  it('end by the signal that interrupts them while they wait', async () => {
    let ask = () => {}
    const asked = new Promise<void>((resolve) => {
      ask = resolve
    })
    const responder = await client.respond('never.answered', () => {
      ask()
      return new Promise(() => {})
    })
    const waiting = start(['request', 'never.answered', '--timeout', '60000'])
    await asked
    waiting.child.kill('SIGINT')
    expect(await waiting.ended()).toEqual({ code: null, stdout: '', stderr: '' })
    expect(waiting.child.signalCode).toBe('SIGINT')
    await responder.close({ timeoutMs: 1 })
  })

  it('exchange a fixed answer', async () => {
    const responder = start(['reply', 'price.*', '{"price":3}', '--json-body', '--count', '1'])
    const reply = await eventually(async () => {
      const result = await mesh('request', 'price.quote', '{"sku":7}', '--json-body', '--json')
      return result.code === 0 && result
    })
    expect(JSON.parse(reply.stdout)).toMatchObject({ body: { price: 3 } })
    expect(await responder.ended()).toEqual({ code: 0, stdout: 'price.quote {"sku":7}\n', stderr: '' })
  })

  it('echo, and end by Ctrl-C', async () => {
    const responder = start(['reply', 'echo.#', '--echo'])
    const reply = await eventually(async () => {
      const result = await mesh('request', 'echo.this', 'hello there')
      return result.code === 0 && result
    })
    expect(reply.stdout).toBe('hello there\n')
    responder.child.kill('SIGINT')
    expect((await responder.ended()).code).toBe(0)
  })
})

describe('meshmq queue and cluster', () => {
  it('list queues as a table and as JSON', async () => {
    await emptyQueue('listed', 'listed.topic')
    await mesh('pub', 'listed.topic', 'x', '--count', '7')
    const { stdout } = await mesh('queue', 'ls')
    expect(stdout).toMatch(/^QUEUE +READY +IN-FLIGHT +CONSUMERS +BINDINGS +DELAYED +PAUSED\n/)
    expect(stdout).toMatch(/^listed +7 +0 +0 +listed\.topic +0$/m)
    const all = JSON.parse((await mesh('queue', 'ls', '--json')).stdout) as QueueStats[]
    expect(all.find(({ queue }) => queue === 'listed')).toMatchObject({ ready: 7, bindings: ['listed.topic'] })
  })

  it('show one queue as a table and as JSON', async () => {
    await emptyQueue('shown', 'shown.topic')
    const table = await mesh('queue', 'info', 'shown')
    expect(table.stdout).toMatch(/^QUEUE +shown\n/)
    expect(table.stdout).toMatch(/^bindings +shown\.topic$/m)
    const json = await mesh('queue', 'info', 'shown', '--local', '--json')
    expect(JSON.parse(json.stdout)).toMatchObject({ queue: 'shown', ready: 0, bindings: ['shown.topic'] })
  })

  it('make, bind, unbind and delete a queue', async () => {
    const silent = { code: 0, stdout: '', stderr: '' }
    expect(await mesh('queue', 'declare', 'made')).toEqual(silent)
    expect(await mesh('queue', 'declare', 'made')).toEqual(silent)
    expect(await mesh('queue', 'bind', 'made', 'made.#')).toEqual(silent)
    await mesh('pub', 'made.by.hand', 'x')
    expect(await statsOf('made')).toMatchObject({ durable: true, ready: 1, bindings: ['made.#'] })
    expect(await mesh('queue', 'unbind', 'made', 'made.#')).toEqual(silent)
    expect(await mesh('queue', 'unbind', 'made', 'made.#')).toMatchObject({
      code: 0,
      stderr: expect.stringContaining("'made' has no binding 'made.#'"),
    })
    await mesh('pub', 'made.by.hand', 'x', '--no-require-queue')
    expect(await statsOf('made')).toMatchObject({ ready: 1, bindings: [] })
    expect(await mesh('queue', 'delete', 'made', '--yes')).toEqual(silent)
    await expect(statsOf('made')).rejects.toMatchObject({ code: 'NotFound' })
  })

  it('accept the command names that other tools use', async () => {
    expect((await mesh('queue', 'create', 'named')).code).toBe(0)
    expect((await mesh('queue', 'list')).stdout).toMatch(/^named /m)
    expect((await mesh('queue', 'rm', 'named')).code).toBe(0)
    expect((await mesh('queue', 'list')).stdout).not.toMatch(/^named /m)
    await emptyQueue('named', 'named')
    expect((await mesh('queue', 'remove', 'named')).code).toBe(0)
    expect((await mesh('queue', 'list')).stdout).not.toMatch(/^named /m)
  })

  it('read the servers, as the SDK does, from a variable with an address on each line', async () => {
    const servers = environment.MESHMQ_SERVERS!.replaceAll(',', '\n')
    expect((await runCli(['queue', 'ls'], { environment: { MESHMQ_SERVERS: `${servers}\n` } })).code).toBe(0)
    vi.stubEnv('MESHMQ_SERVERS', `${servers}\n`)
    const other = await connect().finally(() => vi.unstubAllEnvs())
    await other.close()
  })

  it('report that there is no such queue', async () => {
    for (const command of ['info', 'delete', 'receive']) {
      const { code, stderr } = await mesh('queue', command, 'no-such-queue')
      expect(code).toBe(1)
      expect(stderr).toMatch(/^meshmq: NotFound: [^\n]+\n$/)
    }
  })

  it('show every member of the cluster', async () => {
    const { code, stdout } = await mesh('cluster', 'status')
    expect(code).toBe(0)
    expect(stdout).toMatch(/^cluster meshmq \(\S+\), leader n\d, term \d+\n/)
    for (let i = 0; i < NODES; i++) {
      expect(stdout).toMatch(new RegExp(`^n${i + 1} +(leader|follower) .* ws://127.0.0.1:${port + i}$`, 'm'))
    }
    const status = JSON.parse((await mesh('cluster', 'status', '--json')).stdout)
    expect(status).toMatchObject({ leader: expect.stringMatching(/^n\d$/), clusterName: 'meshmq' })
    expect(status.members).toHaveLength(NODES)
  })

  it('hand leadership over, and print the members', async () => {
    const before = JSON.parse((await mesh('cluster', 'status', '--json')).stdout)
    const to = ['n1', 'n2', 'n3'].find((id) => id !== before.leader)!
    const { code, stdout } = await mesh('cluster', 'transfer-leader', to)
    expect([code, stdout]).toEqual([0, `leader    ${to}\nvoters    n1 n2 n3\nlearners  -\n`])
    const any = await mesh('cluster', 'transfer-leader', '--json', '--timeout', '20')
    expect(JSON.parse(any.stdout)).toMatchObject({ voters: ['n1', 'n2', 'n3'], learners: [] })
    expect(JSON.parse(any.stdout).leader).not.toBe(to)
  })

  it('refuse impossible changes on one line, with the reason', async () => {
    const unknown = await mesh('cluster', 'remove', 'n9')
    expect([unknown.code, unknown.stdout]).toEqual([1, ''])
    expect(unknown.stderr).toMatch(/^meshmq: NotFound: [^\n]*'n9'[^\n]*\n$/)
    const member = await mesh('cluster', 'promote', 'n1')
    expect(member.stderr).toMatch(/^meshmq: Precondition: [^\n]+\n$/)
    const stranger = await mesh('cluster', 'add', 'n4')
    expect(stranger.stderr).toMatch(/^meshmq: NotFound: [^\n]*give its URL\n$/)
    expect((await mesh('cluster', 'remove')).code).toBe(2)
    expect((await mesh('cluster', 'remove', 'n1', '--timeout', '0')).code).toBe(2)
    const [unused] = await freePorts(1)
    const nobody = await mesh('cluster', 'remove', 'n1', '--server', `ws://127.0.0.1:${unused}`)
    expect(nobody.stderr).toMatch(/^meshmq: Connection: [^\n]+\n$/)
  })

  it('report on one line that no node answers', async () => {
    const [unused] = await freePorts(1)
    const { code, stdout, stderr } = await mesh('cluster', 'status', '--server', `ws://127.0.0.1:${unused}`)
    expect([code, stdout]).toEqual([1, ''])
    expect(stderr).toMatch(/^meshmq: Connection: [^\n]+\n$/)
  })
})

describe('a cluster that loses a node, and is stopped', () => {
  it('reports the node, goes on without it, and keeps everything for the next start', async () => {
    const pids = nodePids()
    expect(pids.filter(isRunning)).toHaveLength(NODES)
    await emptyQueue('kept', 'kept.topic')

    process.kill(pids[1]!, 'SIGKILL')
    await dev.printed(/n2 ended by SIGKILL; it is not restarted, 2 of 3 go on/)
    expect((await mesh('pub', 'kept.topic', 'still here')).code).toBe(0)
    const status = await mesh('cluster', 'status')
    expect(status.code).toBe(0)
    expect(status.stdout).toMatch(/^n2 +(down|unreachable|silent) /m)

    dev.child.kill('SIGINT')
    expect((await dev.ended()).code).toBe(0)
    expect(pids.filter(isRunning)).toEqual([])

    dev = start(['dev', '--port', String(port), '--data', data])
    await dev.printed(/Ctrl-C stops it\./)
    expect((await mesh('sub', 'kept.topic', '--queue', 'kept', '--count', '1')).stdout).toBe('kept.topic still here\n')
  })

  it('leaves no node behind even when dev itself is killed', async () => {
    const alive = nodePids()
    expect(alive.filter(isRunning)).toHaveLength(NODES)
    dev.child.kill('SIGKILL')
    await eventually(() => alive.every((pid) => !isRunning(pid)), { what: 'the nodes end with their parent' })
  })
})

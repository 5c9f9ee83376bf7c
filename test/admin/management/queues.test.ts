/** The expected fields, status codes and error bodies are those of RabbitMQ 4.2. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { get } from '../../support/admin.ts'
import { eventually } from '../../support/eventually.ts'
import { type CallOptions, callApi, namesOf, openChannel, WITH_AMQP } from './api-client.ts'

let mesh: LoopbackMesh
const api = (path: string, options?: CallOptions) => callApi(mesh.url('n1'), path, options)
/** The request of KEDA with `useRegex`. */
const search = (regex: string) =>
  api(`queues/%2F?page=1&use_regex=true&pagination=false&name=${encodeURIComponent(regex)}&page_size=100`)
const BACKTRACKED = `${'a'.repeat(60)}!`

beforeAll(async () => {
  mesh = await LoopbackMesh.start(WITH_AMQP, 1)
  const client = await mesh.node('n1').connect()
  for (const name of ['list.c', 'list.a', 'list.B', BACKTRACKED]) await client.queue(name).declare()
  for (const name of ['list.a', 'list.a', 'list.c']) await client.queue(name).send(1)
  await client.close()
})

afterAll(() => mesh.close())

describe('a queue', () => {
  it('has its AMQP name, its declaration and its counts', async () => {
    const channel = await openChannel(mesh)
    const name = 'größe #1/x'
    await channel.assertQueue(name, { arguments: { 'x-queue-type': 'quorum', 'x-max-length': 10 } })
    for (let i = 0; i < 5; i++) channel.sendToQueue(name, Buffer.from('x'))
    await channel.waitForConfirms()
    channel.ack((await channel.get(name)) as never)
    await channel.prefetch(1)
    await new Promise((resolve) => channel.consume(name, resolve))
    await channel.checkQueue(name)
    const { body, headers } = await api(`queues/%2f/${encodeURIComponent(name)}`)
    expect(headers['content-type']).toBe('application/json')
    expect(body).toMatchObject({
      ...{ name, vhost: '/', type: 'quorum', state: 'running', node: 'n1', members: ['n1'], online: ['n1'] },
      ...{ durable: true, auto_delete: false, exclusive: false, consumers: 1 },
      ...{ messages: 4, messages_ready: 3, messages_unacknowledged: 1 },
      message_stats: { publish: 5, deliver_get: 2, ack: 1, redeliver: 0 },
    })
    expect(body.arguments).toEqual({ 'x-queue-type': 'quorum', 'x-max-length': 10 })
    expect(namesOf(await search('^GRÖßE #'))).toEqual([name])
  })

  it('is listed with the type stream if it is one', async () => {
    const channel = await openChannel(mesh)
    const declared = { 'x-queue-type': 'stream', 'x-max-age': '7D' }
    await channel.assertQueue('click log', { arguments: declared })
    for (let i = 0; i < 3; i++) channel.sendToQueue('click log', Buffer.from('x'))
    await channel.waitForConfirms()
    const { body } = await api('queues/%2F/click%20log')
    expect(body).toMatchObject({
      name: 'click log',
      type: 'stream',
      durable: true,
      messages: 3,
      messages_ready: 3,
      members: ['n1'],
    })
    expect(body.arguments).toEqual(declared)
    expect((await search('^click')).body.items).toEqual([body])
    await channel.deleteQueue('click log')
  })

  it('is transient if it was declared so', async () => {
    await (await openChannel(mesh)).assertQueue('transient', { durable: false, exclusive: true, autoDelete: true })
    const { body } = await api('queues/%2F/transient')
    expect(body).toMatchObject({ type: 'classic', durable: false, exclusive: true, auto_delete: true })
  })

  it("of the SDK shows settings as arguments, an operator's as a policy, and delayed messages apart", async () => {
    const client = await mesh.client('n1')
    const queue = client.queue('sdk')
    await queue.declare({ ttlMs: 9_000_000 })
    await client.admin.setQueues('sdk', { maxLength: 7, overflow: 'reject' })
    await queue.send(1, { delayMs: 3_600_000 })
    const { body } = await api('queues/%2F/sdk')
    expect(body).toMatchObject({ durable: true, auto_delete: false, messages: 0, messages_delayed: 1 })
    expect(body.arguments).toEqual({ 'x-queue-type': 'classic', 'x-message-ttl': 9_000_000 })
    expect(body.effective_policy_definition).toEqual({ 'max-length': 7 })
  })

  it('is reduced to the requested columns', async () => {
    const { body } = await api('queues/%2F/list.a?columns=name,message_stats.publish,nope,messages.x,__proto__.x')
    expect(body).toEqual({ name: 'list.a', messages: 2, message_stats: { publish: 2 } })
  })
})

describe('the list of queues', () => {
  const listed = async (query: string) => namesOf(await api(`queues?${query}`)).filter((name) => /^list/.test(name))

  it('is sorted by name, or by any field', async () => {
    expect(await listed('name=ignored-without-page')).toEqual(['list.B', 'list.a', 'list.c'])
    expect(await listed('sort_reverse=true')).toEqual(['list.c', 'list.a', 'list.B'])
    expect(await listed('sort=message_stats.publish&sort_reverse=true')).toEqual(['list.a', 'list.c', 'list.B'])
  })

  it('is filtered and paginated', async () => {
    const total = (await api('queues/')).body.length
    expect((await api('queues/%2F?page=2&page_size=2&name=LIST.&columns=name')).body).toEqual({
      items: [{ name: 'list.c' }],
      ...{ total_count: total, filtered_count: 3, item_count: 1, page: 2, page_size: 2, page_count: 2 },
    })
    expect((await search('nothing')).body).toMatchObject({ items: [], page_count: 0, page_size: 100 })
  })

  it.each([
    ['^list\\.[ab]$', ['list.B', 'list.a']],
    ['^list.(?!a)', ['list.B', 'list.c']],
    ['(?i)\\Alist\\.c\\z', ['list.c']],
  ])('is searched for %s', async (regex, names) => {
    expect(namesOf(await search(regex))).toEqual(names)
  })

  it.each([
    ['(', 'Unterminated group'],
    ['[[:alpha:]]', '[:alpha:], which is not supported'],
    ['\\Qa.b\\E', '\\Q, which is not supported'],
    ['a'.repeat(2_001), 'more than 2000 characters'],
  ])('is not searched for an invalid expression (%#)', async (regex, reason) => {
    expect(await search(regex)).toMatchObject({ status: 400, body: { reason: expect.stringContaining(reason) } })
  })

  it('is served while an expression backtracks, until that is stopped', async () => {
    const backtracking = search('^(a+)+$')
    expect(namesOf(await search('^list.a'))).toEqual(['list.a'])
    expect((await backtracking).body).toEqual({
      error: 'bad_request',
      reason: 'the regular expression takes more than 3000 ms',
    })
    expect(namesOf(await search('^list.c'))).toEqual(['list.c'])
  })
})

it('reports the totals of the cluster, and the version that AMQP clients see', async () => {
  const channel = await openChannel(mesh)
  const queues: { messages: number }[] = (await api('queues')).body
  const messages = queues.reduce((sum, queue) => sum + queue.messages, 0)
  const { body } = await eventually(async () => {
    const answer = await api('overview')
    return answer.body.object_totals.connections === 1 && answer
  })
  expect(body).toMatchObject({
    rabbitmq_version: channel.connection.serverProperties.version,
    node: 'n1',
    queue_totals: { messages },
    object_totals: { queues: queues.length },
  })
  expect(body.listeners).toContainEqual(expect.objectContaining({ protocol: 'amqp', port: mesh.node('n1').amqpPort }))
  expect((await api('vhosts/%2F')).body).toMatchObject({ name: '/', messages, cluster_state: { n1: 'running' } })
  expect((await api('whoami')).body).toEqual({ name: 'guest', tags: ['administrator'] })
})

it.each([
  ['queues/nope', 404, 'Object Not Found', 'Not Found'],
  ['queues/%2F/nope', 404, 'Object Not Found', 'Not Found'],
  ['nodes/nope', 404, 'Object Not Found', 'Not Found'],
  ['aliveness-test/nope', 404, 'Object Not Found', 'Not Found'],
  ['channels', 404, 'Object Not Found', 'meshmq does not serve /api/channels'],
  ['queues/%2F/%zz', 400, 'bad_request', 'not percent-encoded'],
  ['queues?page=x', 400, 'bad_request', 'Pagination parameters are invalid'],
  ['queues?page=0', 400, 'invalid_pagination_parameters', 'page number 0, page size undefined'],
  ['queues?page=1&page_size=501', 400, 'invalid_pagination_parameters', 'page number 1, page size 501'],
  ['queues?page=2&name=list', 400, 'page_out_of_range', 'Page out of range, page: 2 page size: 100, len: 3'],
  ['health/checks/port-listener/x', 400, 'bad_request', 'Invalid port'],
  ['health/checks/certificate-expiration/1/eons', 400, 'bad_request', 'Time unit not recognised'],
])('rejects %s', async (path, status, error, reason) => {
  expect(await api(path)).toMatchObject({ status, body: { error, reason: expect.stringContaining(reason) } })
})

it('names the methods of a path, and leaves the other routes alone', async () => {
  for (const method of ['DELETE', 'PUT', 'POST']) {
    const { status, headers, body } = await api('queues/%2F', { method })
    expect([status, headers.allow, body.reason]).toEqual([405, 'GET, HEAD', expect.stringContaining('only GET')])
  }
  expect(await api('queues', { method: 'HEAD' })).toMatchObject({ status: 200, body: undefined })
  expect((await api('queues/%2F/list.a')).body.messages).toBe(2)
  expect(await (await get(mesh.url('n1'), '/apis')).json()).toMatchObject({ error: { code: 'NotFound' } })
})

/** Streams that could get a message both from their own link and from another one. */
import { expect, it } from 'vitest'
import { LINKS_STORE, type LinkRecord } from '../../wire/model/links/link.ts'
import { connected, KAFKA, kafkaJsOf, wireClientOf } from '../adapters/kafka/cluster.ts'
import {
  AUDIT,
  append,
  bodiesIn,
  copyAndEnd,
  create,
  createAgain,
  messagesIn,
  PATIENTLY,
  reset,
  run,
  startCluster,
  startPair,
  stopped,
  untilBodies,
  untilLink,
  untilMarkers,
} from './scene.ts'

it('A linked stream gets each message once, and other queues, streams and clusters are not affected', async () => {
  const [[a, b], c] = await Promise.all([startPair(), startCluster()])
  await b.client.stream('unlinked').declare({ retention: 'forever', bind: 't' })
  await b.client.stream('from-c').declare({ retention: 'forever' })
  await b.client.queue('q').declare()
  await b.client.queue('q').bind('t')
  run(a, b)
  run(a, b, AUDIT)
  run(c, b, { name: 'c', into: 'from-c' })
  await untilMarkers(b, 3)
  await append(a, 1)
  for (const name of ['l', 'audit']) await untilLink(b, { copied: 1 }, name)
  await append(c, 'c')
  for (const stream of ['s', 'audit']) await untilBodies(b, [1, 'c'], stream)
  await untilBodies(b, [1, 1, 'c'], 'unlinked')
  expect(await b.client.queue('q').stats()).toMatchObject({ ready: 3 })
  expect(await b.client.admin.links()).toHaveLength(3)
})

it('A new link is refused if bindings have brought its messages, unless it starts after them', async () => {
  const [a, b] = await startPair()
  await copyAndEnd(a, b, 1)
  await b.client.stream('audit').unbind('t')
  await expect(run(a, b, AUDIT).ended).rejects.toThrow("'audit' already has messages of 'audit' from another link")
  expect(await b.client.admin.links()).toHaveLength(1)
  await b.client.stream('audit').bind('t')
  run(a, b, { ...AUDIT, start: 'new' })
  await untilMarkers(b, 2)
  await append(a, 2)
  run(a, b)
  await untilLink(b, { copied: 2 })
  await untilLink(b, { copied: 1 }, 'audit')
  await untilBodies(b, [1, 2], 'audit')
})

it('A stream follows its bindings while its link is removed, and the resumed link stops instead of doubling', async () => {
  const [a, b] = await startPair()
  const runner = run(a, b, AUDIT)
  await untilLink(b, { state: 'running' }, 'audit')
  await untilMarkers(b, 1)
  await runner.close()
  await b.client.admin.removeLink('audit')
  await copyAndEnd(a, b, 1)
  await untilBodies(b, [1], 'audit')
  run(a, b, AUDIT)
  await untilLink(b, { ...stopped('setup', 'already has messages'), lag: 1 }, 'audit')
  await createAgain(b, 'audit', { bind: 't' })
  run(a, b)
  await append(a, 2)
  await untilLink(b, { copied: 2 })
  await reset(a, b, 'first', 'audit')
  await untilLink(b, { copied: 2 }, 'audit')
  for (const stream of ['s', 'audit']) await untilBodies(b, [1, 2], stream)
})

it('A link that would repeat an earlier one is refused, under a new name or after its record is gone', async () => {
  const [a, b] = await Promise.all([startCluster(), startCluster()])
  await copyAndEnd(a, b, 1)
  await b.client.admin.removeLink('l')
  await expect(run(a, b, { name: 'renamed' }).ended).rejects.toThrow('already has messages')
  await b.client.store(LINKS_STORE).delete('l')
  await expect(run(a, b).ended).rejects.toThrow('already has messages')
})

it('A link stops if a reset makes it copy the same stream as another', async () => {
  const [a, b] = await Promise.all([startCluster(), startCluster()])
  await copyAndEnd(a, b, 1)
  await createAgain(a)
  await append(a, 2)
  run(a, b, { name: 'successor' })
  await untilBodies(b, [1, 2])
  await reset(a, b, 'new')
  run(a, b)
  await untilLink(b, stopped('setup', "the link 'successor' copies the same stream"))
  expect((await b.client.store<LinkRecord>(LINKS_STORE).get('l'))!.value.copied).toBe(1)
})

it('A linked stream gets by its bindings the copies that its own source lacks', async () => {
  const [a, b] = await startPair()
  await a.client.stream('audit').unbind('t')
  run(a, b)
  await untilMarkers(b, 1)
  run(a, b, AUDIT)
  await untilMarkers(b, 2)
  await append(a, 'only in s')
  await untilLink(b, { copied: 1 })
  await a.client.stream('audit').append('t', 'in both')
  await untilLink(b, { copied: 2 })
  await untilLink(b, { copied: 1 }, 'audit')
  for (const stream of ['s', 'audit'])
    expect((await messagesIn(b, stream)).map(({ body }) => body)).toEqual(['only in s', 'in both'])
})

it('A linked stream gets the copies from before its source was bound, and from while that is deleted', async () => {
  const [a, b] = await startPair()
  await a.client.stream('audit').unbind('t')
  await create(a, b)
  const runner = run(a, b, AUDIT)
  await untilMarkers(b, 2)
  await append(a, 'unbound')
  await a.client.stream('audit').bind('t')
  await append(a, 'bound')
  await untilLink(b, { copied: 1 }, 'audit')
  await runner.close()
  const first = run(a, b)
  await untilLink(b, { copied: 2 })
  await a.client.stream('audit').delete()
  await append(a, 'deleted')
  await untilLink(b, { copied: 3 })
  expect(await bodiesIn(b, 'audit')).toEqual(['bound', 'unbound', 'deleted'])
  await untilLink(b, stopped('setup', "the source 'audit' was deleted"), 'audit')
  await first.close()
  await append(a, 'still deleted')
  await a.client.stream('audit').declare({ retention: 'forever', bind: 't' })
  await append(a, 'created again')
  await reset(a, b, 'first', 'audit')
  run(a, b)
  await untilLink(b, { copied: 5 })
  run(a, b, AUDIT)
  await untilLink(b, { copied: 2 }, 'audit')
  expect((await bodiesIn(b, 'audit')).slice(3)).toEqual(['still deleted', 'created again'])
})

it('A linked stream gets no copy of what its link has brought from a source that was created again since', async () => {
  const [a, b] = await startPair()
  await create(a, b)
  const runner = run(a, b, AUDIT)
  await untilMarkers(b, 2)
  await append(a, 1)
  await untilLink(b, { copied: 1 }, 'audit')
  await runner.close()
  await createAgain(a, 'audit', { bind: 't' })
  await reset(a, b, 'first', 'audit')
  run(a, b)
  await untilLink(b, { copied: 1 })
  expect(await bodiesIn(b, 'audit')).toEqual([1])
})

it('The source compares a few messages with a stream that has many between them', async () => {
  const [a, b] = await startPair()
  await a.client.stream('audit').unbind('t')
  await create(a, b)
  await create(a, b, AUDIT)
  await append(a, 'first')
  await Promise.all(Array.from({ length: 17_000 }, () => a.client.stream('audit').append('other', 0)))
  await a.client.stream('audit').append('t', 'in both')
  await append(a, 'last')
  run(a, b)
  await untilLink(b, { copied: 3 })
  expect(await bodiesIn(b, 'audit')).toEqual(['first', 'last'])
})

it.each([
  ['CreateTime', 'k', 's'],
  ['LogAppendTime', 'k', 's'],
  ['LogAppendTime', 's', 'k'],
])(
  'A new link is refused if bindings have brought the records of a Kafka transaction (%s, %s before %s)',
  async (type, first, later) => {
    const [a, b] = await Promise.all([startCluster({}, KAFKA), startCluster()])
    await (await wireClientOf(a.mesh)).createTopic('k', 1, { 'message.timestamp.type': type })
    await b.client.stream('k').declare({ retention: 'forever', bind: 'k' })
    for (const { client } of [a, b]) await client.stream('s').bind('k')
    const transaction = await (await connected(kafkaJsOf(a.mesh).producer({ transactionalId: 'x' }))).transaction()
    await transaction.send({ topic: 'k', messages: [{ value: 'x' }] })
    await transaction.commit()
    run(a, b, { name: first, stream: first })
    for (const cluster of [a, b]) await expect.poll(() => messagesIn(cluster, later), PATIENTLY).toHaveLength(1)
    await expect(run(a, b, { name: later, stream: later }).ended).rejects.toThrow('already has messages')
  },
)

it('A later link leaves out a delayed message that bindings have brought', async () => {
  const [a, b] = await startPair()
  await a.client.publish('t', 'late', { delayMs: 50 })
  run(a, b)
  await untilBodies(b, ['late'], 'audit')
  run(a, b, AUDIT)
  await untilLink(b, { state: 'running', lag: 0, filtered: 1 }, 'audit')
  expect(await bodiesIn(b, 'audit')).toEqual(['late'])
})

it('The refill of a destination that was created again does not reach the bound streams a second time', async () => {
  const [a, b] = await startPair()
  await copyAndEnd(a, b, 1)
  await createAgain(b)
  await append(a, 2)
  await reset(a, b, 'first')
  run(a, b)
  await untilBodies(b, [1, 2])
  expect((await messagesIn(b, 'audit')).map(({ body }) => body)).toEqual([1, 2])
})

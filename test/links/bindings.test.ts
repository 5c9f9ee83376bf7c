/** Streams that could get a message both from their own link and from another one. */
import { expect, it } from 'vitest'
import { LINKS_STORE, type LinkRecord } from '../../wire/model/links/link.ts'
import { connected, KAFKA, kafkaJsOf, wireClientOf } from '../adapters/kafka/cluster.ts'
import type { MeshNodeOptions } from '../integration/mesh.ts'
import {
  append,
  type Cell,
  copyAndEnd,
  createAgain,
  messagesIn,
  PATIENTLY,
  reset,
  run,
  startCell,
  stopped,
  untilBodies,
  untilLink,
} from './scene.ts'

const AUDIT = { name: 'audit', stream: 'audit' }

/** Both clusters have the streams `s` and `audit`, which are bound to the topic `t`. */
async function startPair(options: MeshNodeOptions = {}): Promise<[Cell, Cell]> {
  const cells = await Promise.all([startCell({ bind: 't' }), startCell({ bind: 't' }, options)])
  for (const { client } of cells) await client.stream('audit').declare({ retention: 'forever', bind: 't' })
  return cells
}

async function untilMarkers({ client }: Cell, count: number): Promise<void> {
  const markers = async () => (await client.store(LINKS_STORE).keys()).filter((key) => key.startsWith('meshmq.linked'))
  await expect.poll(markers, PATIENTLY).toHaveLength(count)
}

it('A linked stream gets each message once, and other queues, streams and clusters are not affected', async () => {
  const [[a, b], c] = await Promise.all([startPair(), startCell()])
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
  const [a, b] = await Promise.all([startCell(), startCell()])
  await copyAndEnd(a, b, 1)
  await b.client.admin.removeLink('l')
  await expect(run(a, b, { name: 'renamed' }).ended).rejects.toThrow('already has messages')
  await b.client.store(LINKS_STORE).delete('l')
  await expect(run(a, b).ended).rejects.toThrow('already has messages')
})

it('A link stops if a reset makes it copy the same stream as another', async () => {
  const [a, b] = await Promise.all([startCell(), startCell()])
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

it('With a destination of machine version 6, a link stops until its stream is unbound and has no duplicates', async () => {
  const [a, b] = await startPair({ machineVersionMax: 6 })
  await b.client.stream('s').unbind('t')
  run(a, b)
  await untilLink(b, { state: 'running' })
  run(a, b, AUDIT)
  await untilLink(b, { state: 'running' }, 'audit')
  await append(a, 1)
  await untilLink(b, stopped('setup', "also gets its messages from the link 'l'"), 'audit')
  await untilBodies(b, [1], 'audit')
  await b.client.stream('audit').unbind('t')
  await untilLink(b, stopped('setup', 'already has messages'), 'audit')
  await reset(a, b, 'new', 'audit')
  await append(a, 2)
  await untilBodies(b, [1, 2], 'audit')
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

it('Links of overlapping sources into one stream are refused, and stop if the overlap comes later', async () => {
  const [a, b] = await startPair()
  await b.client.stream('audit').unbind('t')
  const merging = { ...AUDIT, into: 's' }
  const runner = run(a, b)
  await untilLink(b, { state: 'running' })
  await runner.close()
  const refused = run(a, b, merging).ended.catch(({ message }) => message)
  const created = untilLink(b, { state: 'running' }, 'audit')
  expect(await Promise.race([refused, created])).toContain("would store them twice in 's'")
  await a.client.stream('audit').unbind('t')
  run(a, b, merging)
  await created
  await a.client.stream('audit').bind('t')
  await append(a, 1)
  run(a, b)
  for (const name of ['l', 'audit']) await untilLink(b, stopped('setup', 'remove one of the two'), name)
  await b.client.admin.removeLink('audit')
  await untilBodies(b, [1])
})

it('A new link is refused if bindings have brought the records of a Kafka transaction', async () => {
  const [a, b] = await Promise.all([startCell({}, KAFKA), startCell()])
  await (await wireClientOf(a.mesh)).createTopic('k', 1)
  await b.client.stream('k').declare({ retention: 'forever' })
  for (const { client } of [a, b]) await client.stream('s').bind('k')
  const transaction = await (await connected(kafkaJsOf(a.mesh).producer({ transactionalId: 'x' }))).transaction()
  await transaction.send({ topic: 'k', messages: [{ value: 'x' }] })
  await transaction.commit()
  run(a, b, { name: 'k', stream: 'k' })
  for (const cell of [a, b]) await expect.poll(() => messagesIn(cell), PATIENTLY).toHaveLength(1)
  await expect(run(a, b).ended).rejects.toThrow('already has messages')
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

it('A runner sets its marker before its first batch after the upgrade of its destination', async () => {
  const [a, b] = await Promise.all([startCell(), startCell({}, { machineVersionMax: 6 })])
  await b.mesh.stopNode('n1')
  await (await b.mesh.startNode('n1', { machineVersionMax: 7 })).ready()
  run(a, b)
  await append(a, 1)
  await untilLink(b, { copied: 1 })
  await untilMarkers(b, 0)
  const url = `${b.mesh.url('n1').replace('ws', 'http')}/cluster/upgrade`
  const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{}' }
  await expect.poll(async () => (await fetch(url, request)).ok, PATIENTLY).toBe(true)
  await append(a, 2)
  await untilLink(b, { copied: 2 })
  expect(await b.client.store(LINKS_STORE).keys('meshmq.linked')).toHaveLength(1)
})

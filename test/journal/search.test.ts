import { describe, expect, it } from 'vitest'
import { IDS_BURST, IDS_PER_MS } from '../../node/journal/recorder.ts'
import { Selection } from '../../node/journal/selection.ts'
import { SettleOutcome } from '../../wire/frames/settle.ts'
import { exchangeDestination } from '../../wire/model/destination.ts'
import { type Published, Rig, withId } from './rig.ts'

const many = (length: number, of: (i: number) => Published) => Array.from({ length }, (_, i) => of(i))
const onlyQueue = (name: string) => ({
  seesCopy: ({ queue }: { queue: string }) => queue === name,
  seesUnrouted: false,
})

describe('ids', () => {
  it('match by their kind, and a message that matches twice is shown once', async () => {
    const rig = new Rig()
    rig.publish([withId('x'), { dedupId: 'x' }, withId('other'), { key: 'x' }, { ...withId('x'), key: 'x' }, {}])
    await rig.write()
    const { messages } = await rig.ask('x')
    const first = messages[0]!.sequence
    const matches = messages.map(({ sequence, matchedBy }) => `${sequence - first} ${matchedBy}`)
    expect(matches).toEqual(['0 correlationId', '1 dedupId', '3 key', '4 correlationId'])
  })

  it.each(['a', 'ab', 'abcd', 'abcde', 'größe €', 'x'.repeat(31), 'x'.repeat(32), 'x'.repeat(300)])(
    'are found behind nested headers, and not by a similar text: %#',
    async (id) => {
      const rig = new Rig()
      const headers = { correlationId: 'inner', map: new Map([['a', [1, { b: new Set([2]) }]]]), date: new Date(0) }
      rig.publish([{ properties: { headers, correlationId: id } }, withId(`${id}y`), withId(`y${id.slice(1)}`)])
      expect(await rig.tell(id)).toHaveLength(1)
      expect(await rig.tell('inner')).toEqual([])
    },
  )

  it('behind too many headers leave a gap', async () => {
    const rig = new Rig()
    rig.publish({ properties: { headers: { list: Array(2_000).fill(1) }, correlationId: 'x' } })
    expect(await rig.ask('x')).toMatchObject({ messages: [], gaps: [{ lacks: 'ids', fromMs: rig.wallMs }] })
  })

  it('have a budget, beyond which message ids and small frames still work', async () => {
    const rig = new Rig()
    const plain = many(5_000, () => ({}))
    for (let sent = 0; sent < IDS_BURST; sent += plain.length) rig.publish(plain, 'nowhere')
    expect((await rig.ask('x')).gaps).toEqual([])
    const bulk = many(5_000, () => withId('bulk'))
    const id = rig.publish(bulk)
    const skippedMs = rig.wallMs
    rig.publish(withId('single'))
    expect(await rig.ask('bulk')).toMatchObject({
      messages: [],
      gaps: [{ lacks: 'ids', fromMs: skippedMs, toMs: skippedMs }],
    })
    expect([await rig.tell({ id }), await rig.tell('single')]).toEqual([['q queued'], ['q queued']])
    expect(rig.journal.metrics?.skippedIdsTotal).toBe(bulk.length)
    rig.world.timeMs += bulk.length / IDS_PER_MS
    rig.publish(bulk)
    expect(await rig.tell('bulk')).toHaveLength(100)
  })

  it('of a message lead to those with its correlation id, unless the asker may not see it', async () => {
    const rig = new Rig()
    rig.app.queue('r', 'u', { durable: true })
    const id = rig.publish(withId('x'))
    await rig.write()
    rig.publish([withId('x'), { key: 'x' }], 'u')
    expect((await rig.ask({ id })).messages.map(({ matchedBy }) => matchedBy)).toEqual(['id', 'correlationId'])
    expect(await rig.tell({ id }, onlyQueue('r'))).toEqual([])
    expect((await rig.ask({ id, isAlone: true })).messages).toMatchObject([{ publisher: { name: 'app' }, copies: [] }])
  })
})

describe('an answer', () => {
  it('has the newest hundred, and counts only what the asker may see', async () => {
    const rig = new Rig()
    rig.app.queue('r', 'u', { durable: true })
    rig.publish(withId('x'), 'u')
    const { sequence } = rig.publish(many(150, () => withId('x')))
    expect(await rig.ask('x', onlyQueue('r'))).toMatchObject({ messages: [{ topic: 'u' }], isTruncated: false })
    const { messages, isTruncated } = await rig.ask('x')
    expect([messages.length, messages[0]!.sequence - sequence, isTruncated]).toEqual([100, 50, true])
  })

  it('shows a message whose later copy alone is visible, and an unrouted one only to an administrator', async () => {
    const rig = new Rig()
    rig.app.queue('r', 'u', { durable: true })
    rig.publish(withId('x'))
    rig.publish(withId('x'), 'nowhere')
    rig.app.control({ type: 'move', queue: 'q', to: 'r' })
    rig.world.finish()
    expect(await rig.tell('x', onlyQueue('r'))).toEqual(['r queued'])
    expect(await rig.tell('x')).toHaveLength(2)
  })

  it('tells the viewer who owned an exclusive queue that is gone', async () => {
    const rig = new Rig()
    rig.app.queue('own', 'u', { exclusive: true, durable: false })
    rig.publish(withId('x'), 'u')
    rig.app.control({ type: 'deleteQueue', queue: 'own' })
    await rig.write()
    const asOwner = (session: number) => rig.tell('x', { seesCopy: ({ owner }) => owner?.session === session })
    expect([await asOwner(rig.app.session), await asOwner(1)]).toEqual([['own purged by app'], []])
  })

  it('keeps the messages of a publisher that another one floods', async () => {
    const rig = new Rig()
    rig.publish([withId('x'), withId('x')])
    await rig.write()
    rig.publish(
      many(500, () => withId('x')),
      't',
      rig.client('flood'),
    )
    const names = (await rig.ask('x')).messages.map(({ publisher }) => publisher.name)
    expect(names).toEqual(['app', 'app', ...Array(98).fill('flood')])
  })

  it('gives a user no more places for using many names', () => {
    const selection = new Selection<string>(10)
    for (let i = 0; i < 50; i++) selection.offer([i, `name ${i}`, 'mallory', ''], () => 'mallory')
    for (let i = 0; i < 50; i++) selection.offer([99, 'shop', 'ann', ''], () => 'ann')
    expect(selection.items).toEqual([...Array(5).fill('mallory'), ...Array(5).fill('ann')])
  })

  it('is right at whichever pause of the look-up the message is acknowledged', async () => {
    const seen = new Set<string>()
    for (let pause = 0, pauses = 1; pause <= pauses; pause++) {
      let [now, count] = [0, 0]
      const defer = (next: () => void) => {
        if (count++ === pause) {
          rig.app.settle(consumer, 1, 1)
          rig.journal.endBlock()
        }
        setImmediate(next)
      }
      const rig = new Rig({ clock: { now: () => (now += 10), setTimer: () => () => {}, defer } })
      rig.publish(withId('x'))
      const { consumer } = rig.app.consume('q')
      await rig.write()
      rig.publish(withId('y'))
      seen.add((await rig.tell('x')).join())
      pauses = count
    }
    expect([...seen].sort()).toEqual(['q [acknowledged] acknowledged by app', 'q queued'])
  })
})

describe('the files', () => {
  it('have no bodies, headers, stacks or ids, and only the beginning of an error', async () => {
    const rig = new Rig()
    rig.app.control({ type: 'declareExchange', exchange: 'e', kind: 'fanout' })
    const properties = { correlationId: 'the correlation', headers: { a: 'the header' } }
    rig.publish({ properties, key: 'the key', dedupId: 'the dedup id' })
    rig.publish(
      {},
      exchangeDestination({ exchange: 'e', keys: ['the route', 'the second route'], headers: 'the header' }),
    )
    const error = { error: `the error ${'x'.repeat(246)}the rest`, errorStack: 'the stack' }
    const { consumer } = rig.app.receive('q')
    rig.app.settleItems({ consumer, firstDelivery: 1, count: 1, outcome: SettleOutcome.rejected, ms: 0, ...error })
    await rig.write()
    const texts = [
      'body',
      'correlation',
      'header',
      'key',
      'dedup id',
      'route',
      'second route',
      'error',
      'rest',
      'stack',
    ]
    expect(texts.filter((text) => rig.disk.holds(`the ${text}`))).toEqual(['route', 'error'])
  })

  it('have nothing of a compacted stream, and no key of a message that a queue has too', async () => {
    const rig = new Rig()
    rig.app.control({ type: 'declareStream', stream: 'erased', retention: {}, compacted: true, bind: ['t', 'only'] })
    rig.publish({ ...withId('x'), key: 'k' }, 'only')
    rig.publish({ ...withId('x'), key: 'k' })
    expect(rig.world.machine.totals).toMatchObject({ published: 2, unroutable: 0 })
    await rig.write()
    expect([await rig.tell('x'), await rig.tell('k')]).toEqual([['q queued'], []])
    expect(['erased', 'only'].filter((text) => rig.disk.holds(text))).toEqual([])
  })
})

import { EventEmitter, on } from 'node:events'
import { PassThrough } from 'node:stream'
import { describe, expect, it } from 'vitest'
import * as z from 'zod'
import { Client } from '../../../client/client.ts'
import { type MeshError, type Message, reply, topic } from '../../../client/index.ts'
import { ChunkReceiver } from '../../../client/request/chunk-receiver.ts'
import { ChunkSender } from '../../../client/request/chunk-sender.ts'
import { type Credit, WINDOW_CHUNKS } from '../../../wire/frames/requests.ts'
import { encodeRows } from '../../../wire/frames/rows.ts'
import { encodeMessage } from '../../../wire/message/message.ts'
import { fc, runs } from '../../support/property.ts'
import { endOf, services } from './services.ts'

/** The bodies of a stream, and after them the code of its error, if it has one. */
async function read(stream: AsyncIterable<Message>): Promise<unknown[]> {
  const got: unknown[] = []
  try {
    for await (const { body } of stream) got.push(body)
  } catch (error) {
    got.push((error as MeshError).code)
  }
  return got
}

const upTo = (count: number) => Array.from({ length: count }, (_, i) => i)
const openAt = (client: Client) => Client.sessionOf(client).responders.incoming.open.size

describe('a streamed reply', () => {
  it.each([0, 1, 5_000])('of %i chunks arrives whole, frees its slot, and aborts no signal', async (count) => {
    const { mesh, caller, service } = await services()
    let kept: AbortSignal | undefined
    await service.respond('a', async function* ({ signal }) {
      kept = signal
      yield* upTo(count)
    })
    expect(await read(caller.requestStream('a', 0))).toEqual(upTo(count))
    await mesh.settled()
    expect([openAt(service), kept!.aborted]).toEqual([0, false])
  })

  it.each([
    [10, WINDOW_CHUNKS],
    [100_000, 11],
  ])('with chunks of %i bytes waits for a slow reader, and ends when that leaves', async (size, aheadMax) => {
    const { mesh, caller, service } = await services()
    let [made, isOver] = [0, false]
    await service.respond('a', async function* () {
      try {
        for (; ; made++) yield new Uint8Array(size)
      } finally {
        isOver = true
      }
    })
    const stream = caller.requestStream('a', 0, { timeoutMs: 100 })
    await stream.next()
    await mesh.advance(60_000)
    expect([made, isOver]).toEqual([aheadMax, false])
    expect((await stream.next()).done).toBe(false)
    await stream.return!()
    await mesh.settled()
    expect([isOver, openAt(service)]).toEqual([true, 0])
  })

  it.each([0, 3])('throws the error of its handler after the %i chunks before it', async (count) => {
    const { caller, service } = await services()
    await service.respond('a', async function* () {
      yield* upTo(count)
      throw Object.assign(new RangeError('broken'), { code: 7, data: { at: count } })
    })
    expect(await read(caller.requestStream('a', 0))).toEqual([...upTo(count), 'Remote'])
    const reading = (async () => {
      for await (const _ of caller.requestStream('a', 0));
    })()
    await expect(reading).rejects.toMatchObject({ cause: { name: 'RangeError', code: 7, data: { at: count } } })
  })

  it('has a timeout for each chunk, and none as a whole', async () => {
    const { mesh, caller, service, take } = await services()
    let reason: unknown
    await service.respond('a', async function* ({ signal, deadline }) {
      for (const ms of [900, 900, 900, 1_100]) {
        await take(ms, signal).finally(() => (reason = signal.reason?.code))
        yield deadline ?? ms
      }
    })
    const reading = read(caller.requestStream('a', 0, { timeoutMs: 1_000 }))
    await mesh.advance(5_000)
    expect([await reading, reason]).toEqual([[900, 900, 900, 'Timeout'], 'Timeout'])
  })

  it('drops the chunks that have arrived when its signal aborts', async () => {
    const { mesh, caller, service } = await services()
    await service.respond('a', async function* () {
      yield* upTo(10)
    })
    const control = new AbortController()
    const stream = caller.requestStream('a', 0, { signal: control.signal })
    await stream.next()
    await mesh.settled()
    control.abort()
    expect(await read(stream)).toEqual(['Aborted'])
  })

  it('ends an iterator that waits for events, and a stream that the handler passes on', async () => {
    const { mesh, caller, service, connect } = await services()
    const events = new EventEmitter()
    await (await connect()).respond('source', () => on(events, 'tick'))
    await service.respond('proxy', () => service.requestStream('source', 0))
    const stream = caller.requestStream('proxy', 0)
    void stream.next()
    await mesh.advance(10)
    expect(events.listenerCount('tick')).toBe(1)
    await stream.return!()
    await mesh.settled()
    expect(events.listenerCount('tick')).toBe(0)
  })

  it.each(['a', topic('a', z.number(), z.any())])('ends with the `await using` block that holds it', async (name) => {
    const { mesh, caller, service } = await services()
    const events = new EventEmitter()
    await service.respond('a', () => on(events, 'tick'))
    {
      await using stream = caller.requestStream(name, 0)
      void stream.next()
      await mesh.advance(10)
      expect(events.listenerCount('tick')).toBe(1)
    }
    await mesh.settled()
    expect(events.listenerCount('tick')).toBe(0)
  })

  it('destroys a stream of Node or of the web that it no longer needs, even an idle one', async () => {
    const { mesh, caller, service, errors } = await services()
    const made: PassThrough[] = []
    let cancelled = 0
    await service.respond('node', () => {
      made.push(new PassThrough())
      made.at(-1)!.write('line')
      return made.at(-1)
    })
    await service.respond(
      'web',
      () => new ReadableStream({ start: (it) => it.enqueue(1), cancel: () => void cancelled++ }),
    )
    for (const name of ['node', 'web']) for await (const _ of caller.requestStream(name, 0)) break
    await mesh.settled()
    expect([made[0]!.destroyed, cancelled, openAt(service), errors]).toEqual([true, 1, 0, []])
    await endOf(caller.request('node', 0))
    expect(made[1]!.destroyed).toBe(true)
  })

  it('survives the error of a stream of Node that it does not read', async () => {
    const { caller, service } = await services()
    const source = new PassThrough()
    await service.respond('a', () => source)
    await endOf(caller.request('a', 0))
    expect(() => source.emit('error', new Error('no such file'))).not.toThrow()
    await service.respond('b', () => reply(new PassThrough(), { headers: {} }))
    await expect(caller.requestStream('b', 0).next()).rejects.toThrow('reply takes no stream')
  })

  it('passes the chunks of another stream on as they are', async () => {
    const { caller, service } = await services()
    await service.respond('inner', async function* () {
      yield reply('a', { headers: { n: 1 } })
    })
    await service.respond('outer', () => service.requestStream('inner', 0))
    const { value } = await caller.requestStream('outer', 0).next()
    expect([value.body, value.headers]).toEqual(['a', { n: 1 }])
  })

  it('is not declined because earlier ones were long', async () => {
    const { mesh, caller, service, take } = await services()
    await service.respond<number>('a', ({ body }) => take(body), { concurrency: 1 })
    for (const lengths of [[4_000], [4_000], [4_000], [5, 5, 5]]) {
      const calls = lengths.map((ms) => read(caller.requestStream('a', ms, { timeoutMs: ms + 500 })))
      await mesh.advance(5_000)
      expect(await Promise.all(calls)).toEqual(lengths.map(() => [undefined]))
    }
  })

  it('is not declined while the long one before it waits for its last acknowledgement', async () => {
    const { mesh, caller, service, take } = await services()
    await service.respond<number>('a', ({ body }) => take(body), { concurrency: 1 })
    const short = () => read(caller.requestStream('a', 5, { timeoutMs: 500 }))
    const calls = read(caller.requestStream('a', 4_000)).then(() => Promise.all([short(), short(), short()]))
    await mesh.advance(5_000)
    expect(await calls).toEqual([[undefined], [undefined], [undefined]])
  })

  it('does not close an iterator that has ended', async () => {
    const { caller, service } = await services()
    const cursor = {
      next: async () => ({ done: true, value: 0 }),
      return: () => Promise.reject(new Error('released twice')),
    }
    await service.respond('a', () => ({ [Symbol.asyncIterator]: () => cursor }))
    expect(await read(caller.requestStream('a', 0))).toEqual([])
  })

  it('ends with Connection when its responder closes', async () => {
    const { mesh, caller, service, take } = await services()
    const responder = await service.respond('a', async function* ({ signal }) {
      yield 0
      await take(60_000, signal)
    })
    const reading = read(caller.requestStream('a', 0))
    await mesh.advance(10)
    void responder.close({ timeoutMs: 100 })
    await mesh.advance(200)
    expect([await reading, openAt(service)]).toEqual([[0, 'Connection'], 0])
  })

  it('is not requested before it is read', async () => {
    const { mesh, caller, service } = await services()
    let calls = 0
    await service.respond('a', () => ++calls)
    const stream = caller.requestStream('a', 0)
    await mesh.settled()
    expect([calls, await read(stream)]).toEqual([0, [1]])
    expect(await read(caller.requestStream('nobody', 0))).toEqual(['NoResponders'])
  })

  it('is refused to an ordinary request, which names the remedy', async () => {
    const { caller, service } = await services()
    await service.respond('a', async function* () {})
    await expect(caller.request('a', 0)).rejects.toThrow('only requestStream can read')
  })

  it('has headers and the correlation id on its chunks, and its schema is checked at both ends', async () => {
    const { caller, service } = await services()
    await service.respond(topic('a', z.number(), z.number()), async function* () {
      yield reply(1, { headers: { unit: 'EUR' } })
      yield 20
      yield 'three' as never
    })
    const { value } = await caller.requestStream('a', 0, { correlationId: 'c' }).next()
    expect([value.headers, value.correlationId]).toEqual([{ unit: 'EUR' }, 'c'])
    expect(await read(caller.requestStream('a', 0))).toEqual([1, 20, 'Remote'])
    expect(await read(caller.requestStream(topic('a', z.number(), z.number().max(9)), 0))).toEqual([1, 'Validation'])
    expect(await endOf(caller.requestStream(topic('a', z.number()), 'x' as never).next())).toBe('Validation')
  })
})

it('the two ends of a stream agree on all chunks, whichever parts and credit are lost, repeated or reordered', async () => {
  const faults = fc.array(fc.constantFrom('pass', 'pass', 'drop', 'repeat', 'delay'), { maxLength: 200 })
  const property = fc.property(
    fc.nat(300),
    fc.integer({ min: 1, max: 200 }),
    faults,
    async (count, windowBytes, drawn) => {
      const left = [...drawn]
      const transit: (() => void)[] = []
      const step = () => {
        const [deliver, fault] = [transit.shift()!, left.shift() ?? 'pass']
        if (fault === 'repeat' || fault === 'delay') transit.push(deliver)
        if (fault === 'repeat' || fault === 'pass') deliver()
      }
      const sender = new ChunkSender(windowBytes, { now: () => 0, defer: queueMicrotask }, () =>
        sender.flush((part) => transit.push(() => isOver || receiver.arrived(part, 0))),
      )
      let isOver = false
      let end = () => {}
      const receiver = new ChunkReceiver('a', undefined, () => new Promise<void>((resolve) => (end = resolve)))
      const credited = (credit: Credit) => transit.push(() => sender.credited(credit))
      const sendCredit = () => credited(receiver.credit(windowBytes))
      receiver.request = {
        id: 'r',
        windowBytes,
        sendCredit,
        setWaiting() {},
        end() {
          isOver = true
          end()
        },
      }
      const reading = read(receiver)
      void sender.produce(upTo(count).values(), (chunk) => encodeMessage(chunk, undefined)).then(() => sender.end(true))
      for (let turns = 0; !isOver && turns < 20_000; turns++) {
        await undefined
        // The timer repeats the credit.
        if (transit.length > 0) step()
        else if (turns % 8 === 0) sendCredit()
      }
      expect(isOver).toBe(true)
      expect(await reading).toEqual(upTo(count))
    },
  )
  await fc.assert(property, { numRuns: runs(500) })
})

it('a generator that computes lets the event loop turn after 2 ms', async () => {
  let [nowMs, turns] = [0, 0]
  const defer = (callback: () => void) => {
    turns++
    queueMicrotask(callback)
  }
  const encode = (chunk: unknown) => {
    nowMs++
    return encodeMessage(chunk, undefined)
  }
  await new ChunkSender(10_000, { now: () => nowMs, defer }, () => {}).produce(upTo(100).values(), encode)
  expect(turns).toBe(50)
})

it.each<[unknown[]]>([[[0, 0, [{ toString: 1 }, {}]]], [[0, 0, null]], [[0, 0, false, 'text']], [[-1, 0, true]]])(
  'the malformed part %j fails only its stream',
  (part) => {
    const ends: unknown[] = []
    const receiver = new ChunkReceiver('a', undefined, async () => {})
    receiver.request = {
      id: 'r',
      windowBytes: 1,
      sendCredit() {},
      setWaiting() {},
      end: (_, error) => ends.push(error?.code),
    }
    receiver.arrived(encodeRows([part]), 0)
    expect(ends).toEqual(['Protocol'])
  },
)

describe('bytes above the limit of a chunk', () => {
  const bytes = Buffer.alloc(2_500_000, 'a row;')
  const fitting = bytes.subarray(0, 1_048_000)
  const tooLarge = bytes.subarray(0, 1_048_576)

  it('are split, whatever their source, while bytes that fit stay whole', async () => {
    const { caller, service } = await services()
    await service.respond('blob', () => new Blob([bytes]).stream())
    await service.respond('plain', () => bytes)
    await service.respond('relay', () => service.requestStream('blob', 0))
    await service.respond('chunks', async function* () {
      yield* [fitting, tooLarge]
    })
    for (const name of ['blob', 'plain', 'relay'])
      expect(Buffer.concat((await read(caller.requestStream(name, 0))) as Buffer[]).equals(bytes), name).toBe(true)
    const lengths = ((await read(caller.requestStream('chunks', 0))) as Buffer[]).map(({ length }) => length)
    expect(lengths).toEqual([fitting.length, 262_144, 262_144, 262_144, 262_144])
  })

  it('fail as a reply, which is one message', async () => {
    const { caller, service } = await services()
    await service.respond('wrapped', async function* () {
      yield reply(tooLarge)
    })
    expect(await read(caller.requestStream('wrapped', 0))).toEqual(['Remote'])
  })
})

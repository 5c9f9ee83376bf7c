import { describe, expect, it } from 'vitest'
import { countOf, endOf, never, services } from './services.ts'

describe('a responder with a concurrency', () => {
  it('serves a burst that fits its timeouts, whole and in order', async () => {
    const { mesh, caller, service, take } = await services()
    const order: number[] = []
    let [running, most] = [0, 0]
    const handler = async ({ body }: { body: number }) => {
      most = Math.max(most, ++running)
      order.push(body)
      await take(40)
      running--
    }
    await service.respond('burst', handler, { concurrency: 4 })
    const calls = Array.from({ length: 300 }, (_, i) => endOf(caller.request('burst', i, { timeoutMs: 3_300 })))
    await mesh.advance(3_300)
    expect(countOf(await Promise.all(calls), 'answered')).toBe(300)
    expect([most, order]).toEqual([4, calls.map((_, i) => i)])
  })

  it('answers at its capacity under twice that load, refuses the rest, and runs nothing in vain', async () => {
    const { service, take, load } = await services()
    let ran = 0
    await service.respond(
      'a',
      () => {
        ran++
        return take(100)
      },
      { concurrency: 5 },
    )
    const ends = await load('a', 600, 10, 1_000)
    expect(countOf(ends, 'answered')).toBeGreaterThan(290)
    expect(countOf(ends, 'answered') + countOf(ends, 'Overloaded')).toBe(600)
    expect(ran).toBe(countOf(ends, 'answered'))
  })

  it('declines nothing for a short pause of all its handlers', async () => {
    const { service, take, load, clock } = await services()
    const pauseMs = clock.now() + 200
    const tookMs = (sinceMs: number) => (sinceMs >= 0 && sinceMs < 500 ? 502 - sinceMs : 2)
    await service.respond('a', () => take(tookMs(clock.now() - pauseMs)), { concurrency: 10 })
    expect(countOf(await load('a', 1_000, 1, 5_000), 'answered')).toBe(1_000)
  })

  it('serves a burst although it has just declined a request with a short timeout', async () => {
    const { mesh, caller, service, take, load } = await services()
    await service.respond('a', () => take(100), { concurrency: 2 })
    await load('a', 10, 100, 200)
    const ask = (timeoutMs: number) => endOf(caller.request('a', 0, { timeoutMs }))
    const calls = Array.from({ length: 100 }, (_, i) => ask(i === 6 ? 20 : 10_000))
    await mesh.advance(10_000)
    expect(countOf(await Promise.all(calls), 'answered')).toBe(99)
  })

  it('keeps the slot of a cancelled handler until that returns, and runs no cancelled request', async () => {
    const { mesh, caller, service, take } = await services()
    const ran: string[] = []
    await service.respond<string>(
      'a',
      ({ body }) => {
        ran.push(body)
        return take(1_000)
      },
      { concurrency: 1 },
    )
    const control = new AbortController()
    for (const body of ['running', 'queued']) void endOf(caller.request('a', body, { signal: control.signal }))
    const last = endOf(caller.request('a', 'last'))
    await mesh.advance(10)
    control.abort()
    await mesh.advance(900)
    expect(ran).toEqual(['running'])
    await mesh.advance(1_100)
    expect([ran, await last]).toEqual([['running', 'last'], 'answered'])
  })

  it('gives a request that waits behind a stuck handler to another responder', async () => {
    const { mesh, caller, service, connect } = await services()
    await service.respond('a', never, { concurrency: 1 })
    const calls = [0, 1].map(() => endOf(caller.request('a', 0, { timeoutMs: 1_000 })))
    await mesh.advance(10)
    await (await connect()).respond('a', () => 1)
    await mesh.advance(1_000)
    expect(await Promise.all(calls)).toEqual(['Timeout', 'answered'])
  })

  it('gives its queued requests back when its time to close is over', async () => {
    const { mesh, caller, service, connect } = await services()
    const responder = await service.respond('a', never, { concurrency: 1 })
    const [, queued] = [0, 1].map(() => endOf(caller.request('a', 0, { timeoutMs: 60_000 })))
    await mesh.advance(10)
    await (await connect()).respond('a', () => 1)
    void responder.close({ timeoutMs: 100 })
    await mesh.advance(200)
    expect(await queued).toBe('answered')
  })

  it.each([0, 1.5, '4', 20_000])('refuses the concurrency %j', async (concurrency) => {
    const { service } = await services()
    await expect(service.respond('a', () => 1, { concurrency } as never)).rejects.toThrow('concurrency must be')
  })
})

describe('a responder without a concurrency', () => {
  it('keeps answering when its handlers queue for a pool, under twice the capacity', async () => {
    const { service, take, load, clock } = await services()
    // The pool serves 50 requests per second in their order, and ignores signals.
    let freeMs = 0
    await service.respond('a', () => {
      freeMs = Math.max(freeMs, clock.now()) + 20
      return take(freeMs - clock.now())
    })
    const ends = await load('a', 1_200, 10, 1_000)
    expect(countOf(ends.slice(600), 'answered')).toBeGreaterThan(0.9 * 300)
  })

  it('does not limit patient callers or streams for the timeouts of an impatient one', async () => {
    const { mesh, caller, service, take, load } = await services()
    await service.respond('a', () => take(2_000))
    await load('a', 20, 1, 100)
    await mesh.advance(2_000)
    const calls = Array.from({ length: 100 }, (_, i) =>
      endOf(i % 2 === 0 ? caller.request('a', 0) : caller.requestStream('a', 0).next()),
    )
    await mesh.advance(5_000)
    expect(countOf(await Promise.all(calls), 'answered')).toBe(100)
  })

  it('declines nothing after an outage that its load has not caused', async () => {
    const { service, take, load } = await services()
    await service.respond<number>('a', ({ body }) => take(body < 600 ? 3_000 : 1_000))
    expect(countOf((await load('a', 900, 20, 2_000)).slice(600), 'answered')).toBe(300)
  })

  it('declines nothing while some handlers are fast and most are too slow', async () => {
    const { service, take, load } = await services()
    await service.respond<number>('a', ({ body }) => take(body % 5 === 0 ? 5 : 3_000))
    const ends = await load('a', 500, 10, 1_000)
    expect([countOf(ends, 'answered'), countOf(ends, 'Timeout')]).toEqual([100, 400])
  })

  it.each([
    ['end late', 2_000],
    ['never end', 1e9],
  ])('serves its whole load again after an outage in which handlers %s', async (_, outageMs) => {
    const { service, take, load } = await services()
    let tookMs = 2_000
    await service.respond('a', () => take(tookMs))
    await load('a', 300, 10, 1_000)
    tookMs = outageMs
    await load('a', 300, 10, 1_000)
    tookMs = 300
    expect(countOf((await load('a', 600, 10, 1_000)).slice(400), 'answered')).toBe(200)
  })
})

describe('of three responders', () => {
  const answer = Object.assign(new Error('sold out'), { code: 'OUT', data: {} })

  async function withThird(third: (take: (ms: number) => Promise<void>) => unknown) {
    const scene = await services()
    const got = [0, 0, 0]
    for (const i of [0, 1, 2]) {
      await (await scene.connect()).respond('a', () => {
        got[i]!++
        return i === 2 ? third(scene.take) : scene.take(10)
      })
    }
    return { ...scene, got }
  }

  it.each([
    ['is stuck', never],
    ['fails at once', () => Promise.reject(new Error('no database'))],
    ['at once gives errors with a code and data', () => Promise.reject(answer)],
    ['is ten times slower', (take: (ms: number) => Promise<void>) => take(100)],
  ])('one that %s gets hardly any requests', async (_, third) => {
    const { load, got } = await withThird(third)
    await load('a', 1_000, 5, 1_000)
    expect(got[2]).toBeLessThan(25)
  })

  it.each([
    [0.5, 0.5, 0.25, 0.42],
    [1, 1, 0.25, 0.42],
    [0.5, 1, 0, 0.05],
    [0.9, 1, 0, 0.36],
  ])('with error answers to %f of the requests, one that has %f gets from %f to %f of them', async (...shares) => {
    const [usual, third, least, most] = shares
    const { connect, take, load } = await services()
    const got = [0, 0, 0]
    for (const [i, share] of [usual, usual, third].entries()) {
      await (await connect()).respond('a', async () => {
        const isError = (++got[i]! * Math.SQRT2) % 1 < share
        if (share === usual) await take(20)
        if (isError) throw answer
      })
    }
    await load('a', 600, 5, 1_000)
    expect(got[2]! / 600).toSatisfy((share: number) => share >= least && share <= most)
  })

  it.each([0, 2_000])(
    'the one with the fewest streams gets the next, %i ms later, whatever its latency',
    async (ms) => {
      const { mesh, caller, connect, take } = await services()
      const open = [0, 0, 0]
      const respond = async (i: number) =>
        await (await connect()).respond('a', async function* () {
          if (++open[i]! === 2 && i === 0) await take(900)
          yield i
          await never()
        })
      const watch = async (count: number, everyMs: number) => {
        for (let i = 0; i < count; i++) {
          void endOf(caller.requestStream('a', 0).next())
          if (everyMs > 0) await mesh.advance(everyMs)
        }
        await mesh.advance(1)
      }
      await Promise.all([respond(0), respond(1)])
      await watch(6, 1_000)
      await respond(2)
      await watch(3, ms)
      expect(open).toEqual([3, 3, 3])
      await watch(12, ms)
      expect(open).toEqual([7, 7, 7])
    },
  )

  it.each([
    ['is stuck', never],
    ['gives only errors', () => Promise.reject(answer)],
    [
      'gives an error after each first chunk',
      async function* () {
        yield 0
        throw answer
      },
    ],
  ])('one that %s gets few streams', async (_, third) => {
    const { mesh, caller, got } = await withThird(third)
    for (let i = 0; i < 300; i++) {
      void endOf(Array.fromAsync(caller.requestStream('a', 0, { timeoutMs: 1_000 })))
      await mesh.advance(5)
    }
    expect(got[2]).toBeLessThan(25)
  })

  it('one that has recovered gets its share again', async () => {
    let isBroken = true
    const { load, got } = await withThird((take) => (isBroken ? Promise.reject(new Error('no')) : take(10)))
    await load('a', 200, 50, 1_000)
    isBroken = false
    await load('a', 200, 50, 1_000)
    const before = got[2]!
    await load('a', 90, 50, 1_000)
    expect(got[2]! - before).toBeGreaterThan(25)
  })
})

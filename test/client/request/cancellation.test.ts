import { describe, expect, it } from 'vitest'
import type { MeshError, RequestMessage } from '../../../client/index.ts'
import { endOf, never, services } from './services.ts'

describe("a request's signal", () => {
  it('aborts when the caller aborts, times out or closes, and the handler that stops for it is no failure', async () => {
    const { mesh, caller, service, connect, take, errors } = await services()
    const seen = new Map<string, RequestMessage>()
    await service.respond<string>('slow', (request) => {
      seen.set(request.body, request)
      return take(60_000, request.signal)
    })
    const reasons = () => [...seen].map(([name, { signal }]) => `${name}: ${signal.reason?.code}`).sort()
    const [control, leaving, startMs] = [new AbortController(), await connect(), mesh.now.getTime()]
    const calls = [
      caller.request('slow', 'aborted', { signal: control.signal, timeoutMs: 30_000 }),
      caller.request('slow', 'late', { timeoutMs: 500 }),
      leaving.request('slow', 'left', { timeoutMs: 30_000 }),
    ].map(endOf)
    await mesh.advance(1)
    expect(seen.get('late')!.deadline).toEqual(new Date(startMs + 500))
    control.abort()
    await mesh.advance(1)
    expect(reasons()).toEqual(['aborted: Aborted', 'late: undefined', 'left: undefined'])
    await leaving.close()
    await mesh.advance(1_100)
    expect(reasons()).toEqual(['aborted: Aborted', 'late: Timeout', 'left: Aborted'])
    expect(await Promise.all(calls)).toEqual(['Aborted', 'Timeout', 'Closed'])
    await mesh.settled()
    expect(errors).toEqual([])
  })

  it('does not abort after the answer', async () => {
    const { mesh, caller, service } = await services()
    let kept: AbortSignal | undefined
    await service.respond('a', async ({ signal }) => {
      kept = signal
    })
    await caller.request('a', 0, { timeoutMs: 100 })
    await mesh.advance(5_000)
    expect(kept!.aborted).toBe(false)
  })
})

describe('a nested request', () => {
  async function chain() {
    const scene = await services()
    const seen: RequestMessage[] = []
    const ends: string[] = []
    const last = await scene.connect()
    await last.respond('last', (request) => {
      seen.push(request)
      return scene.take(3_000, request.signal)
    })
    await scene.service.respond<string>('middle', async ({ body, signal }) => {
      const options = { signal: { signal }, 'detached: false': { detached: false } }[body]
      await scene.take(200)
      ends.push(await endOf(scene.service.request('last', 0, { timeoutMs: 8_000, ...options })))
      ends.push(
        await scene.service.request('last', 0, options).then(
          () => 'again',
          (error: MeshError) => error.outcome,
        ),
      )
    })
    return { ...scene, seen, ends }
  }

  const optIns = ['signal', 'detached: false']

  it.each(optIns)('with %s inherits the deadline, and is not sent after it', async (optIn) => {
    const { mesh, caller, seen, ends } = await chain()
    const startMs = mesh.now.getTime()
    void endOf(caller.request('middle', optIn, { timeoutMs: 1_000 }))
    await mesh.advance(1_000)
    expect(seen.map(({ deadline, signal }) => [deadline, signal.reason.code])).toEqual([
      [new Date(startMs + 1_000), 'Timeout'],
    ])
    expect(ends).toEqual(['Timeout', 'not-applied'])
  })

  it.each(optIns)('with %s inherits the cancellation', async (optIn) => {
    const { mesh, caller, seen, ends } = await chain()
    const control = new AbortController()
    void endOf(caller.request('middle', optIn, { signal: control.signal }))
    await mesh.advance(300)
    control.abort()
    await mesh.settled()
    expect(seen.map(({ signal }) => signal.reason.code)).toEqual(['Aborted'])
    expect(ends).toEqual(['Aborted', 'not-applied'])
  })

  it('inherits neither by default', async () => {
    const { mesh, caller, ends } = await chain()
    const control = new AbortController()
    void endOf(caller.request('middle', '', { timeoutMs: 1_000 }))
    void endOf(caller.request('middle', '', { signal: control.signal }))
    await mesh.advance(300)
    control.abort()
    await mesh.advance(7_000)
    expect(ends).toEqual(['answered', 'answered', 'again', 'again'])
  })

  it('gets no deadline from the signal of a request that was answered', async () => {
    const { mesh, caller, service } = await services()
    let signal: AbortSignal | undefined
    await service.respond('a', (request) => {
      signal ??= request.signal
    })
    await caller.request('a', 0, { timeoutMs: 100 })
    await mesh.advance(200)
    expect(await endOf(service.request('a', 0, { signal }))).toBe('answered')
  })

  it("is not one that a listener makes while a responder's broadcast reaches it", async () => {
    const { mesh, caller, service, connect } = await services()
    const other = await connect()
    await other.respond('deadline', ({ deadline }) => deadline!.getTime() - mesh.now.getTime())
    let leftMs = 0
    const options = { timeoutMs: 9_000, detached: false }
    await other.listen('news', async () => (leftMs = (await other.request('deadline', 0, options)).body))
    await service.respond('tell', () => service.broadcast('news', 0).then(never))
    void endOf(caller.request('tell', 0, { timeoutMs: 100 }))
    await mesh.advance(10)
    expect(leftMs).toBe(9_000)
  })
})

describe("a thrown error's data", () => {
  it('reaches the cause with its types, and with a code makes the error an answer that is not logged', async () => {
    const { caller, service, errors } = await services()
    const data = { sku: 'a7', until: new Date(5), ids: new Set([1n]) }
    await service.respond<string | null>('stock', ({ body: code }) => {
      throw Object.assign(new Error('sold out'), { data, secret: 'stays here' }, code && { code })
    })
    const cause = (code: string | null) => caller.request('stock', code).catch((error: MeshError) => error.cause)
    expect({ ...((await cause('OUT')) as object) }).toEqual({ code: 'OUT', data })
    expect(errors).toEqual([])
    expect(await cause(null)).toMatchObject({ data })
    expect(errors).toEqual(['a handler failed'])
  })

  it('is passed on by a handler that lets the answer of a nested request through', async () => {
    const { caller, service, errors } = await services()
    await service.respond('stock', () => Promise.reject(Object.assign(new Error('sold out'), { code: 'OUT', data: 7 })))
    await service.respond('checkout', () => service.request('stock', 0))
    await expect(caller.request('checkout', 0)).rejects.toMatchObject({ cause: { code: 'OUT', data: 7 } })
    expect(errors).toEqual([])
  })

  it.each([[() => {}], [new Uint8Array(70_000)]])('that cannot be sent is named in the text', async (data) => {
    const { caller, service, errors } = await services()
    await service.respond('a', () => Promise.reject(Object.assign(new Error('no'), { code: 1, data })))
    await expect(caller.request('a', 0)).rejects.toThrow('no (its data cannot be sent: ')
    expect(errors).toEqual(['a handler failed'])
  })
})

it("a request's caller comes from the login, whatever the request claims", async () => {
  const { caller, service, connect } = await services()
  await service.respond('who', ({ caller }) => caller ?? 'nobody')
  expect((await caller.request('who', 0)).body).toBe('nobody')
  const [root, ann] = ['root'.repeat(8), 'ann-'.repeat(8)]
  await caller.admin.setUser('root', { tokens: { main: root }, rights: { admin: true, respond: ['#'] } })
  const admin = await connect({ token: root })
  await admin.admin.setUser('ann', { tokens: { main: ann }, rights: { publish: ['me'] } })
  await admin.respond('me', ({ caller }) => caller)
  const answer = await (await connect({ token: ann })).request('me', 0, { headers: { caller: '{"user":"root"}' } })
  expect(answer.body).toEqual({ user: 'ann' })
})

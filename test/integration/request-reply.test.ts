import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { eventually } from '../support/eventually.ts'
import { LoopbackMesh } from './mesh.ts'

let mesh: LoopbackMesh
let names = 0
const fresh = (word: string) => `${word}${++names}`

beforeAll(async () => {
  mesh = await LoopbackMesh.start()
})

afterAll(() => mesh.close())

describe('a request', () => {
  it.each([
    ['n1', 'n1'],
    ['n1', 'n2'],
    ['n2', 'n3'],
    ['n3', 'n1'],
  ])('from %s gets its reply from a responder on %s', async (from, to) => {
    const topic = fresh('price')
    const responder = await mesh.client(to)
    await responder.respond(`${topic}.*`, ({ body, headers, topic: asked }) => ({
      twice: 2 * (body as number),
      headers,
      asked,
    }))
    const requester = await mesh.client(from)
    const reply = await requester.request(`${topic}.quote`, 21, { headers: { tenant: 'acme' } })
    expect(reply.body).toEqual({ twice: 42, headers: { tenant: 'acme' }, asked: `${topic}.quote` })
  })

  it.each(['n1', 'n2', 'n3'])('without a responder fails at once on %s, long before its deadline', async (from) => {
    const requester = await mesh.client(from)
    const asked = requester.request(fresh('nobody'), 1, { timeoutMs: 3_600_000 })
    await expect(asked).rejects.toMatchObject({ code: 'NoResponders', outcome: 'not-applied' })
  })

  it('finds a responder that has just been confirmed on another node', async () => {
    const requester = await mesh.client('n1')
    const responder = await mesh.client('n3')
    for (let i = 0; i < 20; i++) {
      const topic = fresh('new')
      await responder.respond(topic, () => i)
      expect((await requester.request(topic, 1)).body).toBe(i)
    }
  })

  it('goes to another responder when one is gone, and fails at once when the last one is gone', async () => {
    const topic = fresh('shared')
    const first = await mesh.client('n2')
    const second = await mesh.client('n3')
    await first.respond(topic, () => 'first')
    await second.respond(topic, () => 'second')
    const requester = await mesh.client('n1')
    await first.close()
    for (let i = 0; i < 10; i++) expect((await requester.request(topic, 1)).body).toBe('second')
    await second.close()
    await expect(requester.request(topic, 1, { timeoutMs: 20_000 })).rejects.toMatchObject({ code: 'NoResponders' })
  })

  it("whose responder throws fails with Remote and the responder's text", async () => {
    const topic = fresh('broken')
    const responder = await mesh.client('n2')
    await responder.respond(topic, () => {
      throw new Error('out of stock')
    })
    const requester = await mesh.client('n1')
    const error: unknown = await requester.request(topic, 1).catch((thrown) => thrown)
    expect(error).toMatchObject({ code: 'Remote', outcome: 'applied' })
    expect(String((error as Error).message) + String((error as Error).cause)).toContain('out of stock')
  })

  it('without a reply in time fails with Timeout, and a late reply does no harm', async () => {
    const topic = fresh('slow')
    const responder = await mesh.client('n2')
    let release = () => {}
    const released = new Promise<void>((resolve) => {
      release = resolve
    })
    await responder.respond(topic, async ({ body }) => {
      if (body === 'slow') await released
      return body
    })
    const requester = await mesh.client('n1')
    const slow = requester.request(topic, 'slow', { timeoutMs: 200 })
    await expect(slow).rejects.toMatchObject({ code: 'Timeout', outcome: 'unknown' })
    release()
    expect((await requester.request(topic, 'quick')).body).toBe('quick')
  })

  it('is shared among responders', async () => {
    const topic = fresh('shared')
    const counts = new Map<string, number>()
    for (const id of mesh.ids) {
      const responder = await mesh.client(id)
      await responder.respond(topic, () => {
        counts.set(id, (counts.get(id) ?? 0) + 1)
      })
    }
    const requester = await mesh.client('n2')
    await Promise.all(Array.from({ length: 90 }, (_, i) => requester.request(topic, i)))
    expect([...counts.values()].reduce((sum, count) => sum + count, 0)).toBe(90)
    for (const count of counts.values()) expect(count).toBeGreaterThanOrEqual(15)
  })

  it('gets its own reply and no other, with 3 requesters, 3 responders and 3,000 concurrent requests', async () => {
    const topic = fresh('echo')
    const answered = new Set<string>()
    for (const id of mesh.ids) {
      const responder = await mesh.client(id)
      await responder.respond(`${topic}.*`, async ({ body, topic: asked, correlationId }) => {
        answered.add(id)
        // Half of the requests are overtaken by later ones.
        if ((body as { n: number }).n % 2 === 0) await new Promise((resolve) => setImmediate(resolve))
        return { ...(body as object), asked, correlationId }
      })
    }
    const requesters = await Promise.all(mesh.ids.map((id) => mesh.client(id)))
    const wrong: unknown[] = []
    const send = async (requester: number, n: number) => {
      const asked = `${topic}.${requester}-${n}`
      const correlationId = `${requester}/${n}`
      const reply = await requesters[requester]!.request(asked, { requester, n }, { correlationId, timeoutMs: 20_000 })
      const expected = { requester, n, asked, correlationId }
      if (JSON.stringify(reply.body) !== JSON.stringify(expected)) wrong.push({ expected, got: reply.body })
    }
    await Promise.all(
      requesters.flatMap((_, requester) => Array.from({ length: 1_000 }, (__, n) => send(requester, n))),
    )
    expect(wrong).toEqual([])
    expect([...answered].sort()).toEqual(['n1', 'n2', 'n3'])
  })

  it('leaves nothing in the log', async () => {
    const topic = fresh('light')
    const responder = await mesh.client('n2')
    await responder.respond(topic, () => 'pong')
    const requester = await mesh.client('n1')
    await requester.request(topic, 'ping')
    await mesh.agreedState()
    const before = mesh.node('n1').status().lastIndex
    await Promise.all(Array.from({ length: 100 }, () => requester.request(topic, 'ping')))
    await mesh.agreedState()
    expect(mesh.node('n1').status().lastIndex).toBe(before)
  })
})

describe('a responder', () => {
  it('that stops responding gets no more requests', async () => {
    const topic = fresh('service')
    const responder = await mesh.client('n3')
    const subscription = await responder.respond(topic, () => 'pong')
    const requester = await mesh.client('n1')
    expect((await requester.request(topic, 'ping')).body).toBe('pong')
    await subscription.close()
    await eventually(async () => {
      const error: unknown = await requester.request(topic, 'ping').catch((thrown) => thrown)
      return (error as { code?: string }).code === 'NoResponders'
    })
  })
})

import { describe, expect, it } from 'vitest'
import { reply } from '../../../client/index.ts'
import { FrameKind } from '../../../wire/frame.ts'
import type { ReplyItem } from '../../../wire/frames/requests.ts'
import { limits } from '../../../wire/limits.ts'
import { decodeBody, decodeMessage, encodeMessage } from '../../../wire/message/message.ts'
import { topicMatches } from '../../../wire/model/topic-match.ts'
import { connected, lose, reopen, watched } from '../support/scene.ts'

function refuse(): never {
  throw new Error('not to be looked at')
}

const bytesOf = (body: unknown) => encodeMessage(body, undefined)

/** A reply, as the requester reads it: the body, or the error's text. */
function read([token, bytes, error]: ReplyItem): [string, unknown] {
  return [token, bytes === null ? error : decodeBody(decodeMessage(bytes).body)]
}

describe('a responder', () => {
  it('registers, replies with the result of its handler, and batches the replies of an event-loop turn', async () => {
    const { node, clock, client } = await connected()
    const responding = client.respond('price.*', async ({ body }) => ({ twice: 2 * (body as number) }))
    await clock.settle()
    await responding
    expect(node.controls[0]!.command).toEqual({ type: 'listen', pattern: 'price.*' })
    node.socket.requested([
      ['t1', 'price.quote', bytesOf(1)],
      ['t2', 'price.quote', bytesOf(2)],
    ])
    await clock.settle()
    expect(node.order.filter((kind) => kind === 'reply')).toHaveLength(1)
    expect(node.replies.map(read)).toEqual([
      ['t1', { twice: 2 }],
      ['t2', { twice: 4 }],
    ])
  })

  it.each([
    ['throws', () => Promise.reject(new Error('out of stock')), 'out of stock'],
    ['returns a value that cannot be encoded', () => Symbol('no'), 'the reply cannot be sent'],
  ])('that %s answers with the reason', async (_, handler, text) => {
    const { node, clock, client } = await connected()
    const responding = client.respond('a', handler)
    await clock.settle()
    await responding
    node.socket.requested([['t', 'a', bytesOf(1)]])
    await clock.settle()
    expect(read(node.replies[0]!)[1]).toContain(text)
  })

  it.each<[string, unknown, string, object]>([
    ['nothing', undefined, 'the handler threw undefined', {}],
    ['a number', 42, '42', {}],
    ['an object', { code: 7, reason: 'x' }, '{"code":7,"reason":"x"}', { code: 7 }],
    ['an object without a prototype', Object.create(null), 'the handler threw an object without a text', {}],
    [
      'an error of a class with a code',
      Object.assign(new TypeError('no'), { code: 'E_NO' }),
      'no',
      { name: 'TypeError', code: 'E_NO' },
    ],
    ['an error without a text', new RangeError(), 'RangeError', { name: 'RangeError' }],
    [
      'an error whose text cannot be read',
      Object.defineProperty(new Error('x'), 'message', { get: refuse }),
      'Error',
      {},
    ],
    [
      'an error whose text is not a string',
      Object.defineProperty(new Error('x'), 'message', { value: { a: 1 } }),
      'Error',
      {},
    ],
    [
      'a value that throws when it is read',
      new Proxy({}, { get: refuse, getPrototypeOf: refuse, ownKeys: refuse }),
      'without a text',
      {},
    ],
  ])('that throws %s reports what it can, and goes on', async (_, thrown, text, info) => {
    const { node, clock, client } = await connected({ logger: { ...console, error: refuse } })
    const responding = client.respond('*', ({ topic }) => {
      if (topic === 'bad') throw thrown
      return 'good'
    })
    await clock.settle()
    await responding
    node.socket.requested([
      ['t1', 'bad', bytesOf(1)],
      ['t2', 'good', bytesOf(1)],
    ])
    await clock.settle()
    expect(node.replies[0]![2]).toContain(text)
    expect(node.replies[0]![3]).toEqual(info)
    expect(read(node.replies[1]!)).toEqual(['t2', 'good'])
  })

  it('sends no frame that its node would reject, however many replies are batched', async () => {
    const { node, clock, client } = await connected()
    const sizes: number[] = []
    const error = new Error('€😀'.repeat(400_000))
    const { receive } = node
    node.receive = (socket, frame) => {
      sizes.push(frame.length)
      receive.call(node, socket, frame)
    }
    const responding = client.respond('#', ({ topic }) => {
      if (topic === 'large') return new Uint8Array(2_000_000)
      if (topic === 'full') return new Uint8Array(1_000_000)
      throw error
    })
    await clock.settle()
    await responding
    const asked = Array.from({ length: 1_000 }, (_, i) => ['large', 'full', 'bad'][Math.min(i, 2)]!)
    node.socket.requested(asked.map((topic, i) => [`t${i}`, topic, bytesOf(1)]))
    await clock.settle()
    expect(node.replies).toHaveLength(1_000)
    expect(node.replies[0]![2]).toContain('above the')
    expect(node.replies[1]![1]!.length).toBeGreaterThan(1_000_000)
    expect(node.replies[2]![2]).toContain('(cut: 1200000 characters in all)')
    expect(Math.max(...sizes)).toBeLessThan(limits.smallFrameBytesMax)
  })

  it('adds headers to its reply if the handler says so, and always the correlation id of the request', async () => {
    const { node, clock, client } = await connected()
    const responding = client.respond('*', ({ topic }) => (topic === 'a' ? reply(1, { headers: { unit: 'EUR' } }) : 2))
    await clock.settle()
    await responding
    const request = encodeMessage(1, { correlationId: 'c' })
    node.socket.requested([
      ['t1', 'a', request],
      ['t2', 'b', request],
      ['t3', 'b', bytesOf(1)],
    ])
    await clock.settle()
    expect(node.replies.map(([, bytes]) => decodeMessage(bytes!).properties)).toEqual([
      { headers: { unit: 'EUR' }, correlationId: 'c' },
      { correlationId: 'c' },
      undefined,
    ])
    expect(node.replies.map(read).map(([, body]) => body)).toEqual([1, 2, 2])
    expect(() => reply(1, { header: {} } as object)).toThrow("reply has no option 'header'")
  })

  it('answers requests until the cluster has forgotten it, even if its client is closed at once', async () => {
    const { node, clock, client } = await connected()
    const responding = client.respond('a', async () => 'pong')
    await clock.settle()
    await responding
    node.auto.control = false
    const closing = watched(client.close())
    await clock.settle()
    expect(node.commands).toEqual(['listen', 'unlisten'])
    node.socket.requested([['t', 'a', bytesOf(1)]])
    await clock.settle()
    expect(node.replies.map(read)).toEqual([['t', 'pong']])
    node.auto.control = true
    node.socket.outcome({ sequence: 2 })
    await clock.settle()
    expect(node.commands.at(-1)).toBe('closeSession')
    expect(closing.isSettled).toBe(true)
  })

  it('gets the requests for which the node has picked it, and a request for an unknown listener is rejected', async () => {
    const { node, clock, client } = await connected()
    const responding = [client.respond('a.*', () => 'one'), client.respond('a.#', () => 'two')]
    await clock.settle()
    await Promise.all(responding)
    const [one, two] = node.listeners.keys()
    node.socket.say(FrameKind.requested, [
      ['t1', 'a.b', bytesOf(1), 5_000, one!, '', 0],
      ['t2', 'a.b', bytesOf(1), 5_000, two!, '', 0],
      ['t3', 'a.b', bytesOf(1), 5_000, two! + 1, '', 0],
    ])
    await clock.settle()
    const answers = new Map(node.replies.map(read))
    expect([answers.get('t1'), answers.get('t2')]).toEqual(['one', 'two'])
    expect(answers.get('t3')).toContain('no responder')
    // The cluster may try another responder.
    expect(node.replies.find(([token]) => token === 't3')![3]).toEqual({ unseen: true })
  })

  it('that is closed unregisters first, and then finishes its running requests', async () => {
    const { node, clock, client } = await connected()
    let finish = () => {}
    const responding = client.respond('a', () => new Promise<string>((resolve) => (finish = () => resolve('done'))))
    await clock.settle()
    const responder = await responding
    const listener = node.lastId
    node.socket.requested([['t', 'a', bytesOf(1)]])
    await clock.settle()
    const closing = watched(responder.close())
    await clock.settle()
    expect(node.controls.at(-1)!.command).toEqual({ type: 'unlisten', listener })
    expect(closing.isSettled).toBe(false)
    finish()
    await clock.settle()
    expect(closing.isSettled).toBe(true)
    expect(node.replies.map(read)).toEqual([['t', 'done']])
    await responder.closed
  })

  it('that is closed during an outage is unregistered after it', async () => {
    const scene = await connected()
    const { node, clock, client } = scene
    const responding = client.respond('a', () => 'pong')
    await clock.settle()
    await lose(scene)
    const closing = watched((await responding).close())
    await clock.advance(3_000)
    expect(closing.isSettled).toBe(true)
    await reopen(scene)
    node.socket.welcome({ lastSequence: 1 })
    await clock.settle()
    expect(node.commands).toEqual(['listen', 'unlisten'])
  })

  it('is made again under the next session, and ends when the cluster rejects that', async () => {
    const scene = await connected()
    const { node, clock, client } = scene
    const responding = client.respond('a', () => 'pong')
    await clock.settle()
    const responder = await responding
    await lose(scene)
    await reopen(scene)
    Object.assign(node.auto, { open: true, welcome: true })
    node.socket.fault('SessionLost')
    await clock.settle()
    expect(node.commands).toEqual(['listen', 'listen'])
    node.auto.control = false
    await lose(scene)
    await reopen(scene)
    Object.assign(node.auto, { open: true, welcome: true })
    node.socket.fault('SessionLost')
    await clock.settle()
    node.socket.outcome({ sequence: 1, code: 'LimitExceeded' })
    await clock.settle()
    await expect(responder.closed).rejects.toMatchObject({ code: 'LimitExceeded' })
  })

  it('that was not sent when the session was lost is made under the next one', async () => {
    const scene = await connected()
    const { node, clock, client } = scene
    await lose(scene)
    const responding = watched(client.respond('a', () => 'pong'))
    await reopen(scene)
    Object.assign(node.auto, { open: true, welcome: true })
    node.socket.fault('SessionLost')
    await clock.settle()
    expect(responding.isSettled).toBe(true)
    expect(node.commands).toEqual(['listen'])
    node.socket.requested([['t', 'a', bytesOf(1)]])
    await clock.settle()
    expect(node.replies.map(read)).toEqual([['t', 'pong']])
  })

  it('keeps no listener of a timed-out attempt: a late result is undone', async () => {
    const scene = await connected({ publishTimeoutMs: 1_000 })
    const { node, clock, client } = scene
    await lose(scene)
    const responding = watched(client.respond('a', () => 'pong'))
    await reopen(scene)
    Object.assign(node.auto, { open: true, welcome: true, control: false })
    node.socket.fault('SessionLost')
    await clock.settle()
    // No answer comes by the deadline, so the command is sent again.
    await clock.advance(1_000)
    expect(node.commands).toEqual(['listen', 'listen'])
    node.socket.outcome({ sequence: 1, result: { listener: 777 } })
    await clock.settle()
    node.socket.outcome({ sequence: 2, result: { listener: 778 } })
    await clock.settle()
    expect(responding.isSettled).toBe(true)
    const sent = node.controls.map(({ command }) => command)
    expect(sent.slice(2)).toEqual([{ type: 'unlisten', listener: 777 }])
  })

  it('rejects for an invalid pattern, and if the cluster rejects it', async () => {
    const { node, clock, client } = await connected({}, (n) => {
      n.auto.control = false
    })
    await expect(client.respond('a..b', () => 1)).rejects.toMatchObject({ code: 'Validation' })
    const responding = watched(client.respond('a', () => 1))
    await clock.settle()
    node.socket.outcome({ sequence: 1, code: 'LimitExceeded' })
    await clock.settle()
    expect(responding.error).toMatchObject({ code: 'LimitExceeded' })
    node.socket.requested([['t', 'a', bytesOf(1)]])
    await clock.settle()
    expect(read(node.replies[0]!)[1]).toContain('no responder')
  })
})

describe('matching a topic in the client', () => {
  it.each([
    ['a.b', 'a.b', true],
    ['a.b', 'a.c', false],
    ['a.*', 'a.b', true],
    ['a.*', 'a', false],
    ['a.*', 'a.b.c', false],
    ['#', 'a.b.c', true],
    ['a.#', 'a', true],
    ['a.#', 'a.b.c', true],
    ['a.#', 'b', false],
    ['#.c', 'a.b.c', true],
    ['#.c', 'c', true],
    ['a.#.c', 'a.c', true],
    ['a.#.c', 'a.b.b.c', true],
    ['a.#.c', 'a.b', false],
    ['*.#.*', 'a', false],
    ['*.#.*', 'a.b', true],
    ['#.#', 'a', true],
  ])('%s and %s: %s', (pattern, topic, expected) => {
    expect(topicMatches(pattern, topic)).toBe(expected)
  })
})

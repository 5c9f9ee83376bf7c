import { describe, expect, it } from 'vitest'
import type { ConnectOptions } from '../../../client/index.ts'
import { FrameKind } from '../../../wire/frame.ts'
import { connected, lose, reopen, type Scene } from '../support/scene.ts'

async function loseSession(scene: Scene): Promise<void> {
  await lose(scene)
  await reopen(scene)
  Object.assign(scene.node.auto, { open: true, welcome: true })
  scene.node.socket.fault('SessionLost')
  await scene.clock.settle()
}

/** Answers the three commands of the latest setup, or the first of them. */
async function answerSetup({ node, clock }: Scene, ...outcomes: object[]): Promise<void> {
  const commands = node.controls.slice(-3)
  for (const [i, outcome] of outcomes.entries()) node.socket.outcome({ sequence: commands[i]!.sequence, ...outcome })
  await clock.settle()
}

async function counting(options: Partial<ConnectOptions> = {}) {
  const scene = await connected(options)
  const counted = { ...scene, calls: 0, onMissed: () => void counted.calls++ }
  return counted
}

function logged() {
  const lines: string[] = []
  const log = (level: string) => (text: string) => void lines.push(`${level}: ${text}`)
  return { lines, logger: { debug() {}, info() {}, warn: log('warn'), error: log('error') } }
}

describe("a subscription's onMissed", () => {
  it('is called for each lost session, and only when the new queue is bound', async () => {
    const scene = await counting()
    const { node, clock, client, onMissed } = scene
    void client.subscribe('a', () => {}, { onMissed })
    await clock.settle()
    node.auto.control = false
    for (const calls of [0, 1]) {
      await loseSession(scene)
      await answerSetup(scene, {}, { result: { consumer: 77 + calls } })
      expect(scene.calls).toBe(calls)
      node.socket.outcome({ sequence: node.controls.at(-1)!.sequence })
      await clock.settle()
      expect(scene.calls).toBe(calls + 1)
    }
  })

  it('is called for a loop too', async () => {
    const scene = await counting()
    scene.client.subscribe('a', { onMissed: scene.onMissed })
    await scene.clock.settle()
    await loseSession(scene)
    expect(scene.calls).toBe(1)
  })

  it.each([
    [{ durable: true, exclusive: false }, 0],
    [{ durable: true, exclusive: true }, 1],
    [{ durable: false, exclusive: false }, 1],
  ])('with a named queue that is %o is called %i times', async (settings, calls) => {
    const scene = await counting()
    const { node, clock, client, onMissed } = scene
    node.auto.control = false
    void client.subscribe('a', () => {}, { queue: 'q', onMissed })
    await clock.settle()
    await answerSetup(scene, { code: 'Precondition' }, { result: { consumer: 77 } }, {})
    node.socket.say(FrameKind.answer, { id: node.queries.at(-1)!.id, value: { queue: 'q', ...settings } })
    node.auto.control = true
    await loseSession(scene)
    expect(node.commands.slice(3)).toEqual(['declareQueue', 'consume', 'bind'])
    expect(scene.calls).toBe(calls)
  })

  it('is not called for a session that is lost before the subscription has begun', async () => {
    const scene = await counting()
    const { node, clock, client, onMissed } = scene
    node.auto.control = false
    const subscribing = client.subscribe('a', () => {}, { onMissed })
    await clock.settle()
    node.auto.control = true
    await loseSession(scene)
    await subscribing
    expect(scene.calls).toBe(0)
  })

  it('is a warning by default', async () => {
    const { lines, logger } = logged()
    const scene = await connected({ logger })
    void scene.client.subscribe('a', () => {})
    await scene.clock.settle()
    await loseSession(scene)
    expect(lines).toContain('warn: a subscription may have missed messages, since its queue ended')
  })

  it('may throw, which is logged and leaves the subscription working', async () => {
    const { lines, logger } = logged()
    const scene = await connected({ logger })
    const { node, clock, client } = scene
    const bodies: unknown[] = []
    void client.subscribe('a', ({ body }) => void bodies.push(body), { onMissed: () => Promise.reject(new Error()) })
    await clock.settle()
    await loseSession(scene)
    node.socket.deliver(node.lastId, 1, ['x'], { topic: 'a' })
    await clock.settle()
    expect(lines).toContain("error: a subscription's onMissed has failed")
    expect(bodies).toEqual(['x'])
  })

  it('must be a function, and is no option of consume', async () => {
    const { client } = await connected()
    const refused = { code: 'Validation', message: expect.stringContaining('onMissed') }
    await expect(client.subscribe('a', () => {}, { onMissed: true as never })).rejects.toMatchObject(refused)
    await expect(client.queue('q').consume(() => {}, { onMissed() {} } as never)).rejects.toMatchObject(refused)
  })
})

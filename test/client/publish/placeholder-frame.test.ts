import { describe, expect, it } from 'vitest'
import type { ControlCommand } from '../../../wire/frames/control.ts'
import { connected, type Scene, watched } from '../support/scene.ts'
import type { ScriptedSocket } from '../support/scripted-node.ts'

/**
 * A node that validates each frame. For a frame with a poison body or queue it sends a fault and closes the socket, as
 * a gateway does. It ignores later frames on the same socket.
 */
class Strict {
  readonly #scene: Scene
  readonly stored: unknown[] = []
  #lastSequence = 0
  #publishes = 0
  #controls = 0
  faults = 0

  constructor(scene: Scene) {
    this.#scene = scene
    scene.node.auto.control = false
    scene.node.auto.welcome = false
  }

  /** Exchanges frames between the client and the node until nothing changes. */
  async run(): Promise<void> {
    for (let i = 0; i < 200; i++) {
      await this.#scene.clock.advance(20)
      const { node } = this.#scene
      if (node.socket.isOpen && node.hellos.length > this.#handshakes) this.#handshake(node.socket)
      this.#process(node.socket)
    }
  }

  #handshakes = 1

  #handshake(socket: ScriptedSocket): void {
    this.#handshakes = this.#scene.node.hellos.length
    socket.welcome({ lastSequence: this.#lastSequence })
  }

  #process(socket: ScriptedSocket): void {
    const { node } = this.#scene
    const frames = [
      ...node.publishes.slice(this.#publishes).map((publish) => ({ ...publish, command: undefined })),
      ...node.controls.slice(this.#controls).map((control) => ({ ...control, topics: [], bodies: [] as unknown[] })),
    ].sort((a, b) => a.sequence - b.sequence)
    this.#publishes = node.publishes.length
    this.#controls = node.controls.length
    for (const { sequence, topics, bodies, command } of frames) {
      if (sequence !== this.#lastSequence + 1 || !socket.isOpen) continue
      if (bodies.includes('poison') || isPoison(command)) {
        this.faults++
        socket.fault('Protocol', 'a frame that does not decode')
        return
      }
      this.#lastSequence += Math.max(1, bodies.length)
      if (command !== undefined) socket.outcome({ sequence })
      else {
        for (const [i, topic] of topics.entries()) {
          if (topic === '')
            socket.outcome({ sequence: sequence + i, code: 'Validation', message: 'the topic is empty' })
          else this.stored.push(bodies[i])
        }
        socket.confirm(this.#lastSequence)
      }
    }
  }
}

function isPoison(command: ControlCommand | undefined): boolean {
  return command?.type === 'configureQueue' && command.queue === 'poison'
}

describe('a frame that the node rejects', () => {
  it('fails only its own call, and all others continue in their order', async () => {
    const scene = await connected()
    const node = new Strict(scene)
    const { client } = scene
    const before = watched(client.publish('a', 1))
    const declared = watched(client.queue('poison').declare())
    const after = watched(client.publish('a', 2))
    const other = watched(client.queue('fine').declare())
    await node.run()
    expect(declared.error).toMatchObject({ code: 'Protocol', outcome: 'not-applied' })
    expect([before, after, other].map(({ error, isSettled }) => [error, isSettled])).toEqual(
      Array(3).fill([undefined, true]),
    )
    expect(node.stored).toEqual([1, 2])
    expect(node.faults).toBe(2)
    const late = watched(client.publish('a', 3))
    await node.run()
    expect(late.value).toEqual({ id: '0-4096-5' })
    expect(node.faults).toBe(2)
  })

  it('is split if it holds several messages, so that only the bad one fails', async () => {
    const scene = await connected()
    const node = new Strict(scene)
    const published = [1, 'poison', 3, 4].map((body) => watched(scene.client.publish('a', body)))
    await node.run()
    expect(published.map(({ error }) => (error as { code?: string })?.code)).toEqual([
      undefined,
      'Protocol',
      undefined,
      undefined,
    ])
    expect(published.every(({ isSettled }) => isSettled)).toBe(true)
    expect(node.stored).toEqual([1, 3, 4])
  })

  it('is never made of a command that cannot be encoded', async () => {
    const { client, node, clock } = await connected()
    for (const durable of [Symbol('x'), new Date(), () => {}, 5n]) {
      await expect(client.queue('q').declare({ durable: durable as never })).rejects.toMatchObject({
        code: 'Validation',
      })
    }
    await expect(client.queue('a\ud83d').declare()).rejects.toMatchObject({ code: 'Validation' })
    await expect(client.queue(5 as never).stats()).rejects.toMatchObject({ code: 'Validation' })
    await clock.settle()
    expect(node.controls).toHaveLength(0)
    expect(node.queries).toHaveLength(0)
  })
})

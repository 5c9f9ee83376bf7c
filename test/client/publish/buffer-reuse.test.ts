/** The client reuses the buffers of large messages. Tests overwrite each buffer at its release (test/support/setup.ts). */
import { expect, it } from 'vitest'
import { releaseBuffer } from '../../../wire/collections/buffer-pool.ts'
import { decodeBody, decodeMessage, encodeMessage } from '../../../wire/message/message.ts'
import { fc, runs } from '../../support/property.ts'
import { connected, lose, reopen } from '../support/scene.ts'

const textOf = (bytes: number, seed: number) => `${seed} `.padEnd(bytes, `${seed}-`)
const size = fc.oneof(fc.nat(2_000), fc.integer({ min: 7_000, max: 20_000 }), fc.constantFrom(70_000, 300_000))

it('an encoded message stays intact while others are encoded, fail or are released', async () => {
  const step = fc.record({
    sizes: fc.array(size, { maxLength: 3 }),
    header: fc.option(size),
    fate: fc.constantFrom('kept', 'kept', 'released', 'fails'),
  })
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 12 }), (steps) => {
      const kept: { message: Uint8Array; body: unknown; properties: unknown }[] = []
      for (const [i, { sizes, header, fate }] of steps.entries()) {
        const body = sizes.map((bytes) => textOf(bytes, i))
        const properties = header === null ? undefined : { headers: { h: textOf(header, -i) } }
        if (fate === 'fails') expect(() => encodeMessage([body, Symbol()], properties)).toThrow()
        else if (fate === 'released') releaseBuffer(encodeMessage(body, properties))
        else kept.push({ message: encodeMessage(body, properties), body, properties })
      }
      for (const { message, ...expected } of kept) {
        const { body, properties } = decodeMessage(message)
        expect({ body: decodeBody(body), properties }).toEqual(expected)
      }
    }),
    { numRuns: runs(100) },
  )
})

it('unconfirmed messages are resent intact after the buffers of confirmed ones were reused', async () => {
  await fc.assert(
    fc.property(fc.array(size, { minLength: 2, maxLength: 8 }), fc.nat(), async (sizes, drawn) => {
      const scene = await connected({}, (node) => {
        node.copiesLargeFrames = true
      })
      const { node, clock, client } = scene
      const bodies = [...sizes, ...sizes].map(textOf)
      const confirmed = drawn % sizes.length
      for (const [i, body] of bodies.entries()) {
        client.publish('a', body).catch(() => {})
        if (i % 2 === 1) await clock.settle()
        if (i === sizes.length && confirmed > 0) node.socket.confirm(confirmed)
      }
      await clock.settle()
      expect(node.publishes.flatMap((frame) => frame.bodies)).toEqual(bodies)
      const before = node.publishes.length
      await lose(scene)
      await reopen(scene)
      node.socket.welcome()
      await clock.settle()
      const resent = node.publishes.slice(before)
      expect(resent[0]!.sequence).toBeLessThanOrEqual(confirmed + 1)
      expect(resent.flatMap((frame) => frame.bodies)).toEqual(bodies.slice(resent[0]!.sequence - 1))
    }),
    { numRuns: runs(40) },
  )
})

it.each([
  { copiesLargeFrames: true, isReused: true },
  { copiesLargeFrames: false, isReused: false },
])('the buffers of frames are reused only if the socket copies them: %o', async ({ copiesLargeFrames, isReused }) => {
  const { node, clock, client } = await connected({}, (node) => {
    node.copiesLargeFrames = copiesLargeFrames
    node.auto.confirm = true
  })
  for (let i = 0; i < 20; i++) {
    void client.publish('a', textOf(70_000, i))
    await clock.settle()
  }
  expect(new Set(node.publishFrames.map(({ buffer }) => buffer)).size < 10).toBe(isReused)
})

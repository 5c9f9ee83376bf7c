/** The order of the sections of a checkpoint, across releases. */
import { describe, expect, it } from 'vitest'
import { mayFollow, Section } from '../../../node/machine/checkpoint/format/section.ts'
import { bytesOf, hexOf, restoredFrom } from '../support/checkpoints.ts'
import { World } from '../support/world.ts'

/**
 * The checkpoint of `expiringQueueAndExchanges` as release 0.2.0 writes it: `idleExpiry` comes before the exchanges.
 */
const writtenByRelease =
  'CfHI3gAAAAABAQAAAAIEAPLoA/boa+XPiwH26Gvlz4sBBQEBAAAAAAAAAAAAAAAAAAAAAAIBAAAAAm4xAQEAAAADAQAAAAAB8gAQBAEAAAABY/IA' +
  'EAHyYOry6AMEAAH9/QUBAAAAAPIAEPIAEAgCAAAAE21lc2htcS5kZWFkLWxldHRlcnMUeyJ0dGxNcyI6MTIwOTYwMDAwMH0BAQAA/QAAAAAA/f0A' +
  '/f0A/f0EbWFpbBF7ImV4cGlyZXNNcyI6MTAwffIAIAEAAP0BAAAAAP39AP39AP39NAEAAADyACDyTAQnAQAAAAZldmVudHMAAgEAACgBAAAACmFt' +
  'cS5kaXJlY3QAAWECe33yACASAQAAAPIAIAoAARMBAAAAAQs='

/** The same rows in the only order that release 0.2.0 reads. */
const readByRelease =
  'dO6GFAAAAAABAQAAAAIEAPLoA/boa+XPiwH26Gvlz4sBBQEBAAAAAAAAAAAAAAAAAAAAAAIBAAAAAm4xAQEAAAADAQAAAAAB8gAQBAEAAAABY/IA' +
  'EAHyYOry6AMEAAH9/QUBAAAAAPIAEPIAEAgCAAAAE21lc2htcS5kZWFkLWxldHRlcnMUeyJ0dGxNcyI6MTIwOTYwMDAwMH0BAQAA/QAAAAAA/f0A' +
  '/f0A/f0EbWFpbBF7ImV4cGlyZXNNcyI6MTAwffIAIAEAAP0BAAAAAP39AP39AP39JwEAAAAGZXZlbnRzAAIBAAAoAQAAAAphbXEuZGlyZWN0AAFh' +
  'Ant98gAgNAEAAADyACDyTAQSAQAAAPIAIAoAARMBAAAAAQs='

function expiringQueueAndExchanges(): World {
  const world = new World()
  world.machine.raise(4)
  const client = world.open()
  client.control({ type: 'configureQueue', queue: 'mail', settings: { expiresMs: 100 } })
  client.control({ type: 'declareExchange', exchange: 'events', kind: 'topic' })
  client.control({ type: 'bindExchange', exchange: 'amq.direct', queue: 'mail', key: 'a' })
  client.publish('#mail')
  return world
}

describe('a checkpoint with exchanges and an idle queue that expires', () => {
  it('is written in the order that release 0.2.0 reads', () => {
    const { machine } = expiringQueueAndExchanges()
    expect(hexOf(bytesOf(machine.checkpoint()))).toBe(hexOf([Buffer.from(readByRelease, 'base64')]))
  })

  it.each([
    ['writes', writtenByRelease],
    ['reads', readByRelease],
  ])('is read in the order that release 0.2.0 %s', (_, chunk) => {
    const { machine } = expiringQueueAndExchanges()
    const restored = restoredFrom([Buffer.from(chunk, 'base64')])
    expect(restored.stateHash()).toBe(machine.stateHash())
    expect(restored.nextTimerMs()).toBe(1100)
  })
})

describe('the reader', () => {
  it('lets no other section come late', () => {
    const sections = Object.entries(Section)
    const late = sections.flatMap(([name, section], i) =>
      sections.slice(i + 1).flatMap(([earlier, before]) => (mayFollow(section, before) ? [[earlier, name]] : [])),
    )
    expect(late).toEqual([
      ['idleExpiry', 'exchanges'],
      ['idleExpiry', 'exchangeBindings'],
    ])
  })
})

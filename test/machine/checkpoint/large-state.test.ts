// @needs large-state
/** The work that a snapshot and a query do in one step, on a large state. */
import { afterEach, describe, expect, it, vi } from 'vitest'
import { runAtOnce, STEP_ITEMS } from '../../../node/machine/checkpoint/snapshot-steps.ts'
import { TableRows } from '../../../node/machine/checkpoint/table.ts'
import type { ControlCommand } from '../../../wire/frames/control.ts'
import { producerScene } from '../kafka/producers/scene.ts'
import { scene } from '../support/scene.ts'
import { type Client, codeOf, World } from '../support/world.ts'

const QUEUES = 3 * STEP_ITEMS

function withManyQueues() {
  const all = scene(new World())
  all.configure('dead')
  for (let i = 0; i < QUEUES; i++) all.configure(`q${i}`, { maxAttempts: 3, ...(i < 2 && { deadLetter: 'dead' }) })
  return { ...all, machine: all.world.machine }
}

afterEach(() => vi.restoreAllMocks())

describe('a capture', () => {
  it('of a small state takes one step', () => {
    const { world, configure } = scene(new World())
    configure('q')
    expect(world.machine.checkpointInSteps().next().done).toBe(true)
  })

  it('copies a limited number of backlogs in each step, and encodes no settings', () => {
    const { machine, send } = withManyQueues()
    for (let i = 0; i < QUEUES; i++) send(`q${i}`, {})
    // Each captured backlog calls `flatMap` twice.
    const [flatMap, stringify] = [vi.spyOn(Array.prototype, 'flatMap'), vi.spyOn(JSON, 'stringify')]
    const calls = [0]
    for (const _ of machine.checkpointInSteps()) calls.push(flatMap.mock.calls.length)
    const [all, encoded] = [flatMap.mock.calls.length, stringify.mock.calls.length]
    const most = Math.max(...[...calls, all].map((count, i) => count - (calls[i - 1] ?? 0)))
    expect([all >= QUEUES, most < all / 2, encoded]).toEqual([true, true, 0])
  })

  it('has the settings that the queues had then', () => {
    const { machine, configure } = withManyQueues()
    const [before, hashing] = [machine.stateHash(), runAtOnce(machine.snapshotForHash())]
    configure('q0', { maxAttempts: 4 })
    expect([runAtOnce(hashing), machine.stateHash() === before]).toEqual([before, false])
  })

  it('fails if an entry is applied between its steps', () => {
    const { machine, configure } = withManyQueues()
    const steps = machine.checkpointInSteps()
    steps.next()
    configure('later')
    expect(() => runAtOnce(steps)).toThrow('an entry was applied during a snapshot')
  })
})

describe('a table whose rows grow with the state', () => {
  const ROWS = 3 * STEP_ITEMS
  const names = Array.from({ length: ROWS }, (_, i) => `n${i}`)
  const control = (client: Client, command: ControlCommand) => {
    client.seen = client.sequence - 1
    expect(codeOf(client.control(command))).toBe('ok')
  }
  const fills: Record<string, (made: ReturnType<typeof producerScene>) => void> = {
    'stream groups'({ client }) {
      for (const [i, name] of names.entries()) {
        const stream = `s${i >> 9}`
        if (i % 512 === 0) control(client, { type: 'declareStream', stream, retention: {} })
        control(client, { type: 'declareGroup', stream, queue: `${stream}.${name}` })
      }
    },
    producers({ client }) {
      for (const _ of names) control(client, { type: 'initProducer' })
    },
  }

  it.each(Object.keys(fills))('is captured in steps: %s', (name) => {
    const made = producerScene({}, new World())
    fills[name]!(made)
    const added = vi.spyOn(TableRows.prototype, 'add').mock.calls
    const totals = [0]
    for (const _ of made.world.machine.checkpointInSteps()) totals.push(added.length)
    totals.push(added.length)
    expect(added.length).toBeGreaterThan(ROWS)
    expect(Math.max(...totals.slice(1).map((total, i) => total - totals[i]!))).toBeLessThanOrEqual(STEP_ITEMS)
  })
})

describe('the sources of a dead-letter queue', () => {
  it('are found without a look at the other queues', () => {
    const { machine } = withManyQueues()
    // The overrides of each queue are cached in a WeakMap.
    const lookUp = vi.spyOn(WeakMap.prototype, 'get')
    const sources = machine.queues.deadLetterSources('dead')
    expect([lookUp.mock.calls.length < 10, sources]).toEqual([true, ['q0', 'q1']])
  })

  it('follow declarations, deletions and overrides, also after a restore', () => {
    const { world, client, configure, set } = scene()
    const sources = () => ['x', 'y'].map((name) => world.machine.queues.deadLetterSources(name).sort().join())
    for (const name of ['x', 'y', 'plain']) configure(name)
    for (const name of ['a', 'b', 'c', 'd']) configure(name, { deadLetter: 'x' })
    configure('a', { deadLetter: 'y' })
    client.control({ type: 'deleteQueue', queue: 'b' })
    expect(sources()).toEqual(['c,d', 'a'])
    for (const name of ['c', 'plain']) set(name, { deadLetter: 'y' })
    expect(sources()).toEqual(['d', 'a,c,plain'])
  })
})

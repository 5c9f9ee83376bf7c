/** The types of the columns of checkpoint tables. */
import { expect, it } from 'vitest'
import { integer } from '../../../node/machine/checkpoint/columns.ts'
import { sections } from '../../../node/machine/checkpoint/sections.ts'
import { scene } from '../support/scene.ts'
import { World } from '../support/world.ts'

it('declares no point in time as an integer, since the clocks of nodes have fractions', () => {
  const whole = [...sections.values()]
    .flatMap(({ columns = {} }) => Object.entries(columns))
    .filter(([name, { read }]) => name.endsWith('Ms') && read === integer.read)
  // These are durations, which the commands accept only as integers.
  expect(whole.map(([name]) => name).sort()).toEqual([
    'deleteAfterMs',
    'detachGraceMs',
    'leaseMs',
    'rebalanceTimeoutMs',
    'sessionTimeoutMs',
    'timeoutMs',
    'visibilityTimeoutMs',
  ])
})

it.each([0.5, -1, Number.POSITIVE_INFINITY, Number.NaN])('captures no %d in an integer column', (value) => {
  const { world, configure } = scene(new World())
  configure('q')
  world.machine.inspect(({ queues }) => Object.assign(queues.get('q')!, { published: value }))
  expect(() => world.machine.checkpoint()).toThrow(`${value} is not a non-negative integer`)
})

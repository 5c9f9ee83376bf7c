// @needs large-state
// @isolated
/**
 * The machine's count of its work leaves nothing out. V8 counts the blocks of code that run while an entry is applied,
 * which does not depend on the speed of the computer.
 */
import { Session } from 'node:inspector/promises'
import { expect, it, onTestFinished } from 'vitest'

const SIZE = 1000
/**
 * Blocks for an entry that does nothing special, and for each unit of counted work. A loop over `SIZE` things exceeds
 * the first.
 */
const BLOCKS_PER_ENTRY = 1500
const BLOCKS_PER_UNIT = 1000

it('The code that an entry runs is in proportion to the work that the machine counts', async () => {
  const inspector = new Session()
  inspector.connect()
  onTestFinished(() => inspector.disconnect())
  await inspector.post('Profiler.enable')
  // Only code that is loaded afterwards gets counters.
  await inspector.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true })
  const takeBlocks = async () => {
    const { result } = await inspector.post('Profiler.takePreciseCoverage')
    const ranges = result
      .filter(({ url }) => url.includes('/node/machine/'))
      .flatMap(({ functions }) => functions.flatMap(({ ranges }) => ranges))
    return ranges.reduce((sum, { count }) => sum + count, 0)
  }
  const { largeState } = await import('../support/large-state.ts')
  const { world, calls } = largeState(SIZE)
  const excessive: string[] = []
  let allBlocks = 0
  for (const [name, make] of calls) {
    for (const apply of [() => world.apply(make()), () => world.advance(1)]) {
      await takeBlocks()
      apply()
      const blocks = await takeBlocks()
      const units = Object.values(world.machine.lastWork!).reduce((sum, each) => sum + each)
      if (blocks > BLOCKS_PER_ENTRY + BLOCKS_PER_UNIT * units)
        excessive.push(`${name}: ${blocks} blocks for ${units} units`)
      allBlocks += blocks
    }
  }
  expect(excessive).toEqual([])
  expect(allBlocks).toBeGreaterThan(100 * SIZE)
})

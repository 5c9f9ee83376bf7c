import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { editedSources } from '../simulation/mutation.ts'
import { simulators } from '../simulation/simulators.ts'

for (const [name, { loadMutations, witnesses }] of Object.entries(simulators)) {
  const { mutations } = await loadMutations()

  describe(`the simulator ${name}`, () => {
    it('has no witness of a mutation that is gone', () => {
      const named = Object.keys(JSON.parse(readFileSync(witnesses, 'utf8')))
      expect(named.filter((each) => !mutations.some(({ name }) => name === each))).toEqual([])
    })

    it.each(mutations)('has a mutation that still applies: $name', ({ edits }) => {
      expect(editedSources(edits).size).toBeGreaterThan(0)
    })
  })
}

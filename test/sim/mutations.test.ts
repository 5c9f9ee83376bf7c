import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { mutations as systemMutations } from '../system/mutations.ts'
import { mutations as protocolMutations } from '../system/protocols/mutations.ts'
import { mutations } from './mutations.ts'

describe('a mutation', () => {
  it.each([
    ['test/sim/witnesses.json', mutations],
    ['test/system/witnesses.json', systemMutations],
    ['test/system/protocols/witnesses.json', protocolMutations],
  ])('has a witness: %s names one for each, and for no other', (file, all) => {
    const named = Object.keys(JSON.parse(readFileSync(file, 'utf8')) as object)
    expect(named.toSorted()).toEqual(all.map(({ name }) => name).toSorted())
  })

  it.each([...mutations, ...systemMutations, ...protocolMutations])('still applies: $name', ({ edits }) => {
    for (const { file, find } of edits) expect(readFileSync(file, 'utf8').split(find), file).toHaveLength(2)
  })
})

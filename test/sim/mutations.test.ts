import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { breaks as systemBreaks } from '../system/mutations.ts'
import { breaks } from './mutations.ts'

describe('a mutation', () => {
  it.each([
    ['test/sim/witnesses.json', breaks],
    ['test/system/witnesses.json', systemBreaks],
  ])('has a witness: %s names one for each, and for no other', (file, all) => {
    const named = Object.keys(JSON.parse(readFileSync(file, 'utf8')) as object)
    expect(named.toSorted()).toEqual(all.map(({ name }) => name).toSorted())
  })

  it.each([...breaks, ...systemBreaks])('still applies: $name', ({ edits }) => {
    for (const { file, find } of edits) expect(readFileSync(file, 'utf8').split(find), file).toHaveLength(2)
  })
})
